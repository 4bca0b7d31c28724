//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// An artemisRoute is a way for a message to reach a queue. In its names, @ stands for a new one.
type artemisRoute struct {
	name    string
	kind    amqpjms.DestinationKind
	queue   string
	sentTo  amqpjms.Destination
	origin  string   // or ""
	refused []string // names that an operator might try, and that would miss the queue
}

// Artemis accepts and drops a message for a queue's bare name if the address has another, and one that is sent to a
// subscription as if that were a queue. A replay must bring each of the broker's own letters back, or leave it.
func TestReplayAtArtemis(t *testing.T) {
	t.Parallel()
	const queue, topic = amqpjms.Queue, amqpjms.Topic
	replayRoutes(t, artemis(), artemis().start(t), []artemisRoute{
		{"named like its address", queue, "@::@", queue.Named("@"), "@", nil},
		{"named like its address, sent to in full", queue, "@::@", queue.Named("@::@"), "@", nil},
		{"another name", queue, "@::@.in", queue.Named("@"), "@::@.in", []string{"@.in", "@-mistyped::@.in"}},
		{"another name, sent to in full", queue, "@::@.in", queue.Named("@::@.in"), "@::@.in", []string{"@.in"}},
		{"subscription", topic, "@::@.in", topic.Named("@"), "", []string{"@::@.in", "@.in", "@"}},
		{"subscription named like its address", topic, "@::@", topic.Named("@"), "", []string{"@", "@::@"}},
		{"wildcard", queue, "@.#::@.#", queue.Named("@.eu"), "", []string{"@.#"}},
		{"wildcard with another name", queue, "@.#::@-all", queue.Named("@.eu"), "@.eu::@-all", []string{"@-all"}},
		{"diverted", queue, "@::@", queue.Named("@-diverted"), "@", nil},
		{"diverted to another name", queue, "@::@.in", queue.Named("@-diverted"), "@::@.in", []string{"@.in"}},
		{"diverted from a topic", queue, "@::@", topic.Named("@-diverted"), "@", nil},
		{"diverted to a subscription", topic, "@::@.in", queue.Named("@-diverted"), "", nil},
		{"diverted to a subscription named like its address", topic, "@::@", queue.Named("@-diverted"), "", nil},
	})
}

func routingOf(kind amqpjms.DestinationKind) string {
	return map[amqpjms.DestinationKind]string{amqpjms.Queue: "ANYCAST", amqpjms.Topic: "MULTICAST"}[kind]
}

// replayRoutes sends a message along each route, with AMQP and with a core client, whose letters have other notes.
func replayRoutes(t *testing.T, b broker, hostPort string, routes []artemisRoute) {
	core := startApp(t, "core://"+hostPort)
	for _, r := range routes {
		for sender, routing := range map[string]string{"amqp": routingOf(r.kind), "core": "STRIP"} { // STRIP leaves an AMQP message its kind
			t.Run(r.name+"/"+sender, func(t *testing.T) {
				s := &site{client: b.dial(t, hostPort), name: rand.Text()}
				c, admin, named := s.service(t), administerArtemis(t, s.client), strings.NewReplacer("@", s.name+".a").Replace
				dead := s.queue(t, s.name+"-dead")
				admin.createQueue(dead.destination.Name+"::"+dead.destination.Name, amqpjms.Queue)
				admin.configure(amqpjms.Queue.Named(s.name+".#"), fmt.Sprintf(`{"deadLetterAddress": %q}`, dead.destination.Name))
				admin.createQueue(named(r.queue), r.kind)
				const exclusive = true
				admin.call("broker", "createDivert", named("@-divert"), named("@-divert"), named("@-diverted"), named("@"), exclusive, nil, nil, routing)
				if to := r.sentTo.Kind.Named(named(r.sentTo.Name)); sender == "core" {
					core.send(t, destination(to.Kind.String(), to.Name), message{Body: new(jms(t.Name()))})
				} else {
					c.send(t, amqpjms.Producer{Destination: to}, amqpjms.NewText(t.Name()))
				}
				t.Parallel() // only here, because the core client takes one command at a time
				source := amqpjms.Consumer{Destination: r.kind.Named(named(r.queue))}
				take := func(from amqpjms.Consumer, result error) (got amqpjms.View) {
					require.NoError(t, c.Consume(limitedTo(t, patience), from, &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, v amqpjms.View) error {
						got = v
						return result
					}))
					require.Equal(t, t.Name(), textIn(got))
					return got
				}
				fail := func() {
					take(source, amqpjms.Permanent(errOutOfStock))
					soon(t, func() error { // a browser would not wait
						if admin.call("queue."+dead.destination.Name, "countMessages") != "[1]" {
							return errors.New("the letter has not arrived")
						}
						return nil
					})
				}
				replayTo := func(name string) (int, error) {
					return c.Replay(patiently(t), dead.destination, func(amqpjms.Letter) amqpjms.Destination { return amqpjms.Queue.Named(named(name)) })
				}

				fail()
				for _, name := range r.refused {
					n, err := replayTo(name)
					require.Error(t, err, name)
					require.Zero(t, n)
				}
				var origin string
				replay := func() (int, error) {
					return c.Replay(patiently(t), dead.destination, func(l amqpjms.Letter) amqpjms.Destination {
						origin = l.Origin.Name
						return l.Origin
					})
				}
				n, err := replay()
				isMisnoted := sender == "core" && r.sentTo.Kind != r.kind // the letter has the kind from before the divert
				if !isMisnoted {
					require.NoError(t, err)
					require.Equal(t, named(r.origin), origin)
				}
				switch {
				case isMisnoted, r.kind == amqpjms.Topic: // the manual's way to a subscription
					require.Zero(t, n)
					require.Equal(t, origin != "", err != nil, "%v", err)
					require.NoError(t, c.Resend(patiently(t), source.Destination, take(dead.consumer(), nil), nil))
				case r.origin == "":
					require.Equal(t, 1, must(replayTo(r.sentTo.Name)))
				default: // the letter fails twice, because a replayed one can have the notes of both failures
					fail()
					require.Equal(t, 1, must(replay()))
				}
				take(source, nil)
			})
		}
	}
}
