//go:build interop

// This file has the cases in which a replay on Artemis or Classic could harm a letter, or hide the others.

package interop

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// requireCaution requires that a default replay leaves a queue's only letter, and says why.
func (s service) requireCaution(t *testing.T, dead node, caution string) amqpjms.Letter {
	t.Helper()
	s.awaitLetters(t, dead, 1)
	n, err := s.Replay(patiently(t), dead.destination, nil)
	require.Zero(t, n)
	require.ErrorContains(t, err, caution)
	letters := s.letters(t, dead)
	require.Len(t, letters, 1)
	require.Contains(t, letters[0].Caution, caution)
	return letters[0]
}

// takeOne returns a queue's next message, and gives up on it if fails is set.
func (s service) takeOne(t *testing.T, q node, deadLetter amqpjms.Destination, fails bool) (got amqpjms.View) {
	t.Helper()
	require.NoError(t, s.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: deadLetter}, func(ctx context.Context, v amqpjms.View) error {
		got = v
		if fails {
			return refuseAll(ctx, v)
		}
		return nil
	}))
	require.NotEmpty(t, got.Encoded(), "a message in %v", q.destination)
	return got
}

// fillWithNumbers sends the texts "0", "1" and so on.
func (s service) fillWithNumbers(t *testing.T, q node, n int) (texts []string) {
	t.Helper()
	var all []*amqpjms.Message
	for i := range n {
		texts = append(texts, strconv.Itoa(i))
		all = append(all, amqpjms.NewText(texts[i]))
	}
	_, err := s.SendAll(patiently(t), q.producer(), all)
	require.NoError(t, err)
	return texts
}

// testLetterThatFailsElsewhere resends a Client's letter with its notes to another service, which leaves it to the broker.
func (s letterSite) testLetterThatFailsElsewhere(t *testing.T, sender, reader string, second, brokers node) {
	c, first, own := s.service, s.node(t, "first"), s.node(t, "first-dead")
	s.fail(t, sender, byGoDeadLetter, first, own, orderCase())
	require.NoError(t, c.Resend(patiently(t), second.destination, c.takeOne(t, own, amqpjms.Destination{}, false), nil))
	s.read(t, reader, second, brokers, 1, true)

	assert.Zero(t, c.requireCaution(t, brokers, "the broker has also moved it from another queue").Origin)
	c.requireOnly(t, first)
	require.Equal(t, 1, must(c.replayAllTo(patiently(t), brokers, second)))
	c.requireOnly(t, second, "order")
}

// testExpiredLetter replays an expired letter, which then fails in a reader, and then in a consumer with a DeadLetter.
func (s letterSite) testExpiredLetter(t *testing.T, admin artemisAdmin, sender, reader string) {
	q, dead := s.withOwnLetters(t, admin, "expiring")
	replay := func(reason string) {
		t.Helper()
		require.Equal(t, reason, s.service.awaitLetters(t, dead, 1)[0].Reason)
		require.Equal(t, 1, must(s.service.Replay(patiently(t), dead.destination, nil)))
	}
	s.send(t, sender, q, orderCase())
	soon(t, func() error { // the queue may have yet to take the message in
		if n := admin.call("queue."+q.destination.Name, "expireMessages", ""); n != "[1]" {
			return fmt.Errorf("%s messages have expired", n)
		}
		return nil
	})
	replay("expired")
	s.read(t, reader, q, dead, 1, true)
	replay("")
	s.read(t, byGoDeadLetter, q, dead, 1, true)
	replay("no such account")
}

