package amqpjms_test

import (
	"context"
	"errors"
	"fmt"
	"log"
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
	text, errText := v.Text()
	if err := errors.Join(errID, errSeq, errText); err != nil {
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
		group.waiting[seq] = text.Or("")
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
func ExampleClient_Consume_outOfOrder() {
	broker := amqpjmstest.NewBroker()
	defer broker.Close()
	ctx := context.Background()
	client, err := amqpjms.Dial(ctx, "amqp://test", broker.Options())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(ctx)
	events := amqpjms.Queue.Named("events")
	sendNumbered(client, events, "customer-7", 1, 3, 2, 3, 4)

	r := &resequencer{
		apply:  func(group, event string) { fmt.Println(group, event) },
		groups: map[string]*groupState{},
	}
	options := &amqpjms.ConsumeOptions{Limit: 5, DeadLetter: amqpjms.Queue.Named("events.dead")}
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
	defer client.Close(ctx)
	ledger := amqpjms.Queue.Named("ledger")
	for _, text := range []string{"open", "deposit", "close"} {
		_, err := client.Send(ctx, amqpjms.Producer{Destination: ledger}, amqpjms.NewText(text))
		if err != nil {
			log.Fatal(err)
		}
	}

	options := &amqpjms.ConsumeOptions{Limit: 3}
	options.Key = func(amqpjms.View) (amqpjms.GroupKey, error) {
		return amqpjms.GroupKeyFrom("all")
	}
	failed := false
	err = client.Consume(ctx, amqpjms.Consumer{Destination: ledger}, options, func(_ context.Context, v amqpjms.View) error {
		text, err := v.Text()
		if err != nil {
			return amqpjms.Permanent(err)
		}
		if !failed {
			failed = true
			fmt.Println("failed:", text.Or(""))
			return errors.New("the database is busy")
		}
		fmt.Println("handled:", text.Or(""))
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
