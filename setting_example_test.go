package amqpjms_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"

	"github.com/amqpjms/amqpjms"
)

// A configuration file gives the settings of a producer, and flags override them.
func Example_configuration() {
	var p amqpjms.Producer
	file := `{"peer": "artemis", "destination": "queue://orders", "mode": "persistent", "priority": 9}`
	if err := json.Unmarshal([]byte(file), &p); err != nil {
		log.Fatal(err)
	}

	flags := flag.NewFlagSet("send", flag.ContinueOnError)
	flags.Var(&p.Destination, "to", "the destination")
	flags.Var(&p.Mode, "mode", "the delivery mode")
	flags.Func("peer", "the broker", p.Peer.Set)
	if err := flags.Parse([]string{"-to", "topic://news"}); err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s, %v, %v, %v\n", p.Peer.Product, p.Destination, p.Mode, p.Priority)
	fmt.Println(flags.Set("mode", "durable"))
	// Output:
	// ActiveMQ Artemis, topic news, PERSISTENT, 9
	// amqpjms: delivery mode "durable": want one of non-persistent, persistent
}
