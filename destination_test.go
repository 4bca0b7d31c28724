package amqpjms

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPrefixOverridesStaleKind(t *testing.T) {
	for _, c := range []struct {
		peer    Peer
		address string
		kind    DestinationKind
		want    Destination
	}{
		{ActiveMQ(), "queue://Consumer.b.VirtualTopic.z", Topic, Destination{Kind: Queue, Name: "Consumer.b.VirtualTopic.z"}},
		{ActiveMQ(), "topic://t", Queue, Destination{Kind: Topic, Name: "t"}},
		{ActiveMQ(), "queue://ActiveMQ.DLQ", TemporaryTopic, Destination{Kind: Queue, Name: "ActiveMQ.DLQ"}},
		{RabbitMQ(), "/queues/q", TemporaryQueue, Destination{Kind: TemporaryQueue, Name: "/queues/q"}},
		{Artemis(), "queue://q", Topic, Destination{Kind: Topic, Name: "queue://q"}},
		{Peer{QueuePrefix: "a/", TopicPrefix: "a/b/"}, "a/b/c", Queue, Destination{Kind: Queue, Name: "b/c"}},
	} {
		assert.Equal(t, c.want, c.peer.Destination(c.address, c.kind, UnknownKind), "%v %s", c.kind, c.address)
	}
}

func TestDestinationStringQuotes(t *testing.T) {
	for d, want := range map[Destination]string{
		Queue.Named(`größe a\b`):       `queue größe a\b`,
		Queue.Named("\x1b[31m"):        `queue "\x1b[31m"`,
		Queue.Named("a\u202eb"):        `queue "a\u202eb"`,
		Queue.Named("\x9b"):            `queue "\x9b"`,
		{Kind: Topic, Address: "a\nb"}: `topic "a\nb"`,
	} {
		assert.Equal(t, want, d.String())
	}
}
