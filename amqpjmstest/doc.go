// Package amqpjmstest provides an in-memory broker for the tests of programs that use an
// [amqpjms.Client]. It needs no Java, no container and no socket. It is for tests only.
//
//	broker := amqpjmstest.NewBroker()
//	defer broker.Close()
//	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
//
// The Client is the real one, and speaks AMQP to the [Broker]. To call a handler without any Client,
// make its argument with [View].
//
// # What the broker does
//
// It has queues, topics, durable and shared subscriptions, no-local, temporary destinations, delays,
// expiry, priorities, assigned groups, selectors, browsers, delivery counts and transactions. It
// takes any user and password, and refuses a client id that is in use.
//
// It follows ActiveMQ Artemis with its default settings, and names itself so to the Client:
//
//   - A queue or topic exists as soon as it is used. A topic without subscriptions drops its messages.
//   - A rejected message moves to the queue "DLQ". It stays there even if it expires or is rejected again.
//   - So does a message whose tenth delivery fails. A delivery fails if its consumer hands it back as
//     failed, or if its acceptance is rolled back. The retries of a Client are all part of one delivery.
//   - A message that returns after a cut keeps its delivery count, so it does not look redelivered.
//     Artemis counts some lost connections, but a handler cannot rely on that.
//   - The consumers of a queue take turns. A group stays with its first consumer until that leaves.
//   - A subscription selects on header fields by names such as AMQPriority; see [amqpjms.Consumer.Check].
//
// Unlike Artemis, it deletes a message that expires, refuses one for a temporary destination that has
// ended, and changes only the delivery count of a dead letter. A selector on a queue cannot skip a message
// of a group to get a later one, and a JMSXGroupSeq of -1 does not close a group. Selectors have only the
// syntax of JMS. Wildcards and addresses of the form a::b are plain names. The Broker has no permissions
// and no TLS, and its queues are never full.
//
// A Client whose ClientOptions.Peer is set refuses what that peer lacks, such as a delay for RabbitMQ.
// The Broker understands the addresses of each predefined peer, but takes on none of its habits.
//
// # Time
//
// Inside [testing/synctest.Test], a delay of an hour passes at once, and so do the Client's pauses
// before it retries or reconnects. Give each bubble a Broker of its own, make it and its Clients there,
// and close the Clients before the bubble ends.
//
// The Broker has no goroutine, and an idle connection needs no heartbeats. So a test that waits for a
// message which never comes fails at once, as a deadlock, unless a handler keeps failing. That is retried
// without end, so give each call that waits a deadline.
//
// A Client accepts a message a moment after its handler has returned. So before you look at
// [Broker.Messages], call [testing/synctest.Wait], or let Consume return. Wait does not move the clock:
// sleep first if the Client waits for a retry, a batch or a reconnect.
//
// Outside a bubble, wait for ConsumeOptions.Attached before you publish to a topic, and let Limit or
// UntilEmpty end Consume before you look at the messages.
package amqpjmstest
