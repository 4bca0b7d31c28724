package amqpjms_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"

	"github.com/amqpjms/amqpjms"
)

// A configuration file gives the settings of a producer, and flags override them.
func ExampleSetting() {
	var config struct {
		Peer     amqpjms.Setting[amqpjms.Peer]
		To       amqpjms.Setting[amqpjms.Destination]
		Mode     amqpjms.Setting[amqpjms.DeliveryMode]
		Priority amqpjms.Opt[uint8]
	}
	file := `{"peer": "artemis", "to": "queue://orders", "mode": "persistent", "priority": 9}`
	if err := json.Unmarshal([]byte(file), &config); err != nil {
		log.Fatal(err)
	}

	flags := flag.NewFlagSet("send", flag.ContinueOnError)
	flags.TextVar(&config.To, "to", config.To, "the destination")
	flags.TextVar(&config.Mode, "mode", config.Mode, "the delivery mode")
	if err := flags.Parse([]string{"-to", "topic://news"}); err != nil {
		log.Fatal(err)
	}

	p := amqpjms.Producer{Peer: config.Peer.Value, Destination: config.To.Value, Mode: config.Mode.Value, Priority: config.Priority}
	fmt.Printf("%s, %v, %v, %v\n", p.Peer.Product, p.Destination, p.Mode, p.Priority)
	fmt.Println(flags.Set("mode", "durable"))
	// Output:
	// ActiveMQ Artemis, topic news, PERSISTENT, 9
	// amqpjms: delivery mode "durable": want one of non-persistent, persistent
}
