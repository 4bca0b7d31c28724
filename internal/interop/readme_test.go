//go:build interop

package interop

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The README's program is ExampleClient. Its queue has no dead-letter exchange, so RabbitMQ would delete each
// message that it rejects.
func TestReadmeProgramOnRabbitMQ(t *testing.T) {
	t.Parallel()
	s := installedRabbitMQ().site(t)
	program := buildServiceExample(t, "Client", "", map[string]string{
		`"amqp://test", broker.Options()`: strconv.Quote("amqp://"+s.hostPort) + ", nil",
		`"log"`:                           `"log"; "os"`,
		`"orders"`:                        "os.Args[1]",
		`"dead.orders"`:                   `"dead." + os.Args[1]`,
		`"invoices"`:                      `"invoices." + os.Args[1]`,
		"Limit:      1":                   "UntilEmpty: true",
	})
	const ownOrder = "3 apples" // which the program sends itself

	for name, properties := range map[string]*amqp.MessageProperties{
		"no-content-type": nil,
		"json":            {ContentType: new("application/json")},
		"octet-stream":    {ContentType: new("application/octet-stream")},
	} {
		t.Run(name, func(t *testing.T) {
			orders := s.queue(t, s.name+name).destination
			s.queue(t, "dead."+s.name+name)
			s.queue(t, "invoices."+s.name+name)
			var want []string
			for i := range 20 {
				want = append(want, fmt.Sprintf(`{"order":%d}`, i))
				m := amqp.NewMessage([]byte(want[i]))
				m.Properties = properties
				s.transmit(t, orders, m)
			}
			printed, err := exec.CommandContext(patiently(t), program, s.name+name).Output()
			require.NoError(t, err)
			require.ElementsMatch(t, append(want, ownOrder), strings.Split(strings.TrimSpace(string(printed)), "\n"))
		})
	}

	for name, missing := range map[string]bool{"map": false, "map-without-dead-letter-queue": true} {
		t.Run(name, func(t *testing.T) {
			queue, order := s.name+name, map[string]any{"article": "apples"}
			s.transmit(t, s.queue(t, queue).destination, &amqp.Message{Value: order})
			s.queue(t, "invoices."+queue)
			if missing {
				first := startPeer(t, "the README's program", exec.Command(program, queue))
				first.waitFor(t, "cannot move a message to the dead-letter queue", patience)
				first.waitFor(t, ownOrder, patience)
				require.NoError(t, first.kill())
			}
			dead, client := s.queue(t, "dead."+queue), s.service(t)
			outputOf(t, exec.CommandContext(patiently(t), program, queue))

			var kept []any
			err := client.Consume(patiently(t), dead.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, v amqpjms.View) error {
				body, err := v.Body()
				kept = append(kept, body.Value)
				return amqpjms.Permanent(err)
			})
			require.NoError(t, err)
			require.Equal(t, []any{order}, kept)
			require.Empty(t, client.textsIn(t, queue))
		})
	}
}
