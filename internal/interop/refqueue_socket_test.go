//go:build interop

package interop

import (
	"net"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/refqueue"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// serveReferenceQueue serves a new queue on 127.0.0.1 until the test ends, and returns the port.
func serveReferenceQueue(t testing.TB, o refqueue.Options) int {
	return serveNode(t, referenceNode{t, refqueue.New(o)})
}

func serveNode(t testing.TB, node amqptest.Node) int {
	b := &amqptest.Broker{
		Node:  node,
		Greet: func(amqptest.Login) amqptest.Greeting { return amqptest.Greeting{Offers: "DELAYED_DELIVERY"} },
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() {
		listener.Close()
		b.Cut()
	})
	go b.Serve(listener)
	return listener.Addr().(*net.TCPAddr).Port
}

// referenceNode and referenceSource pass amqptest's calls on to the queue, and decide nothing.
type referenceNode struct {
	t     testing.TB
	queue *refqueue.Queue
}

func (n referenceNode) Publish(message []byte) {
	assert.NoError(n.t, n.queue.Publish(message, time.Now()))
}

func (n referenceNode) Advance() time.Time { return n.queue.Advance(time.Now()) }

func (n referenceNode) Attach(attach []byte) amqptest.Source {
	link, err := amqpjms.ParseAttach(attach)
	assert.NoError(n.t, err)
	consumer, err := n.queue.Attach(link)
	if !assert.NoError(n.t, err) {
		return nil
	}
	return referenceSource{consumer}
}

type referenceSource struct{ *refqueue.Consumer }

func (s referenceSource) Next() ([]byte, func(amqptest.Disposition)) {
	delivery, _ := s.Consumer.Next(time.Now())
	if delivery.Ref == (amqpjms.Ref{}) {
		return delivery.Encoded, nil
	}
	return delivery.Encoded, func(d amqptest.Disposition) { s.Settle(delivery.Ref, outcomeOfDisposition(d)) }
}

func outcomeOfDisposition(d amqptest.Disposition) amqpjms.Outcome {
	switch {
	case d.Accepted:
		return amqpjms.Accepted
	case d.Rejected:
		return amqpjms.Rejected
	case d.UndeliverableHere:
		return amqpjms.ModifiedUndeliverableHere
	case d.Failed:
		return amqpjms.ModifiedFailed
	}
	return amqpjms.Released
}
