package amqpjms_test

import (
	"fmt"
	"log"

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

func ExampleSelectorLiteral() {
	customer, err := amqpjms.SelectorLiteral("O'Brien")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("customer = " + customer)
	// Output:
	// customer = 'O''Brien'
}
