package amqpjms

import "github.com/Azure/go-amqp"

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

// rejection returns the error of the rejected outcome for a message that failed.
func (p *Peer) rejection(cause error) *amqp.Error {
	e := &amqp.Error{Condition: amqp.ErrCondInternalError, Description: summary(cause)}
	if p.Product == productServiceBus { // go-amqp writes the keys as strings, for which Broker-J closes the connection
		e.Condition, e.Info = "com.microsoft:dead-letter", map[string]any{propertyDeadLetterReason: e.Description}
	}
	return e
}

// expiredOutcome returns the outcome of an expired message, which is that of Qpid JMS.
func (p *Peer) expiredOutcome() Outcome {
	if p.Product == productServiceBus { // would defer it
		return ModifiedFailed
	}
	return ModifiedUndeliverableHere
}

// countsReleases reports whether a release may count toward a limit of deliveries, as on RabbitMQ's
// quorum queues before 4.3.
func (p *Peer) countsReleases() bool {
	return p.isRabbitMQ() && !p.RetriesLater // which only 4.3 can
}
