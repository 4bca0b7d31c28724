//go:build interop

// Crasher is a service for the live tests. It prints the text of each message that it handles, and
// exits without a word to the broker at the poison message.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/amqpjms/amqpjms"
)

func main() {
	url := flag.String("url", "", "URL of the broker")
	queue := flag.String("queue", "", "name of the queue")
	poison := flag.String("poison", "", "text of the message that ends the process with status 3")
	handlers := flag.Int("handlers", 1, "number of handlers")
	held := flag.Int("held", 0, "size of the prefetch window")
	flag.Parse()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, *url, nil)
	if err != nil {
		log.Fatal(err)
	}
	from := amqpjms.Consumer{Destination: amqpjms.Queue.Named(*queue)}
	log.Fatal(client.Consume(ctx, from, &amqpjms.ConsumeOptions{Handlers: *handlers, Held: *held}, func(_ context.Context, v amqpjms.View) error {
		time.Sleep(10 * time.Millisecond)
		text, err := v.Text()
		if text.Or("") == *poison {
			os.Exit(3)
		}
		fmt.Println(text.Or(""))
		return err
	}))
}
