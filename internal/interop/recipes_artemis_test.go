//go:build interop

package interop

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/recipes"
	"github.com/stretchr/testify/require"
)

func (a artemisAdmin) createQueue(fullName string, kind amqpjms.DestinationKind) {
	address, name, _ := strings.Cut(fullName, "::")
	routing := map[amqpjms.DestinationKind]string{amqpjms.Queue: "ANYCAST", amqpjms.Topic: "MULTICAST"}[kind]
	a.call("broker", "createQueue", fmt.Sprintf(`{"address": %q, "name": %q, "routing-type": %q, "auto-create-address": true}`, address, name, routing))
}

func (a artemisAdmin) awaitMessage(queue amqpjms.Destination) {
	a.t.Helper()
	soon(a.t, func() error {
		if a.call("queue."+queue.Name, "countMessages") == "[0]" {
			return fmt.Errorf("%v is empty", queue)
		}
		return nil
	})
}

// Artemis accepts and drops a message for a queue's bare name if the address has another, and one that is sent to a
// subscription as if that were a queue. A replay must bring each letter back or park it.
func TestReplayAtArtemis(t *testing.T) {
	t.Parallel()
	b := artemis()
	b.configure = func(t testing.TB) *server { return embedded(t, "EmbeddedArtemis", "prefixes", "data="+t.TempDir()) }
	hostPort := b.own(t).hostPort
	core, dead := startApp(t, "core://"+hostPort), amqpjms.Queue.Named("DLQ")
	const queue, topic = amqpjms.Queue, amqpjms.Topic
	for i, tt := range []struct {
		name                  string
		kind                  amqpjms.DestinationKind
		queue, sentTo, listed string // @ stands for a new name
		parkedAs              string
	}{
		{"named like its address", queue, "@::@", "@", "@", ""},
		{"named like its address, sent to in full", queue, "@::@", "@::@", "@", ""},
		{"another name", queue, "@::@.in", "@", "@::@.in", ""},
		{"another name, sent to in full", queue, "@::@.in", "@::@.in", "@::@.in", ""},
		{"another name, listed bare", queue, "@::@.in", "@", "@.in", "@::@.in"},
		{"subscription", topic, "@::@.in", "@", "@::@.in", "@::@.in"},
		{"subscription, listed bare", topic, "@::@.in", "@", "@.in", "@::@.in"},
		{"subscription named like its address", topic, "@::@", "@", "@", "@"},
		{"wildcard", queue, "@.#::@.#", "@.eu", "@.#", ""},
		{"wildcard with another name", queue, "@.#::@-all", "@.eu", "@.eu::@-all", ""},
		{"wildcard with another name, listed bare", queue, "@.#::@-all", "@.eu", "@-all", "@.eu::@-all"},
		{"diverted", queue, "@::@", "@-diverted", "@", ""},
		{"diverted to another name", queue, "@::@.in", "@-diverted", "@::@.in", ""},
		{"diverted from a topic", queue, "@::@", "topic/@-diverted", "@", ""},
		{"prefix", queue, "@::@", "queue/@", "@", ""},
		{"prefix and another name", queue, "@::@.in", "queue/@", "@::@.in", ""},
	} {
		for _, sender := range []string{"amqp", "core"} {
			t.Run(tt.name+"/"+sender, func(t *testing.T) {
				named := strings.NewReplacer("@", fmt.Sprint(sender, i)).Replace
				s := b.dial(t, hostPort)
				c, admin := s.service(t), administerArtemis(t, s)
				admin.createQueue(named(tt.queue), tt.kind)
				const exclusive = true
				routing := map[string]string{"core": "STRIP", "amqp": "ANYCAST"}[sender] // STRIP leaves an AMQP message its kind
				admin.call("broker", "createDivert", named("@-divert"), named("@-divert"), named("@-diverted"), named("@"), exclusive, nil, nil, routing)
				to := tt.kind.Named(named(tt.sentTo))
				if name, ok := strings.CutPrefix(to.Name, "topic/"); ok {
					to = topic.Named(name)
				}
				if sender == "core" {
					core.send(t, destination(to.Kind.String(), to.Name), message{Body: ptr(jms(t.Name()))})
				} else {
					c.send(t, amqpjms.Producer{Destination: to}, amqpjms.NewText(t.Name()))
				}
				take := func(from amqpjms.Consumer, result error) (got amqpjms.View) {
					require.NoError(t, c.Consume(limitedTo(t, patience), from, &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, v amqpjms.View) error {
						got = v
						return result
					}))
					require.Equal(t, t.Name(), textIn(got))
					return got
				}
				replay := func(from, parked amqpjms.Destination, listed string) {
					admin.awaitMessage(from)
					require.NoError(t, recipes.Replay(patiently(t), c.Client, from, parked, named(listed)))
				}
				source := amqpjms.Consumer{Destination: tt.kind.Named(named(tt.queue))}
				parked, parkedAgain := queue.Named(named("@-parked")), queue.Named(named("@-parked-again"))

				take(source, amqpjms.Permanent(errOutOfStock))
				replay(dead, parked, tt.listed)
				if tt.parkedAs == "" { // the letter dies twice
					take(source, amqpjms.Permanent(errOutOfStock))
					replay(dead, parked, tt.listed)
				} else {
					admin.awaitMessage(parked) // a browser would not wait
					letter := take(amqpjms.Consumer{Destination: parked, Browse: true}, nil)
					require.Equal(t, amqpjms.Some(named(tt.parkedAs)), must(letter.Property("DeadLetterSource").Text()))
					replay(parked, parkedAgain, tt.parkedAs)
				}
				if tt.kind == topic { // as the manual says
					letter := take(amqpjms.Consumer{Destination: parkedAgain}, nil)
					require.NoError(t, c.Resend(patiently(t), source.Destination, letter, nil))
				}
				take(source, nil)
			})
		}
	}
}

// A message passes through a send, a retry, a DeadLetter and a replay, each to a queue that is not named like its address.
func TestFullNamesReachTheirQueuesAtArtemis(t *testing.T) {
	t.Parallel()
	s := installedArtemis().site(t)
	c, admin := s.service(t), administerArtemis(t, s.client)
	orders, dead := s.queue(t, s.name+"::"+s.name+".in"), s.queue(t, s.name+"::"+s.name+".dead")
	admin.createQueue(orders.destination.Name, amqpjms.Queue)
	admin.createQueue(dead.destination.Name, amqpjms.Queue)
	c.sendTexts(t, orders, "apples")
	o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead.destination}
	require.NoError(t, c.Consume(patiently(t), orders.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
		return recipes.RetryLater(ctx, c.Client, orders.destination, v, errOutOfStock)
	}))
	require.NoError(t, c.Consume(patiently(t), orders.consumer(), o, refuseAll))
	require.NoError(t, recipes.Replay(patiently(t), c.Client, dead.destination, s.node(t, "parked").destination, orders.destination.Name))
	require.Equal(t, []string{"apples"}, c.takeTexts(t, orders))
}
