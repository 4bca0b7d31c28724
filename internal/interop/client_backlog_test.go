//go:build interop

// This file shows the ways in which a durable subscription loses messages without an error, and the manual's workarounds.

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// backlogOf consumes what a subscription holds. The subscription must select a plain text from the publisher.
func (s service) backlogOf(t *testing.T, from amqpjms.Consumer, publisher service) []string {
	in := s.mailbox(t, from)
	defer in.stop()
	publisher.sendTexts(t, node{destination: from.Destination}, "end")
	return in.textsBeforeEnd(t)
}

func (in *mailbox) textsBeforeEnd(t *testing.T) (texts []string) {
	for text := textIn(in.next(t)); text != "end"; text = textIn(in.next(t)) {
		texts = append(texts, text)
	}
	return texts
}

// holdSubscription opens a subscription on a new go-amqp connection, and takes no message.
func (s *site) holdSubscription(t *testing.T, from amqpjms.Consumer) (leave func()) {
	c, err := s.broker.tryConnect(t, s.hostPort, from.ClientID)
	require.NoError(t, err)
	from.Peer = s.broker.peer
	_, err = from.Open(patiently(t), c.conn, 1, -1)
	require.NoError(t, err)
	return func() { require.NoError(t, c.conn.Close()) }
}

func TestSharedNameClashDeletesBacklog(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		for _, tt := range []struct {
			name, topicSuffix, selector, nameSuffix string
			kept                                    []string
		}{
			{name: "other-topic", topicSuffix: "-2"},
			{name: "other-selector", selector: "color IS NULL"},
			{name: "unique-name", topicSuffix: "-2", nameSuffix: "-2", kept: []string{"backlog"}},
		} {
			t.Run(tt.name, func(t *testing.T) {
				c, name := s.service(t), s.name+tt.name
				topic := s.topic(t, name)
				first := amqpjms.Consumer{Destination: topic.destination, Subscription: name, Durable: true, Shared: true}
				leave := s.holdSubscription(t, first)
				c.sendTexts(t, topic, "backlog")

				second := first
				second.Destination, second.Selector, second.Subscription = s.topic(t, name+tt.topicSuffix).destination, tt.selector, name+tt.nameSuffix
				in := c.start(t, second, amqpjms.ConsumeOptions{}, acceptAll)
				if second.Subscription == first.Subscription {
					c.awaitLog(t, "will delete their backlog")
				}
				leave()
				in.attached(t, 1)
				c.sendTexts(t, node{destination: second.Destination}, "end")
				require.Empty(t, in.textsBeforeEnd(t))
				in.stop()
				require.Equal(t, tt.kept, s.service(t).backlogOf(t, first, c))
			})
		}
	}, installedArtemis(), installedBrokerJ())
}

// Consume and Consumer.Open refuse a durable subscription with NoLocal on Broker-J. Instead, a service can mark its own
// messages with a property, and select origin IS NULL OR origin <> 'me'.
func TestOfflineNoLocalOnBrokerJ(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		// subscribe creates a subscription with plain go-amqp. It returns the consumer, and a function that attaches again.
		subscribe := func(t *testing.T, name string) (amqpjms.Consumer, func() (*amqp.Receiver, *client)) {
			from := amqpjms.Consumer{Peer: s.broker.peer, ClientID: s.name + name, Destination: s.topic(t, s.name+name).destination, Subscription: "billing", Durable: true, NoLocal: true}
			attach := func() (*amqp.Receiver, *client) {
				plain, err := s.broker.tryConnect(t, s.hostPort, from.ClientID)
				require.NoError(t, err)
				l := must(from.Link(1))
				r, err := plain.session.NewReceiver(patiently(t), l.Address, must(l.ReceiverOptions()))
				require.NoError(t, err)
				return r, plain
			}
			_, plain := attach()
			require.NoError(t, plain.conn.Close())
			return from, attach
		}
		t.Run("misses messages", func(t *testing.T) {
			from, attach := subscribe(t, "misses")
			topic, publisher := node{destination: from.Destination}, s.service(t)
			publisher.sendTexts(t, topic, "offline")
			r, _ := attach()
			publisher.sendTexts(t, topic, "online")
			m, err := r.Receive(patiently(t), nil)
			require.NoError(t, err)
			require.Equal(t, "online", m.Value)
		})
		t.Run("is refused", func(t *testing.T) {
			from, _ := subscribe(t, "refused")
			_, err := from.Open(patiently(t), s.conn, 1, -1)
			require.ErrorContains(t, err, "unset NoLocal")
			c := s.serviceWith(t, amqpjms.ClientOptions{ClientID: from.ClientID})
			require.ErrorContains(t, c.Consume(patiently(t), from, nil, acceptAll), "unset NoLocal")
			require.NoError(t, c.Unsubscribe(patiently(t), from))
		})
		for name, tt := range map[string]struct {
			selector string
			kept     []string
		}{
			"handler":  {kept: []string{"own", "foreign"}},
			"selector": {selector: "origin IS NULL OR origin <> 'me'", kept: []string{"foreign"}},
		} {
			t.Run(name, func(t *testing.T) {
				from, _ := subscribe(t, name)
				from.NoLocal, from.Selector = false, tt.selector
				topic, options := node{destination: from.Destination}, amqpjms.ClientOptions{ClientID: from.ClientID}
				c, publisher := s.serviceWith(t, options), s.service(t)
				c.mailbox(t, from).stop()
				own := amqpjms.NewText("own")
				own.Properties = []amqpjms.Entry{{Name: "origin", Value: "me"}}
				c.send(t, topic.producer(), own)
				c.close(t)

				publisher.sendTexts(t, topic, "foreign")
				require.Equal(t, tt.kept, s.serviceWith(t, options).backlogOf(t, from, publisher))
			})
		}
	}, installedBrokerJ())
}

func TestSecondOpenDeletesBacklogOnBrokerJ(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		for _, tt := range []struct {
			name, clientID string
			shared         bool
			kept           []string
		}{
			{name: "unshared", clientID: s.name + "-1"},
			{name: "shared-with-id", clientID: s.name + "-2", shared: true},
			{name: "shared-without-id", shared: true, kept: []string{"backlog"}},
		} {
			t.Run(tt.name, func(t *testing.T) {
				topic, publisher := s.topic(t, s.name+tt.name), s.service(t)
				from := amqpjms.Consumer{Destination: topic.destination, ClientID: tt.clientID, Subscription: s.name, Durable: true, Shared: tt.shared}
				leaveFirst := s.holdSubscription(t, from)
				publisher.sendTexts(t, topic, "backlog")
				leaveSecond := s.holdSubscription(t, from)
				leaveFirst()
				leaveSecond()
				require.Equal(t, tt.kept, s.serviceWith(t, amqpjms.ClientOptions{ClientID: tt.clientID}).backlogOf(t, from, publisher))
			})
		}
	}, installedBrokerJ())
}
