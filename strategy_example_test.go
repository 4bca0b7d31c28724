package amqpjms_test

import (
	"fmt"
	"log"

	"github.com/amqpjms/amqpjms"
)

// The strategies differ once a consumer has settled all that it holds of a group.
func ExampleGroups_strategies() {
	order, err := amqpjms.GroupKeyFrom("order 1")
	if err != nil {
		log.Fatal(err)
	}
	var options amqpjms.GroupOptions[string] // string stands for your message type
	for _, queue := range []*amqpjms.Groups[string]{amqpjms.NewAssigned(options), amqpjms.NewShared(options)} {
		first, second := queue.Open(nil), queue.Open(nil)
		queue.Add("paid", order)
		queue.Add("packed", order)

		_, paid, _ := first.Next() // first now owns the group
		queue.Settle(paid)

		_, _, ok := second.Next()
		fmt.Println("second gets a message:", ok)
	}
	// Output:
	// second gets a message: false
	// second gets a message: true
}

// A conflation queue keeps only the last price of each article. Here the prices are grouped by market (QPID-3720).
func ExampleGroups_conflation() {
	queue := amqpjms.NewShared(amqpjms.GroupOptions[string]{})
	latest := map[string]amqpjms.Ref{}
	publish := func(article, message string, group amqpjms.GroupKey) {
		queue.Remove(latest[article]) // does nothing if that message has left the queue
		latest[article], _ = queue.Add(message, group)
	}

	market, err := amqpjms.GroupKeyFrom("north")
	if err != nil {
		log.Fatal(err)
	}
	first, second := queue.Open(nil), queue.Open(nil)
	publish("apples", "apples cost 1", market)
	m, held, _ := first.Next()
	fmt.Println("first:", m)

	publish("apples", "apples cost 2", market)
	publish("apples", "apples cost 3", market)
	fmt.Println("second must wait:", !second.Ready())

	queue.Release(held) // it was replaced, so it does not return
	m, _, _ = second.Next()
	fmt.Println("second:", m)
	// Output:
	// first: apples cost 1
	// second must wait: true
	// second: apples cost 3
}
