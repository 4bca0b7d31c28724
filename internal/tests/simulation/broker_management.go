package simulation

import (
	"path"
	"strings"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// management is the address of RabbitMQ's management node, for which a Client opens a second connection.
const management = "/management"

func (c *connection) attachManagement(l *protocol.Link) {
	c.socket.manages = true
	l.Accept(protocol.Answer{})
	if l.Receiver {
		c.replies = l
	} else {
		l.Grant(c.credit)
	}
}

// manage answers the lookup of an input queue, or the declaration of its safety queue.
func (c *connection) manage(t protocol.Transfer) {
	var request amqp.Message
	if err := request.UnmarshalBinary(t.Message); err != nil || !t.Settled {
		c.fail(workEnds, nil, "%s has sent a request that is damaged or not settled: %v", c.socket.name, err)
		return
	}
	method, name := *request.Properties.Subject, path.Base(*request.Properties.To)
	source, isSafety := strings.CutSuffix(name, safetySuffix)
	q, status, arguments := c.queues[source], "200", map[string]any{}
	c.event("", "%s asks for %s %s", c.socket.name, method, name)
	switch troubled := c.now() < c.manager.until; {
	case troubled && c.manager.ignores:
		return
	case troubled:
		if q != nil && !isSafety {
			q.lookUpRefused = true
		}
		c.replies.Detach(true, protocol.Failure("amqp:unauthorized-access", nil))
		return
	case q == nil || isSafety != (method == "PUT") || isSafety && q.keepsRejected && !c.allows(lookUpIsRefused, q.lookUpRefused):
		c.fail(copiesAreRight, nil, "%s has no reason to %s %s", c.socket.name, method, name)
	case isSafety && q.safety.kind == missing:
		q.safety.kind, status = letters, "201"
	case q.keepsRejected:
		arguments["x-dead-letter-exchange"] = "letters"
	}
	reply := &amqp.Message{Properties: &amqp.MessageProperties{Subject: &status}, Value: map[string]any{"arguments": arguments}}
	encoded, _ := reply.MarshalBinary() // it has only strings
	c.replies.Deliver(protocol.Delivery{Message: encoded, Settled: true})
}

// withDeliveryCount adds the annotation in which a quorum queue says how often a message has returned.
func withDeliveryCount(encoded []byte, returns int) []byte {
	var m amqp.Message
	err := m.UnmarshalBinary(encoded)
	if m.Annotations == nil {
		m.Annotations = amqp.Annotations{}
	}
	m.Annotations["x-delivery-count"] = int64(returns)
	encoded, encodeErr := m.MarshalBinary()
	if err != nil || encodeErr != nil {
		panic("simulation: cannot annotate a message")
	}
	return encoded
}
