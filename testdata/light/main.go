// This program uses only the mapping. TestMappingStartsLight runs it.
package main

import (
	"os"

	"github.com/amqpjms/amqpjms"
)

func main() {
	if _, err := amqpjms.ParseID("ID:AMQP_ULONG:42"); err != nil {
		os.Exit(1)
	}
	os.Stdout.Write(amqpjms.Header{}.AppendTo(nil))
}
