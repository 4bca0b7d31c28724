// The manual's test of a service.

package amqpjms_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
)

// runShop confirms each order, and mails a reminder an hour later.
func runShop(ctx context.Context, client *amqpjms.Client) error {
	orders, reminders := amqpjms.Queue.Named("orders"), amqpjms.Queue.Named("reminders")
	mailed := make(chan error)
	go func() {
		mailed <- client.ConsumeTx(ctx, amqpjms.Consumer{Destination: reminders}, nil, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
			_, err := tx.Send(amqpjms.Producer{Destination: amqpjms.Queue.Named("mails")}, amqpjms.NewText("Please pay."))
			return err
		})
	}()
	err := client.ConsumeTx(ctx, amqpjms.Consumer{Destination: orders}, nil, func(_ context.Context, tx *amqpjms.Tx, order amqpjms.View) error {
		if _, err := tx.Send(amqpjms.Producer{Destination: reminders, DeliveryDelay: time.Hour}, amqpjms.NewText("unpaid")); err != nil {
			return err
		}
		return tx.Reply(order, amqpjms.NewText("confirmed"))
	})
	return errors.Join(err, <-mailed)
}

func TestShopMailsAReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := amqpjmstest.NewBroker()
		defer broker.Close()
		client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close(context.Background())
		go runShop(t.Context(), client) // the service under test

		orders := amqpjms.Producer{Destination: amqpjms.Queue.Named("orders")}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := client.Request(ctx, orders, amqpjms.NewText("3 apples")); err != nil {
			t.Fatal(err)
		}
		broker.Cut()          // the Client reconnects
		time.Sleep(time.Hour) // passes at once
		synctest.Wait()       // until the service is idle
		if got := broker.Messages(amqpjms.Queue.Named("mails")); len(got) != 1 {
			t.Errorf("got %d mails, want 1", len(got))
		}
	})
}
