//go:build interop

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// With the commands of rabbitmq.md, each failure makes exactly one dead letter, with and without the option DeadLetter.
func TestOneLetterForEachFailureOnRabbitMQ(t *testing.T) {
	t.Parallel()
	build := func(source string) string {
		program := filepath.Join(t.TempDir(), "service")
		require.NoError(t, os.WriteFile(program+".go", []byte(source), 0o600))
		outputOf(t, exec.Command("go", "build", "-o", program, program+".go"))
		return program
	}
	const option = `DeadLetter: amqpjms.Queue.Named("dead.orders")`
	source := blockBelow(t, "../../docs/services.md", "A complete service")
	require.Contains(t, source, option)
	asPrinted, withDefaults := build(source), build(strings.Replace(source, option, "", 1))

	b := installedRabbitMQ()
	c := b.startConfigured(t, b.configure(t), "")
	c.shortenIntervals(t)
	orders, dead := c.declareAsRecommended(t, "orders", "quorum")
	invoices, _ := c.declareAsRecommended(t, "invoices", "quorum")
	c.server.shell(t, strings.NewReplacer(`"name": "dead"`, `"name": "dead.orders"`, "/tmp", t.TempDir()).Replace(recommended(t, "rabbitmq.md")))
	c.awaitListed(t, "list_queues name type", "dead.orders\tclassic")
	deadOrders := node{destination: amqpjms.Queue.Named("dead.orders")}
	// This user has only the page's permissions for Send and Consume.
	c.server.shell(t, `rabbitmqctl add_user shop secret; rabbitmqctl set_permissions shop '^$' '^amq\.default$' '^orders$'`)

	// serve has the service handle good orders and bad ones, and returns the ids of the bad ones.
	serve := func(t *testing.T, program, login string) (bad []string) {
		s := c.service(t)
		var all []*amqpjms.Message
		var want []string
		for n := range 100 {
			bad = append(bad, fmt.Sprint(t.Name(), " ", n))
			want = append(want, fmt.Sprint("invoice for ", n))
			all = append(all, &amqpjms.Message{Body: must(amqpjms.MapBody(map[string]any{"id": bad[n]}))}, amqpjms.NewText(fmt.Sprint(n)))
		}
		s.sendAll(t, orders, all)
		cmd := exec.Command(program)
		cmd.Env = append(os.Environ(), "AMQP_URL=amqp://"+login+"@"+c.hostPort, "HEALTH_ADDR=127.0.0.1:0")
		running := startPeer(t, "the complete service", cmd)
		s.requireOnly(t, invoices, want...)
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, running.finish(startLimit))
		assert.Empty(t, s.textsIn(t, "orders"))
		return bad
	}
	// takeLetters consumes this many of the bad orders, and returns their ids.
	takeLetters := func(t *testing.T, from node, count int) (ids []string) {
		require.NoError(t, c.service(t).Consume(patiently(t), from.consumer(), &amqpjms.ConsumeOptions{Limit: count}, func(_ context.Context, v amqpjms.View) error {
			order, err := v.Map()
			assert.NoError(t, err)
			ids = append(ids, fmt.Sprint(order["id"]))
			return nil
		}))
		return ids
	}
	requireNoOtherLetter := func(t *testing.T) {
		s := c.service(t)
		s.requireOnly(t, dead)
		require.ErrorContains(t, s.Consume(patiently(t), safetyQueueOf(orders).consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, acceptAll), "amqp:not-found")
	}

	for name, login := range map[string]string{"all permissions": "guest:guest", "the fewest permissions": "shop:secret"} {
		t.Run(name, func(t *testing.T) {
			bad := serve(t, withDefaults, login)
			assert.ElementsMatch(t, bad, takeLetters(t, dead, len(bad)))
			requireNoOtherLetter(t)
		})
		t.Run(name+", as printed", func(t *testing.T) {
			bad := serve(t, asPrinted, login)
			assert.ElementsMatch(t, bad, takeLetters(t, deadOrders, len(bad)))
			c.service(t).requireOnly(t, deadOrders)
			requireNoOtherLetter(t)
		})
	}
	t.Run("a replay returns each order once", func(t *testing.T) {
		bad := serve(t, withDefaults, "guest:guest")
		c.awaitListed(t, "list_queues name messages", fmt.Sprint("dead\t", len(bad)))
		_, err := c.service(t).Replay(patiently(t), dead.destination, nil)
		require.NoError(t, err)
		assert.ElementsMatch(t, bad, takeLetters(t, orders, len(bad)))
		c.service(t).requireOnly(t, orders)
		requireNoOtherLetter(t)
	})
	t.Run("the delivery limit", func(t *testing.T) {
		s := c.service(t)
		s.sendTexts(t, orders, "handed back")
		s.start(t, orders.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error { return amqpjms.ErrRedeliver })
		s.requireOnly(t, dead, "handed back")
		requireNoOtherLetter(t)
	})
	// This subtest comes last, because on a busy machine RabbitMQ's retries can leave duplicates.
	t.Run("letters wait for a missing queue", func(t *testing.T) {
		s := c.service(t)
		c.management.request(t, "DELETE", "/queues/dead", amqp.Null{})
		s.rejectAll(t, orders, []string{"1", "2", "3"})
		c.awaitListed(t, "list_queues name messages messages_ready", "orders\t3\t0")
		c.declareAsRecommended(t, "orders", "quorum")
		s.requireAtLeastOnce(t, dead, "1", "2", "3")
	})
}
