package boltqueue

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/amqpjms/amqpjms"
)

func Example() {
	dir := must(os.MkdirTemp("", "queues"))
	defer os.RemoveAll(dir)
	config := Config{
		Options: func(queue string) Options {
			var o Options
			if queue == "DLQ" {
				o.KeepsExpired = true
			} else {
				o.Groups.Header, o.DeliveryLimit, o.DeadLetters = amqpjms.GroupIDHeader, 10, "DLQ"
			}
			return o
		},
		Damaged: func(err *DamageError) { log.Print(err) },
		Ready:   func(q *Queue) { fmt.Println("serve the consumers of", q.Name()) },
	}

	store := must(Open(filepath.Join(dir, "queues.db"), config))
	encoded := must(amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, amqpjms.NewText("3 apples")))
	err := store.Queue("orders").Send(encoded, time.Now())
	fmt.Println("accepted:", err == nil)
	if err := store.Close(); err != nil {
		log.Fatal(err)
	}

	store = must(Open(filepath.Join(dir, "queues.db"), config))
	defer store.Close()
	consumer := must(store.Queue("orders").Attach(amqpjms.Link{}))
	if delivery, ok := consumer.Next(time.Now()); ok {
		// Send delivery.Encoded, and settle it when the outcome arrives.
		consumer.Settle(delivery.Ref, amqpjms.Rejected)
	}
	if err := store.Flush(); err != nil {
		log.Fatal(err)
	}
	// Output:
	// serve the consumers of orders
	// accepted: true
	// serve the consumers of DLQ
}
