//go:build interop

package interop

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
)

// The deadlines are spread over the time that a transaction takes.
func TestTransactDischargesAfterItsDeadline(t *testing.T) {
	const calls = 300
	padding := strings.Repeat(" ", 30_000)
	on(t, func(t *testing.T, s *site) {
		log, other, small := new(frameLog), s.service(t), s.queue(t, "block."+s.name)
		proxy := startSlowProxy(t, s.hostPort, time.Millisecond, log.taps)
		c, arrivals := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{}), other.mailbox(t, small.consumer())
		results, usual := map[string]error{}, 10*time.Millisecond
		for n := range calls {
			name, limit := strconv.Itoa(n), usual*time.Duration(n%10)/8
			if n%10 == 0 { // this one leaves links for the next
				limit = 3 * patience
			}
			start := time.Now()
			results[name] = c.Transact(limitedTo(t, limit), sendingTo(name+padding, small))
			if n%10 == 0 {
				usual = min(time.Since(start), 100*time.Millisecond)
			}
		}
		assert.EventuallyWithT(t, func(t *assert.CollectT) {
			assert.Equal(t, log.count("^client: "+declareFrame), log.count("^client: "+dischargeFrame), "discharges")
		}, patience, 100*time.Millisecond)
		assert.Zero(t, c.Status().Reconnects, "the end of a connection would roll back too")

		other.sendTexts(t, small, "end"+padding) // which needs room
		arrived := map[string]int{}
		for arrived["end"] == 0 {
			arrived[strings.TrimSpace(textIn(arrivals.next(t)))]++
		}
		late := 0
		for name, err := range results {
			if errors.Is(err, context.DeadlineExceeded) {
				late++
			}
			if errors.Is(err, amqpjms.ErrNotSent) {
				assert.Zero(t, arrived[name], "%s: %v", name, err)
			} else if err == nil {
				assert.Equal(t, 1, arrived[name], name)
			}
		}
		assert.Positive(t, late, "calls that ended by their deadlines")
	}, javaBrokers()...)
}
