package amqpjms_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
)

// A resequencer applies each group's events once and in order, even if they arrive early or twice.
//
// Its map and mutex stand in for a database that all replicas share. There, first insert the group's row
// if it is missing, as with ON CONFLICT DO NOTHING, and then lock it: a lock on a missing row excludes nobody.
// Commit the stored event, the applied events and the new number in one transaction before you return nil.
type resequencer struct {
	apply func(group, event string)

	mu     sync.Mutex
	groups map[string]*groupState
}

type groupState struct {
	last    int32            // the number of the last applied event
	waiting map[int32]string // events by their numbers
}

func (r *resequencer) handle(_ context.Context, v amqpjms.View) error {
	groupID, errID := v.GroupID()
	groupSeq, errSeq := v.GroupSeq()
	body, errBody := v.Payload()
	if err := errors.Join(errID, errSeq, errBody); err != nil {
		return amqpjms.Permanent(err)
	}
	id, seq := groupID.Or(""), groupSeq.Or(0)
	if id == "" || seq < 1 {
		return amqpjms.Permanent(errors.New("want a group, and a sequence number of at least 1"))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	group := r.groups[id]
	if group == nil {
		group = &groupState{waiting: map[int32]string{}}
		r.groups[id] = group
	}
	if seq > group.last { // otherwise it is a duplicate
		group.waiting[seq] = string(body)
	}
	for {
		event, ok := group.waiting[group.last+1]
		if !ok {
			return nil // even for an early message: an error would block the one that closes the gap
		}
		r.apply(id, event)
		group.last++
		delete(group.waiting, group.last)
	}
}

// A handler restores the order of a group that the broker has reordered, and skips a duplicate.
//
// The number can be GroupSeq, unless you close groups with a GroupSeq of -1. In that case put it in a property, so that the
// closing message has a number too. If each message carries the complete state, it is enough to skip those whose number is
// not above the stored one.
func ExampleClient_Consume_outOfOrder() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	events := amqpjms.Queue.Named("events")
	sendNumbered(client, events, "customer-7", 1, 3, 2, 3, 4)

	r := &resequencer{
		apply:  func(group, event string) { fmt.Println(group, event) },
		groups: map[string]*groupState{},
	}
	options := &amqpjms.ConsumeOptions{Limit: 5, DeadLetter: amqpjms.Queue.Named("dead.events")}
	if err := client.Consume(ctx, amqpjms.Consumer{Destination: events}, options, r.handle); err != nil {
		log.Fatal(err)
	}
	// Output:
	// customer-7 event 1
	// customer-7 event 2
	// customer-7 event 3
	// customer-7 event 4
}

// sendNumbered sends a group's events in the given order.
func sendNumbered(client *amqpjms.Client, to amqpjms.Destination, group string, seqs ...int32) {
	for _, seq := range seqs {
		m := amqpjms.NewText(fmt.Sprint("event ", seq))
		m.GroupID, m.GroupSeq = amqpjms.Some(group), amqpjms.Some(seq)
		if _, err := client.Send(context.Background(), amqpjms.Producer{Destination: to}, m); err != nil {
			log.Fatal(err)
		}
	}
}

