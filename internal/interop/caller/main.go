//go:build interop

// Caller is a service for the live tests, like a function that its platform freezes between calls. For each line of its input, such
// as "Send 7", it makes that call with the line as the message's text. It then prints the line and the call's error.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

func main() {
	url := flag.String("url", "", "URL of the broker")
	queue := flag.String("queue", "", "name of the queue")
	idle := flag.Duration("idle", 0, "the Client's idle timeout")
	flag.Parse()
	client, err := amqpjms.Dial(context.Background(), *url, &amqpjms.ClientOptions{Conn: amqp.ConnOptions{IdleTimeout: *idle}})
	if err != nil {
		log.Fatal(err)
	}
	to := amqpjms.Producer{Destination: amqpjms.Queue.Named(*queue), Mode: amqpjms.NonPersistent}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		name, _, _ := strings.Cut(lines.Text(), " ")
		err := call(client, name, to, amqpjms.NewText(lines.Text()))
		fmt.Printf("%s: %v\n", lines.Text(), err)
	}
}

func call(client *amqpjms.Client, name string, to amqpjms.Producer, m *amqpjms.Message) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	switch name {
	case "Send":
		_, err = client.Send(ctx, to, m)
	case "SendAll":
		_, err = client.SendAll(ctx, to, []*amqpjms.Message{m})
	case "Request":
		_, err = client.Request(ctx, to, m)
	case "Transact":
		err = client.Transact(ctx, func(tx *amqpjms.Tx) error {
			_, err := tx.Send(to, m)
			return err
		})
	default:
		err = fmt.Errorf("unknown call %q", name)
	}
	return err
}
