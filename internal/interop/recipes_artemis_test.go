//go:build interop

package interop

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func (a artemisAdmin) createQueue(fullName string, kind amqpjms.DestinationKind) {
	address, name, _ := strings.Cut(fullName, "::")
	routing := map[amqpjms.DestinationKind]string{amqpjms.Queue: "ANYCAST", amqpjms.Topic: "MULTICAST"}[kind]
	a.call("broker", "createQueue", fmt.Sprintf(`{"address": %q, "name": %q, "routing-type": %q, "auto-create-address": true}`, address, name, routing))
}

// A message passes through a send, a Resend, a DeadLetter and a replay, each to a queue that is not named like its address.
//
// After a mix-up of Queue and Topic on Artemis, a send either fails with "does not exist", or returns nil and misses the
// address's consumers. A consumer usually keeps logging "not configured for queue support" or "not configured for topic
// support". To send to a multicast queue, pass its full name to Topic.Named.
//
// Unless auto-delete-queues is false, Artemis deletes a queue that it has created automatically about a minute after the
// queue is empty and its last consumer has left. The next send creates it again. Artemis takes queue://x literally, unless
// the acceptor's anycastPrefix says otherwise, and a,b is one name, not a list. A disabled queue drops messages even in a
// transaction, so to suspend a queue, pause it or block its address. Inside WildFly, AMQP needs a remote-acceptor, and names
// are jms.queue.NAME and jms.topic.NAME.
//
// NoLocal on a topic's full name can make Artemis disconnect the whole Client again and again, so such a consumer needs its
// own Client.
func TestFullNamesReachTheirQueuesAtArtemis(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	c, admin := s.service(t), administerArtemis(t, s.client)
	orders, dead := s.queue(t, s.name+"::"+s.name+".in"), s.queue(t, s.name+"::"+s.name+".dead")
	retries := s.queue(t, s.name+"::"+s.name+".retry")
	admin.createQueue(orders.destination.Name, amqpjms.Queue)
	admin.createQueue(dead.destination.Name, amqpjms.Queue)
	admin.createQueue(retries.destination.Name, amqpjms.Queue)
	c.sendTexts(t, orders, "apples")
	o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead.destination}
	require.NoError(t, c.Consume(patiently(t), orders.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
		return c.Resend(ctx, retries.destination, v, &amqpjms.ResendOptions{DeliveryDelay: time.Second})
	}))
	require.NoError(t, c.Consume(patiently(t), retries.consumer(), o, refuseAll))
	require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, nil)))
	require.Equal(t, []string{"apples"}, c.takeTexts(t, retries))
}
