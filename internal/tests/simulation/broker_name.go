package simulation

import (
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// An answer waits in its reply queue until the service is ready to send it.
type answer struct {
	encoded []byte
	refuses bool // it says that the misnamed queue's name has no route
}

// isMisnamed reports whether a queue is on an address with another name. Artemis would drop the messages for its bare name.
// This broker keeps them, so that only judgeName needs an exception for that loss.
func (w *world) isMisnamed(q *queuePlan) bool { return q == w.misnamed && w.now() < w.repairedAt }

// ask takes a request for Artemis's management service. A prompt answer leaves before the request is accepted, as on Artemis.
func (s *sender) ask(t protocol.Transfer) {
	c := s.conn
	var request amqp.Message
	if err := request.UnmarshalBinary(t.Message); err != nil || t.Transaction != "" {
		c.fail(namesAreChecked, nil, "%s has sent a question that is damaged or in a transaction: %v", c.socket.name, err)
		return
	}
	defer s.link.Settle(t.Delivery, protocol.State{Outcome: protocol.Accepted}.Encode())
	resource, attribute := fmt.Sprint(request.ApplicationProperties["_AMQ_ResourceName"]), fmt.Sprint(request.ApplicationProperties["_AMQ_Attribute"])
	c.event("question", "%s asks for the %s of %s", c.socket.name, attribute, resource)
	replies, delay := c.queues[*request.Properties.ReplyTo], c.lateness.at(c.now())
	if replies == nil || delay == never {
		return
	}
	replies.answers = append(replies.answers, c.lookUp(resource, attribute))
	if delay == 0 {
		replies.sendAnswer()
	} else {
		c.after(delay, replies.sendAnswer)
	}
}

// lookUp returns an attribute of a queue or an address, as Artemis writes it.
func (w *world) lookUp(resource, attribute string) (a answer) {
	_, name, _ := strings.Cut(resource, ".")
	var value string
	switch q := w.queues[name]; {
	case q == nil:
	case attribute == "routingType":
		value = `["ANYCAST"]`
	case attribute == "address" && w.isMisnamed(q.queuePlan):
		value = `["elsewhere"]`
	case attribute == "address":
		value = fmt.Sprintf("[%q]", name)
	case attribute == "bindingNames" && w.isMisnamed(q.queuePlan):
		value, a.refuses = "[[]]", true
	case attribute == "bindingNames":
		value = fmt.Sprintf("[[%q]]", name)
	}
	reply := &amqp.Message{Value: value, ApplicationProperties: map[string]any{"_AMQ_OperationSucceeded": value != ""}}
	a.encoded, _ = reply.MarshalBinary() // it has only strings and a boolean
	return a
}

// sendAnswer sends the oldest answer of a reply queue, so that the answers keep their order.
func (q *queue) sendAnswer() {
	a := q.answers[0]
	q.answers = q.answers[1:]
	for _, r := range q.receivers {
		s := r.conn.socket
		if !r.hasCredit() {
			q.fail(namesAreChecked, nil, "%s has asked a question without credit for its answer", s.name)
			return
		}
		r.link.Deliver(protocol.Delivery{Message: a.encoded, Settled: true})
		if a.refuses {
			q.event("", "the service refuses the name %s to %s", q.misnamed.name, s.name)
			s.down.afterArrival(func() { s.client.lastRefusalAt = q.now() })
		}
	}
}