func (s letterSite) testLetterOfALastValue(t *testing.T, admin artemisAdmin, sender, reader, caution string) {
	c, name := s.service, "last-"+strings.ReplaceAll(reader, " ", "-")
	q, dead := s.node(t, name), s.node(t, name+"-dead")
	admin.createQueue(dead.destination.Name+"::"+dead.destination.Name, amqpjms.Queue)
	admin.configure(q.destination, fmt.Sprintf(`{"deadLetterAddress": %q, "maxDeliveryAttempts": 1, "defaultLastValueQueue": true}`, dead.destination.Name))
	older := orderCase()
	older.more = lastValue("price", "").Properties
	s.fail(t, sender, reader, q, dead, older)
	c.send(t, q.producer(), lastValue("price", "replaced"))
	c.send(t, q.producer(), lastValue("price", "newer"))

	assert.Equal(t, q.destination, c.requireCaution(t, dead, caution).Origin)
	assert.Equal(t, []string{"newer"}, c.takeTexts(t, q))
}

func TestLettersOfEachClientOnArtemis(t *testing.T) {
	t.Parallel()
	app := startApp(t, "amqp://"+polyglotArtemis().start(t))
	for _, client := range []string{byGo, byCore, byOpenWire} {
		t.Run(client, func(t *testing.T) {
			s, admin := artemisLetterSite(t)
			s.app = app
			t.Run("a letter that fails in another queue has no origin", func(t *testing.T) {
				second, dead := s.withOwnLetters(t, admin, "second")
				s.testLetterThatFailsElsewhere(t, client, client, second, dead)
			})
			t.Run("a letter has the reason of its last failure", func(t *testing.T) { s.testExpiredLetter(t, admin, client, client) })
			t.Run("the Client's letter of a last value stays", func(t *testing.T) {
				s.testLetterOfALastValue(t, admin, client, byGoDeadLetter, "it has lost its last-value key")
			})
			t.Run("the broker's letter of a last value stays", func(t *testing.T) {
				s.testLetterOfALastValue(t, admin, client, client, "it could replace a newer value")
			})
		})
	}
}

