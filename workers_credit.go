package amqpjms

import (
	"context"
	"time"
)

// drainLimit is how long Run waits for the answer to a drain. ActiveMQ and Artemis drain but do not
// answer.
const drainLimit = 100 * time.Millisecond

// issueCredit asks for as many messages as the run has room for. It waits until that at least doubles
// the credit, so that few frames keep messages coming. r.mu is held.
func (r *workRun) issueCredit() error {
	room := r.Held - r.held - r.credit
	if room <= 0 || room < r.credit || r.draining {
		return nil
	}
	r.credit += room
	return r.link.IssueCredit(uint32(room))
}

// withdrawCredit takes back the unused credit, so that released messages do not return on this link.
// If they did and were released again, a quorum queue of RabbitMQ would put them after the others.
func (r *workRun) withdrawCredit(ctx context.Context) {
	r.mu.Lock()
	r.draining = true
	r.unlock()
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	_ = r.link.DrainCredit(ctx, nil) // if the link is lost, settling fails too
}
