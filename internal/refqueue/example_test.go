package refqueue_test

import (
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/refqueue"
)

// A queue with groups keeps its dead letters in a second queue.
func Example() {
	dead := refqueue.New(refqueue.Options{KeepsExpired: true})
	source := amqpjms.Consumer{Destination: amqpjms.Queue.Named("orders")}
	orders := refqueue.New(refqueue.Options{
		Groups:               amqpjms.GroupArguments{Header: amqpjms.GroupIDHeader},
		DeliveryLimit:        10,
		RejectsUndeliverable: true,
		DeadLetter: func(encoded []byte) {
			now := time.Now()
			letter, err := source.AppendDeadLetter(nil, encoded, amqpjms.Queue.Named("DLQ"), errors.New("rejected"), now)
			if err != nil { // only for an invalid name
				letter = encoded
			}
			_ = dead.Publish(letter, now) // it takes whatever orders has taken
		},
	})

	for _, text := range []string{"poison", "3 apples"} {
		m := amqpjms.NewText(text)
		m.GroupID = amqpjms.Some("customer-7")
		encoded, err := amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, m)
		if err := errors.Join(err, orders.Publish(encoded, time.Now())); err != nil {
			log.Fatal(err)
		}
	}
	consumer, err := orders.Attach(amqpjms.Link{})
	if err != nil {
		log.Fatal(err)
	}
	poison, _ := consumer.Next(time.Now())
	consumer.Settle(poison.Ref, amqpjms.ModifiedUndeliverableHere)
	next, _ := consumer.Next(time.Now())

	for _, encoded := range [][]byte{next.Encoded, dead.Messages(time.Now())[0]} {
		var raw amqpjms.RawMessage
		errParse := raw.Parse(encoded)
		v := amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
		text, errText := v.Text()
		fmt.Println(text, v.Property("DeadLetterSource").Exists(), errors.Join(errParse, errText))
	}
	// Output:
	// 3 apples false <nil>
	// poison true <nil>
}