func TestLettersOnArtemis(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(t *testing.T, s letterSite, admin artemisAdmin, q, dead node)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, admin := artemisLetterSite(t)
			q, dead := s.withOwnLetters(t, admin, "in")
			test(t, s, admin, q, dead)
		})
	}

	run("a redelivery-delay neither hides nor reorders the letters that stay", func(t *testing.T, s letterSite, admin artemisAdmin, q, dead node) {
		admin.configure(dead.destination, `{"redeliveryDelay": 60000}`)
		c := s.service
		rest := c.fillWithNumbers(t, dead, 30)
		var replayed []string
		for round := range 12 { // more than the broker's 10 deliveries
			i := []int{1, 2, len(rest) - 2}[round%3] // the call leaves letters that it has not read, or that it holds
			chosen := rest[i]
			isChosen := func(l amqpjms.Letter) bool { return textIn(l.View) == chosen }
			if round%2 == 0 {
				replayed = append(replayed, chosen)
				require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, func(l amqpjms.Letter) (to amqpjms.Destination) {
					if isChosen(l) {
						return q.destination
					}
					return to
				})))
			} else {
				require.Equal(t, 1, must(c.DropLetters(patiently(t), dead.destination, 1, isChosen)))
			}
			rest = slices.Delete(rest, i, i+1)
			require.Equal(t, rest, c.letterTexts(t, dead), "round %d", round)
		}
		assert.Equal(t, replayed, c.takeTexts(t, q))
		assert.Equal(t, rest, c.takeTexts(t, dead))
	})

	run("a replay starts although letters arrive faster than it chooses", func(t *testing.T, s letterSite, _ artemisAdmin, q, dead node) {
		c := s.service
		old := c.fillWithNumbers(t, dead, 3)
		arrived := 0
		n, err := c.Replay(patiently(t), dead.destination, func(l amqpjms.Letter) (to amqpjms.Destination) {
			c.sendTexts(t, dead, "new", "new")
			arrived += 2
			if textIn(l.View) == "new" {
				return to
			}
			return q.destination
		})
		require.ErrorContains(t, err, "replayed 3 of the 3 chosen letters")
		require.ErrorContains(t, err, "new letters keep arriving")
		assert.Equal(t, len(old), n)
		assert.Equal(t, old, c.takeTexts(t, q))
		assert.Equal(t, slices.Repeat([]string{"new"}, arrived), c.letterTexts(t, dead))
	})

	run("a plain sender's letter has an origin if the queue has its own address", func(t *testing.T, s letterSite, _ artemisAdmin, q, dead node) {
		c := s.service
		s.transmit(t, q.destination, &amqp.Message{Value: "plain"})
		c.takeOne(t, q, dead.destination, true)
		require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, nil)))
		assert.Equal(t, []string{"plain"}, c.takeTexts(t, q))
	})

	run("a plain sender's letter stays if the address has another name", func(t *testing.T, s letterSite, admin artemisAdmin, _, dead node) {
		c, address, q := s.service, s.node(t, "address"), s.node(t, "other")
		admin.createQueue(address.destination.Name+"::"+q.destination.Name, amqpjms.Queue)
		s.transmit(t, address.destination, &amqp.Message{Value: "plain"})
		c.takeOne(t, q, dead.destination, true)
		assert.Zero(t, c.requireCaution(t, dead, "name the queue in which it failed").Origin)
	})

	t.Run("a plain sender's letter stays if the consumer may not manage the broker", func(t *testing.T) {
		t.Parallel()
		s := startSecured(t, artemis())
		s.write(t, "roles", []byte("owner=admin")) // who may use the queues own.#, and ask the broker nothing
		c, q, dead := s.as(t, "admin"), node{destination: amqpjms.Queue.Named("own.in")}, node{destination: amqpjms.Queue.Named("own.dead")}
		url, o := s.byPassword("admin", "secret")
		conn, err := amqp.Dial(patiently(t), url, &o.Conn)
		require.NoError(t, err)
		defer conn.Close()
		plain := &client{broker: s.broker, session: must(conn.NewSession(patiently(t), nil))}
		plain.transmit(t, q.destination, &amqp.Message{Value: "plain"})
		c.takeOne(t, q, dead.destination, true)

		assert.Zero(t, c.requireCaution(t, dead, "name the queue in which it failed").Origin)
		require.Equal(t, 1, must(c.replayAllTo(patiently(t), dead, q)))
		assert.Equal(t, []string{"plain"}, c.takeTexts(t, q))
	})
}

// testVirtualTopic replays a message twice, so that the second letter is that of a copy.
func (s letterSite) testVirtualTopic(t *testing.T, sender, letter string) {
	c, topic := s.service, s.topic(t, "VirtualTopic."+s.name+"-"+sender+"-"+strings.ReplaceAll(letter, " ", "-"))
	q, other := s.queue(t, "Consumer.a."+topic.destination.Name), s.queue(t, "Consumer.b."+topic.destination.Name)
	c.mailbox(t, q.consumer()).stop()
	c.mailbox(t, other.consumer()).stop()
	s.send(t, sender, topic, orderCase())
	dead, o := s.queue(t, "ActiveMQ.DLQ"), &amqpjms.ConsumeOptions{Limit: 1, NoSafetyCopy: letter == "the broker's"}
	if letter == "DeadLetter" {
		dead = s.node(t, "virtual-dead")
		o.DeadLetter = dead.destination
	}
	want := topic.destination
	if sender == byOpenWire || s.name == jmsTransformer { // a conversion shows the queue from the start
		want = q.destination
	}
	for range 2 {
		require.NoError(t, c.Consume(patiently(t), q.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
			assert.Equal(t, want.String(), must(v.Destination()).String())
			return refuseAll(ctx, v)
		}))
		if o.NoSafetyCopy {
			c.requireCaution(t, dead, "it was sent to a topic")
			require.Equal(t, 1, must(c.replayAllTo(patiently(t), dead, q)))
		} else {
			require.Equal(t, 1, must(c.Replay(patiently(t), dead.destination, nil)))
		}
	}
	assert.Equal(t, want.String(), must(c.takeOne(t, q, amqpjms.Destination{}, false).Destination()).String())
	c.requireOnly(t, other, "order")
}

