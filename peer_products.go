package amqpjms

// Names of the predefined peers.
const (
	productArtemis    = "ActiveMQ Artemis"
	productActiveMQ   = "ActiveMQ Classic"
	productBrokerJ    = "Qpid Broker-J"
	productRabbitMQ   = "RabbitMQ"
	productRabbitMQ3  = "RabbitMQ 3"
	productServiceBus = "Azure Service Bus"
)

// isRabbitMQ reports whether the peer is any version of RabbitMQ.
func (p *Peer) isRabbitMQ() bool {
	return p.Product == productRabbitMQ || p.Product == productRabbitMQ3
}

// failsOnNullAnnotation reports whether the peer accepts a message annotation that is null, and then
// ends the connection of every consumer.
func (p *Peer) failsOnNullAnnotation() bool { return p.Product == productRabbitMQ }

// checksUserID reports whether the peer may refuse a message with the user-id of another connection.
func (p *Peer) checksUserID() bool {
	return p.isRabbitMQ() || p.Product == productBrokerJ
}

// countsReleases reports whether a release may count toward a limit of deliveries, as on RabbitMQ's
// quorum queues before 4.3.
func (p *Peer) countsReleases() bool {
	return p.isRabbitMQ() && !p.RetriesLater // which only 4.3 can
}

// marksReleases reports whether first-acquirer tells if a message was delivered before. Other peers
// leave it unset, or as the sender wrote it.
func (p *Peer) marksReleases() bool { return p.Product == productRabbitMQ }

// reordersReturned reports whether the peer may put a returned message behind those that returned
// before, and not in its old place. At RabbitMQ, quorum queues do.
func (p *Peer) reordersReturned() bool { return p.isRabbitMQ() || p.Product == productActiveMQ }

// readsRejectionInfo reports whether the peer takes a dead letter's reason from the rejection's info.
func (p *Peer) readsRejectionInfo() bool { return p.Product == productServiceBus }

// defersUndeliverable reports whether the peer hides a message that is modified as undeliverable here.
func (p *Peer) defersUndeliverable() bool { return p.Product == productServiceBus }

// dropsUndeliverable reports whether the peer treats such a message as rejected.
func (p *Peer) dropsUndeliverable() bool { return p.isRabbitMQ() }

// releasesUnroutable reports whether the peer releases a message that no queue takes. From other peers
// a release means a failure.
func (p *Peer) releasesUnroutable() bool { return p.isRabbitMQ() }

// forgetsSessionsLate reports whether the peer may drop the connection if a session begins just after it
// has ended another.
func (p *Peer) forgetsSessionsLate() bool { return p.Product == productBrokerJ }

// deletesSubscriptionsLate reports whether the peer deletes a volatile shared subscription only after it
// has confirmed the last detach. A consumer that attaches in between gets no messages, and no error.
func (p *Peer) deletesSubscriptionsLate() bool { return p.Product == productArtemis }

// takesUnknownSourceForTopic reports whether the peer creates a topic for a new source that lacks the
// capability "queue", even with "temporary-queue". Messages for a queue of that name then miss it.
func (p *Peer) takesUnknownSourceForTopic() bool { return p.Product == productArtemis }