// A Key that puts all messages in one group keeps later messages from overtaking a retry. With several
// replicas, the queue also needs an exclusive consumer; see docs/groups.md.
func ExampleClient_Consume_totalOrder() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	ledger := amqpjms.Queue.Named("ledger")
	sendLedger(client, ledger)

	options := &amqpjms.ConsumeOptions{Limit: 3, DeadLetter: amqpjms.Queue.Named("dead.ledger")}
	options.Key = func(amqpjms.View) (amqpjms.GroupKey, error) {
		return amqpjms.GroupKeyFrom("all")
	}
	failed := false
	err = client.Consume(ctx, amqpjms.Consumer{Destination: ledger}, options, func(_ context.Context, v amqpjms.View) error {
		body, err := v.Payload()
		if err != nil {
			return amqpjms.Permanent(err)
		}
		if !failed {
			failed = true
			fmt.Println("failed:", string(body))
			return errors.New("the database is busy")
		}
		fmt.Println("handled:", string(body))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// failed: open
	// handled: open
	// handled: deposit
	// handled: close
}

// sendLedger sends the entries of one account, without a group.
func sendLedger(client *amqpjms.Client, to amqpjms.Destination) {
	for _, text := range []string{"open", "deposit", "close"} {
		_, err := client.Send(context.Background(), amqpjms.Producer{Destination: to}, amqpjms.NewText(text))
		if err != nil {
			log.Fatal(err)
		}
	}
}

// A Key groups orders by a property. While Alice's first order is retried, her second one waits, and Bob's goes
// ahead. With several replicas, the queue also needs an exclusive consumer; see docs/groups.md.
func ExampleClient_Consume_keyFromProperty() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	orders := amqpjms.Queue.Named("orders")
	sendOrders(client, orders)

	options := &amqpjms.ConsumeOptions{Limit: 3, DeadLetter: amqpjms.Queue.Named("dead.orders")}
	options.Key = func(v amqpjms.View) (amqpjms.GroupKey, error) {
		return amqpjms.GroupKeyFrom(v.Property("customer")) // no group if it is missing
	}
	var stock warehouse
	err = client.Consume(ctx, amqpjms.Consumer{Destination: orders}, options, func(_ context.Context, v amqpjms.View) error {
		body, err := v.Payload()
		if err != nil {
			return amqpjms.Permanent(err)
		}
		err = stock.reserve(string(body))
		if err != nil {
			return err
		}
		fmt.Println(string(body))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// {"customer":"Bob","article":"plums"}
	// {"customer":"Alice","article":"apples"}
	// {"customer":"Alice","article":"pears"}
}

// A Key groups orders by a field of their JSON. If Key returns an error, the message goes to DeadLetter.
// With several replicas, the queue also needs an exclusive consumer; see docs/groups.md.
//
// To print a key, use the value that you made it from, because GroupKey.String adds quotes.
func ExampleClient_Consume_keyFromJSON() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(context.Background())
	orders := amqpjms.Queue.Named("orders")
	sendOrders(client, orders)

	options := &amqpjms.ConsumeOptions{Limit: 3, DeadLetter: amqpjms.Queue.Named("dead.orders")}
	options.Key = func(v amqpjms.View) (amqpjms.GroupKey, error) {
		body, err := v.Payload()
		if err != nil {
			return amqpjms.GroupKey{}, err
		}
		var order struct{ Customer any } // a string or a number
		if err := json.Unmarshal(body, &order); err != nil || order.Customer == "" {
			return amqpjms.GroupKey{}, err
		}
		return amqpjms.GroupKeyFrom(order.Customer) // no group if it is missing
	}
	var stock warehouse
	err = client.Consume(ctx, amqpjms.Consumer{Destination: orders}, options, func(_ context.Context, v amqpjms.View) error {
		body, err := v.Payload()
		if err != nil {
			return amqpjms.Permanent(err)
		}
		err = stock.reserve(string(body))
		if err != nil {
			return err
		}
		fmt.Println(string(body))
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// {"customer":"Bob","article":"plums"}
	// {"customer":"Alice","article":"apples"}
	// {"customer":"Alice","article":"pears"}
}

// sendOrders plays a sender that sets no group. It names the customer in a property and in the body.
func sendOrders(client *amqpjms.Client, to amqpjms.Destination) {
	for _, order := range []struct{ customer, article string }{{"Alice", "apples"}, {"Alice", "pears"}, {"Bob", "plums"}} {
		m := amqpjms.NewText(fmt.Sprintf(`{"customer":%q,"article":%q}`, order.customer, order.article))
		m.Properties = []amqpjms.Entry{{Name: "customer", Value: order.customer}}
		_, err := client.Send(context.Background(), amqpjms.Producer{Destination: to}, m)
		if err != nil {
			log.Fatal(err)
		}
	}
}

// A warehouse plays a temporary failure: it has no apples until it has served another order.
type warehouse struct{ restocked bool }

func (w *warehouse) reserve(order string) error {
	if strings.Contains(order, "apples") && !w.restocked {
		return errors.New("out of apples")
	}
	w.restocked = true
	return nil
}
