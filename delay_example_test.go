package amqpjms_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/amqpjms/amqpjms"
)

// The broker holds this message for an hour. If it cannot, Send returns an error.
func ExampleClient_Send_delayed() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	client, err := amqpjms.Dial(ctx, "amqp://127.0.0.1", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())

	reminders := amqpjms.Producer{Destination: amqpjms.Queue.Named("reminders"), DeliveryDelay: time.Hour}
	stamp, err := client.Send(ctx, reminders, amqpjms.NewText("Your parcel is waiting."))
	if err != nil {
		log.Print(err) // matches ErrUnsupported if the broker cannot delay
		return
	}
	fmt.Println("due at", time.UnixMilli(stamp.DeliveryTime))
}

// A broker plugin overrides or ignores the producer's delay, by a policy for each destination (AMQ-8320).
func Example_delayPolicy() {
	policies := map[string]time.Duration{"alerts": 0, "retries": time.Minute}
	applyPolicy := func(queue string, m *amqpjms.RawMessage, now time.Time) ([]byte, error) {
		var change amqpjms.Change
		if delay, ok := policies[queue]; ok {
			change.Annotations = []amqpjms.Entry{
				{Name: amqpjms.AnnotationDeliveryTime, Value: now.Add(delay).UnixMilli()},
				{Name: amqpjms.AnnotationDeliveryDelay}, // an entry without a value removes the name
				{Name: amqpjms.AnnotationEnqueueTime},
			}
			change.ApplicationProperties = []amqpjms.Entry{{Name: "AMQ_SCHEDULED_DELAY"}}
		}
		return change.AppendTo(nil, m)
	}

	now := time.Now().Truncate(time.Millisecond)
	var sent, stored amqpjms.RawMessage
	// This message has an x-opt-delivery-delay of 5,000 ms.
	if err := sent.Parse([]byte("\x00\x53\x72\xc1\x1c\x02\xa3\x14x-opt-delivery-delay\x71\x00\x00\x13\x88")); err != nil {
		log.Fatal(err)
	}
	for _, queue := range []string{"alerts", "retries", "orders"} {
		encoded, err := applyPolicy(queue, &sent, now)
		if err != nil {
			log.Fatal(err)
		}
		if err := stored.Parse(encoded); err != nil {
			log.Fatal(err)
		}
		delay, err := stored.DelayRequest(now)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(queue, time.UnixMilli(delay.Time).Sub(now))
	}
	// Output:
	// alerts 0s
	// retries 1m0s
	// orders 5s
}

// A delayed message reaches only the subscriptions that existed when it was sent [jms 7.9].
func Example_delayedTopic() {
	now := time.Now()
	var m amqpjms.RawMessage
	// This message has an x-opt-delivery-delay of 5,000 ms.
	if err := m.Parse([]byte("\x00\x53\x72\xc1\x1c\x02\xa3\x14x-opt-delivery-delay\x71\x00\x00\x13\x88")); err != nil {
		log.Fatal(err)
	}
	subscriptions := []string{"early"}

	delay, err := m.DelayRequest(now)
	if err != nil {
		log.Fatal(err)
	}
	recipients := slices.Clone(subscriptions) // chosen on arrival, and stored with the message

	subscriptions = append(subscriptions, "late")
	for _, wait := range []time.Duration{time.Second, 5 * time.Second} {
		if delay.Due(now.Add(wait)) {
			fmt.Println("after", wait, "it goes to", recipients, "of", subscriptions)
		}
	}
	// Output: after 5s it goes to [early] of [early late]
}