// The cases run one at a time, and leave ActiveMQ.DLQ empty.
func TestLettersOnClassic(t *testing.T) {
	t.Parallel()
	byDefault, byJMS := classicLetterSites(t)
	brokers := byDefault.queue(t, "ActiveMQ.DLQ")
	for _, s := range []letterSite{byDefault, byJMS} {
		for _, sender := range []string{byGo, byQpid, byOpenWire} {
			for _, reader := range []string{byGoDeadLetter, byGo, byQpid, byOpenWire} {
				t.Run(s.name+"/"+sender+" to "+reader, func(t *testing.T) { s.testReplayedMessagesOnClassic(t, sender, reader) })
			}
		}
	}

	// With the jms transformer, nothing shows that the broker has moved what an AMQP consumer has rejected.
	for _, row := range []struct {
		site   letterSite
		client string
	}{{byDefault, byGo}, {byDefault, byOpenWire}, {byJMS, byOpenWire}} {
		t.Run("a letter that fails in another queue has no origin/"+row.site.name+"/"+row.client, func(t *testing.T) {
			row.site.testLetterThatFailsElsewhere(t, row.client, row.client, row.site.node(t, "second"), brokers)
		})
	}

	for _, row := range []struct {
		site           letterSite
		sender, letter string
	}{
		{byDefault, byGo, "DeadLetter"}, {byDefault, byGo, "safety copy"}, {byDefault, byGo, "the broker's"},
		{byDefault, byOpenWire, "safety copy"}, {byJMS, byGo, "safety copy"},
	} {
		t.Run("a virtual topic's message keeps its destination/"+row.site.name+"/"+row.sender+"/"+row.letter, func(t *testing.T) {
			row.site.testVirtualTopic(t, row.sender, row.letter)
		})
	}

	t.Run("an expired OpenWire message needs the jms transformer", func(t *testing.T) {
		s, q := byDefault, byDefault.node(t, "expiring")
		s.become(t, byOpenWire)
		s.app.send(t, q.jms, message{Body: new(jms("order")), TimeToLive: 1})
		time.Sleep(2 * time.Millisecond)
		s.service.requireOnly(t, q) // Classic expires a message when it would deliver it
		s.service.requireCaution(t, brokers, "Classic does not say in which queue it failed")
		_, err := s.service.replayAllTo(patiently(t), brokers, q)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.Equal(t, 1, must(byJMS.service.replayAllTo(patiently(t), brokers, q)))
		assert.Equal(t, jms("order"), s.app.receive(t, q.jms).Body)
	})

	for _, call := range []string{"listing", "replay"} {
		t.Run("a canceled "+call+" keeps the order", func(t *testing.T) {
			s, c := byDefault, byDefault.service
			q, dead := s.node(t, call), s.node(t, call+"-dead")
			texts := c.fillWithNumbers(t, dead, 450) // the broker reads 200 at a time
			ctx, cancel := context.WithCancel(patiently(t))
			defer cancel()
			if call == "listing" {
				require.ErrorIs(t, c.DeadLetters(ctx, dead.destination, func(l amqpjms.Letter) error {
					if textIn(l.View) == "20" {
						cancel()
					}
					return nil
				}), context.Canceled)
			} else {
				in := c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
					cancel()
					return nil
				}).attached(t, 1)
				n, err := c.replayAllTo(ctx, dead, q)
				require.ErrorIs(t, err, context.Canceled)
				require.Less(t, n, len(texts))
				in.expect(t, texts[:n]...)
				texts = texts[n:]
			}
			assert.Equal(t, texts, c.takeTexts(t, dead), "what a consumer gets, which would include a marker")
		})
	}
}
