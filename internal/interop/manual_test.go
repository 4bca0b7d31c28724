//go:build interop

// This file checks a diagram, a figure and a repair of the manual on Artemis.

package interop

import (
	"context"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The broker has the page's recommended settings, which declare both addresses of the diagram.
func TestPictureOfArtemisAddresses(t *testing.T) {
	t.Parallel()
	c, diagram := artemisWith(t, recommended(t, "artemis.md")), manualBlock(t, "artemis.md", "Addresses")
	s, admin := c.service(t), administerArtemis(t, c.client)
	addresses := regexp.MustCompile(`address (\w+)<br>\((\w+)\)`).FindAllStringSubmatch(diagram, -1)
	require.Len(t, addresses, 2)
	for _, address := range addresses {
		assert.Regexp(t, `(?i)^\W*`+address[2]+`\W*$`, admin.call("address."+address[1], "getRoutingTypesAsJSON"))
	}

	t.Run("anycast gives each message to one replica", func(t *testing.T) {
		orders := node{destination: amqpjms.Queue.Named("orders")}
		first, second := s.mailbox(t, orders.consumer()), c.service(t).mailbox(t, orders.consumer())
		s.sendTexts(t, orders, "1", "2", "3", "4")
		require.Eventually(t, func() bool { return admin.call("queue.orders", "getMessagesAcknowledged") == "[4]" }, patience, 10*time.Millisecond)
		first.stop()
		second.stop()
		require.Equal(t, 4, len(first.views)+len(second.views))
	})
	t.Run("multicast copies to the queue of each subscription", func(t *testing.T) {
		sales := amqpjms.Topic.Named("sales")
		subscriptions := regexp.MustCompile(`subscription<br>(\w+)`).FindAllStringSubmatch(diagram, -1)
		queues := regexp.MustCompile(`queue<br>(\w+:\w+)`).FindAllStringSubmatch(diagram, -1)
		require.Len(t, subscriptions, 2)
		require.Len(t, queues, 2)
		for _, name := range subscriptions {
			s.mailbox(t, amqpjms.Consumer{Destination: sales, Subscription: name[1], Durable: true, Shared: true}).stop()
		}
		s.sendTexts(t, node{destination: sales}, "a sale")
		for _, name := range queues {
			s.mailbox(t, amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales::" + name[1])}).expect(t, "a sale")
		}
	})
}

// docs/upgrading/repairs.md says to recover such messages in the console, which calls moveMessages.
func TestMovingMessagesOutOfANameWithOptions(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	admin, q := administerArtemis(t, s.client), s.plainQueue(t, "orders")
	r, stranded := s.plainReceiver(t, q.source), q.address+"?exclusive=true"
	sender := s.linkedSender(t, amqpjms.Producer{Destination: amqpjms.Queue.Named(stranded)})
	require.NoError(t, sender.Send(patiently(t), text("stranded"), nil))
	require.Nil(t, takePlain(t, r, lossWait))
	require.Equal(t, "[1]", admin.call("queue."+stranded, "moveMessages", "", q.address))
	require.NotNil(t, takePlain(t, r, patience))
}

// This is the method behind "Memory" in docs/operations.md. It counts every allocation, as if Go collected no garbage while the
// window fills. The figure is that of the whole process, so this test must not be parallel.
func TestMemoryOfAFullWindow(t *testing.T) {
	advice := regexp.MustCompile("Allow ([\\d.]+) × `Held`.* a `Held` of (\\d+) suits (\\d+) MB").FindStringSubmatch(pageAt("../../docs/operations.md"))
	require.NotNil(t, advice)
	factor, held, size := must(strconv.ParseFloat(advice[1], 64)), must(strconv.Atoi(advice[2])), must(strconv.Atoi(advice[3]))*1e6
	c, q := dialService(t, "amqp://"+artemis().own(t).hostPort, amqpjms.ClientOptions{}), node{destination: amqpjms.Queue.Named("large")}
	for range held + 1 {
		c.send(t, q.producer(), &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, size))})
	}

	before, _ := memory()
	read, measured := make(chan bool, held+1), make(chan struct{})
	defer close(measured)
	c.start(t, q.consumer(), amqpjms.ConsumeOptions{Held: held}, func(_ context.Context, v amqpjms.View) error {
		body, err := v.Payload()
		read <- len(body) == size
		<-measured
		return err
	})
	require.True(t, arrival(t, read))
	require.Eventually(t, func() bool { return c.Status().Consumers[0].Held == held }, 3*patience, 10*time.Millisecond)
	after, _ := memory()
	got := float64(after-before) / float64(held*size)
	t.Logf("a full window allocates %.2f times the size of its messages", got)
	require.Less(t, got, factor)
}
