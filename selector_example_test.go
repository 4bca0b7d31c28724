package amqpjms_test

import (
	"fmt"

	"github.com/amqpjms/amqpjms"
)

func ExampleConsumer_Check() {
	c := amqpjms.Consumer{
		Peer:        amqpjms.Artemis(),
		Destination: amqpjms.Destination{Kind: amqpjms.Topic, Name: "alerts"},
		Selector:    "JMSPriority > 4",
	}
	for _, problem := range c.Check() {
		fmt.Println(problem)
	}
	// Output:
	// selector: ActiveMQ Artemis: "JMSPriority" is null in a subscription; write AMQPriority
}
