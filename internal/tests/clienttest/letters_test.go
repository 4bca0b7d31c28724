package clienttest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func deadQueue() amqpjms.Destination { return amqpjms.Queue.Named("dead") }

// letterFrom returns a letter with a Client's notes.
func letterFrom(source, kind, text string) *amqp.Message {
	return &amqp.Message{Value: text, ApplicationProperties: map[string]any{
		"DeadLetterSource": source, "DeadLetterSourceKind": kind, "DeadLetterReason": "EOF", "DeadLetterTime": int64(1),
	}}
}

// withoutTime returns the properties of a letter, which must say when it failed, without that note.
func (g *rig) withoutTime(letter *amqp.Message) map[string]any {
	require.Contains(g.t, letter.ApplicationProperties, "DeadLetterTime")
	rest := maps.Clone(letter.ApplicationProperties)
	delete(rest, "DeadLetterTime")
	return rest
}

func (g *rig) store(address string, messages ...*amqp.Message) {
	for _, m := range messages {
		g.broker.Publish(address, must(m.MarshalBinary()))
	}
}

// storeLetters stores letters from the queue "q".
func (g *rig) storeLetters(address string, texts ...string) {
	for _, text := range texts {
		g.store(address, letterFrom("q", "queue", text))
	}
}

func (g *rig) list() (letters []amqpjms.Letter, err error) {
	err = g.DeadLetters(g.within(time.Minute), deadQueue(), func(l amqpjms.Letter) error {
		letters = append(letters, l)
		return nil
	})
	return letters, err
}

func (g *rig) listTexts() (string, error) {
	letters, err := g.list()
	var texts []string
	for _, l := range letters {
		texts = append(texts, textIn(l.View))
	}
	return strings.Join(texts, " "), err
}

func (g *rig) replay(choose func(amqpjms.Letter) amqpjms.Destination) (int, error) {
	return g.Replay(g.within(time.Minute), deadQueue(), choose)
}

func allTo(to amqpjms.Destination) func(amqpjms.Letter) amqpjms.Destination {
	return func(amqpjms.Letter) amqpjms.Destination { return to }
}

func TestLetterSaysWhereAndWhenItFailed(t *testing.T) {
	type row struct {
		from   amqpjms.Consumer
		send   func(*rig)
		origin amqpjms.Destination
	}
	sendTo := func(to amqpjms.Destination) func(*rig) {
		return func(g *rig) { must(g.Send(g.t.Context(), amqpjms.Producer{Destination: to}, amqpjms.NewText("a"))) }
	}
	addressed := func(to string, kind amqpjms.DestinationKind, queue string) func(*rig) {
		return func(g *rig) {
			g.store(queue, &amqp.Message{Value: "a", Properties: &amqp.MessageProperties{To: &to}, Annotations: amqp.Annotations{"x-opt-jms-dest": kind.Annotation()}})
		}
	}
	withRigs(t, map[string]row{
		"a queue":               {fromQueue("q"), sendTo(amqpjms.Queue.Named("q")), amqpjms.Queue.Named("q")},
		"a queue by its pair":   {fromQueue("a::q"), addressed("a", amqpjms.Queue, "a::q"), amqpjms.Queue.Named("a::q")},
		"a topic":               {from: newsSubscriber(), send: sendTo(newsSubscriber().Destination)},
		"a subscription's name": {from: fromQueue("a::q"), send: addressed("a", amqpjms.Topic, "a::q")},
		"another address":       {from: fromQueue("q"), send: addressed("a", amqpjms.Queue, "q")},
		"another Address": {
			from: amqpjms.Consumer{Destination: amqpjms.Destination{Kind: amqpjms.Queue, Name: "q", Address: "prod.q"}}, send: sendTo(amqpjms.Queue.Named("prod.q")),
		},
		"no address":        {from: fromQueue("q"), send: func(g *rig) { g.publish("q", "a") }},
		"a wrapped message": {from: fromQueue("q"), send: func(g *rig) { g.broker.Publish("q", []byte("\x00\x53\x70\xff")) }},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		done := g.consume(row.from, &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: deadQueue()}, failFor("a", amqpjms.Permanent(io.EOF)))
		time.Sleep(time.Second)
		failed := time.Now()
		row.send(g)
		require.NoError(t, <-done)
		l := must(g.list())[0]
		require.Equal(t, row.origin, l.Origin)
		require.Equal(t, row.from.Destination.Name, l.Source)
		require.NotEmpty(t, l.Reason)
		require.Equal(t, failed.UnixMilli(), l.Time.UnixMilli())
	})
}

func TestLetterReadsOthersNotes(t *testing.T) {
	type row struct {
		product, origin, source, reason string
		annotations                     amqp.Annotations
		properties                      map[string]any
		to                              string
	}
	withoutKind := map[string]any{"DeadLetterSource": "q", "DeadLetterReason": "EOF"}
	fromArtemis := func(address string, routing int8) amqp.Annotations {
		return amqp.Annotations{"x-opt-ORIG-ADDRESS": address, "x-opt-ORIG-QUEUE": "q", "x-opt-ORIG-ROUTING-TYPE": routing}
	}
	withRigs(t, map[string]row{
		"no kind":             {product: namedArtemis, properties: withoutKind, source: "q", reason: "EOF"},
		"no kind on RabbitMQ": {product: namedRabbit, properties: withoutKind, origin: "q", source: "q", reason: "EOF"},
		"a wildcard":          {product: namedArtemis, properties: letterFrom("q.#", "queue", "").ApplicationProperties, source: "q.#", reason: "EOF"},
		"the queue itself":    {product: namedArtemis, properties: letterFrom("dead", "queue", "").ApplicationProperties, source: "dead", reason: "EOF"},
		"anycast":             {product: namedArtemis, annotations: fromArtemis("a", 1), origin: "a::q", source: "a::q"},
		"multicast":           {product: namedArtemis, annotations: fromArtemis("a", 0), source: "a::q"},
		"RabbitMQ": {product: namedRabbit, annotations: amqp.Annotations{"x-last-death-queue": "q", "x-last-death-reason": "expired"},
			origin: "q", source: "q", reason: "expired"},
		"Broker-J":          {product: namedBrokerJ, to: "q", annotations: amqp.Annotations{"x-opt-jms-dest": int8(0)}, origin: "q", source: "q"},
		"Broker-J, no kind": {product: namedBrokerJ, to: "q", source: "q"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product = row.product
		address := "dead"
		if row.product == namedRabbit {
			address = g.serveLetters("4.2.0", "classic", 1).address
		}
		g.dial()
		g.store(address, &amqp.Message{Value: "a", Annotations: row.annotations, ApplicationProperties: row.properties, Properties: &amqp.MessageProperties{To: &row.to}})
		l := must(g.list())[0]
		require.Equal(t, []string{row.origin, row.source, row.reason}, []string{l.Origin.Name, l.Source, l.Reason})
	})
}

func TestBadLetterHidesNoOthers(t *testing.T) {
	type row struct {
		letter      []byte
		listed, err string
	}
	withRigs(t, map[string]row{
		"malformed": {letter: []byte("\x00\x53\x70\xff"), listed: "a ? b"},
		"too large": {must(letterFrom("q", "queue", strings.Repeat("x", 9000)).MarshalBinary()), "a b", "MaxMessageSize"},
	}, func(t *testing.T, g *rig, row row) {
		g.options.MaxMessageSize = 4000
		g.dial()
		g.storeLetters("dead", "a")
		g.broker.Publish("dead", row.letter)
		g.storeLetters("dead", "b")
		texts, err := g.listTexts()
		require.Equal(t, row.listed, texts)
		require.Equal(t, row.err != "", err != nil, "%v", err)

		n, err := g.replay(allTo(amqpjms.Queue.Named("q")))
		require.ErrorContains(t, err, row.err)
		require.Equal(t, 2, n)
		require.Equal(t, "a b", g.storedTexts("q"))
		require.Equal(t, [][]byte{row.letter}, g.broker.Messages("dead"))
	})
}

func TestListingFailsIfItIsCutShort(t *testing.T) {
	type row struct {
		interrupt func(*rig, context.CancelFunc) error
		want      error // nil for any
	}
	withRigs(t, map[string]row{
		"visit fails":  {func(*rig, context.CancelFunc) error { return io.EOF }, io.EOF},
		"canceled":     {func(_ *rig, cancel context.CancelFunc) error { cancel(); return nil }, context.Canceled},
		"cut":          {interrupt: func(g *rig, _ context.CancelFunc) error { g.broker.Cut(); return nil }},
		"detached":     {interrupt: func(g *rig, _ context.CancelFunc) error { g.broker.Detach("dead"); return nil }},
		"no answer":    {interrupt: func(g *rig, _ context.CancelFunc) error { g.down.Store(true); return nil }},
		"Client.Close": {interrupt: func(g *rig, _ context.CancelFunc) error { go g.Close(g.t.Context()); return nil }},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.IgnoresDrain = g.down.Load
		g.dial()
		g.storeLetters("dead", "a", "b")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		visits := 0
		err := g.DeadLetters(ctx, deadQueue(), func(amqpjms.Letter) error { visits++; return row.interrupt(g, cancel) })
		require.Error(t, err)
		require.Equal(t, ctx.Err() != nil, errors.Is(err, context.Canceled), "%v", err)
		if row.want != nil {
			require.ErrorIs(t, err, row.want)
			require.Equal(t, 1, visits)
		}
		require.Equal(t, "a b", g.storedTexts("dead"))
	})
}

func TestListingEndsWhileLettersKeepComing(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serveLetters("4.2.0", "classic", 1)
		g.dial()
		g.storeLetters(rabbitDead, "a")
		ctx, cancel := context.WithCancel(t.Context())
		sending := inBackground(func() error {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				m := letterFrom("q", "queue", "new")
				m.ApplicationProperties["DeadLetterTime"] = time.Now().UnixMilli()
				g.store(rabbitDead, m)
			}
			return nil
		})
		_, err := g.list()
		cancel()
		<-sending
		require.NoError(t, err)
	})
}

func TestDeadLettersRefusesWhatItCannotRead(t *testing.T) {
	withRigs(t, map[string]func(*rig){
		"RabbitMQ 3":     func(g *rig) { g.announce(namedRabbit, "3.13.7") },
		"a stream":       func(g *rig) { g.serveLetters("4.2.0", "stream", 1) },
		"unknown broker": func(g *rig) { g.broker.Product = "" },
	}, func(t *testing.T, g *rig, serve func(*rig)) {
		serve(g)
		g.dial()
		_, err := g.list()
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, "Consume")
	})
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for _, d := range []amqpjms.Destination{{}, amqpjms.Topic.Named("dead"), amqpjms.Queue.Named("dead.#")} {
			_, err := g.Replay(t.Context(), d, nil)
			require.ErrorContains(t, err, "want the name of one queue")
		}
		require.ErrorContains(t, g.DeadLetters(t.Context(), deadQueue(), nil), "want a function")
	})
}

// The test broker gives Classic's exclusive consumer a queue of its own, so a marker comes back only if it is sent there.
func TestListingOnClassicNeedsItsMarker(t *testing.T) {
	const sent, received = "queue://dead", "queue://dead?consumer.exclusive=true"
	withRigs(t, map[string]string{"returns": "", "stays away": "exceed the broker's memory", "refused": "must take a marker"}, func(t *testing.T, g *rig, want string) {
		g.broker.Product = namedClassic
		g.broker.Outcome = func(address string, message []byte) []byte {
			switch {
			case address == sent && want == "":
				go g.broker.Publish(received, bytes.Clone(message))
			case address == sent && want == "must take a marker":
				return amqptest.Rejected()
			}
			return amqptest.Accepted()
		}
		g.dial()
		subject := "amqpjms.end-of-listing"
		g.store(received, &amqp.Message{Value: "an earlier marker", Properties: &amqp.MessageProperties{Subject: &subject}})
		g.storeLetters(received, "a", "b")
		texts, err := g.listTexts()
		require.Equal(t, "a b", texts)
		require.Equal(t, "a b", g.storedTexts(received))
		n, replayErr := g.replay(nil)
		require.Equal(t, 2, n, "a replay makes room")
		if want == "" {
			require.NoError(t, errors.Join(err, replayErr))
			return
		}
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, replayErr, want)
	})
}

func TestReplayStartsAfresh(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := letterFrom("q", "queue", "a")
		m.ApplicationProperties["retries"], m.ApplicationProperties["own"] = int64(4), "kept"
		m.Header = &amqp.MessageHeader{DeliveryCount: 9, TTL: time.Hour}
		m.Annotations = amqp.Annotations{"x-opt-amqpjms-walk": "1"}
		g.store("dead", m)
		require.Equal(t, 1, must(g.replay(nil)))
		replayed := g.stored("q")[0]
		require.Equal(t, map[string]any{"own": "kept", "retries": int64(4)}, replayed.ApplicationProperties)
		require.NotContains(t, replayed.Annotations, "x-opt-amqpjms-walk")
		require.Zero(t, replayed.Header.DeliveryCount)
		require.Zero(t, replayed.Header.TTL)
	})
}

func TestReplayLeavesLettersWithoutSafeOrigin(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		done := letterFrom("q", "queue", "done")
		done.ApplicationProperties["DeadLetterReason"] = "copied at the last delivery that a default quorum queue allows, which may have succeeded"
		g.store("dead", done, letterFrom("news", "topic", "news"))
		g.storeLetters("dead", "a", "a")
		n, err := g.replay(nil)
		require.Equal(t, 2, n)
		require.ErrorContains(t, err, "may have succeeded")
		require.Equal(t, "done news", g.storedTexts("dead"))
		require.Equal(t, 1, must(g.replay(func(l amqpjms.Letter) amqpjms.Destination { return l.Origin })))
		require.Equal(t, "a a done", g.storedTexts("q"))
	})
}

func TestReplayRefusesTargetBeforeAnythingMoves(t *testing.T) {
	type row struct {
		to   amqpjms.Destination
		want string
	}
	withRigs(t, map[string]row{
		"a topic":           {amqpjms.Topic.Named("other"), "every subscriber"},
		"itself":            {amqpjms.Queue.Named("dead::dead"), "the dead-letter queue itself"},
		"a topic's name":    {amqpjms.Queue.Named("news"), "its topic's name"},
		"another address":   {amqpjms.Queue.Named("app.dead"), `name it "app::app.dead"`},
		"a wrong address":   {amqpjms.Queue.Named("ap::app.dead"), `name it "app::app.dead"`},
		"another wildcard":  {amqpjms.Queue.Named("ordrs.eu::all"), `matches "orders.#"`},
		"a subscription":    {amqpjms.Queue.Named("sales::billing"), "multicast"},
		"a diverted letter": {amqpjms.Queue.Named("diverted"), "ADDRESS::QUEUE"},
	}, func(t *testing.T, g *rig, row row) {
		known := misplacedQueue()
		known["queue.all"] = `["orders.#"]`
		known["queue.billing"], known["queue.billing routing"] = `["sales"]`, `["MULTICAST"]`
		g.manage(known)
		g.dial()
		last := letterFrom("news", "topic", "b")
		if row.to.Name == "diverted" {
			last = letterFrom("diverted", "", "b")
			last.ApplicationProperties["DeadLetterOriginalDestination"] = "orders"
		}
		g.store("dead", letterFrom("q", "queue", "a"), last)
		n, err := g.replay(func(l amqpjms.Letter) amqpjms.Destination {
			if textIn(l.View) == "b" {
				return row.to
			}
			return l.Origin
		})
		require.ErrorContains(t, err, row.want)
		require.Zero(t, n)
		require.Equal(t, "a b", g.storedTexts("dead"))
	})
}

func TestReplayToFullNameGoesOnUnlessArtemisWouldDropIt(t *testing.T) {
	withRigs(t, map[string]func(*rig){
		"anycast":       func(g *rig) { g.manage(resources{"queue.q": `["a"]`, "queue.q routing": `["ANYCAST"]`}) },
		"a wildcard":    func(g *rig) { g.manage(resources{"queue.q": `["#"]`, "queue.q routing": `["ANYCAST"]`}) },
		"unknown queue": func(g *rig) { g.manage(resources{}) },
		"no permission": func(g *rig) { g.answer(amqptest.Management, amqptest.Answer{Refuse: "amqp:unauthorized-access"}) },
		"no answer":     func(g *rig) { g.broker.Managed = true },
	}, func(t *testing.T, g *rig, serve func(*rig)) {
		serve(g)
		g.dial()
		g.store("dead", letterFrom("a::q", "queue", "a"), letterFrom("b::r", "queue", "b"), letterFrom("c::s", "queue", "c"))
		require.Equal(t, 3, must(g.replay(nil)))
	})
}

func TestRefusedLetterStaysAndOthersMove(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("gone", amqptest.Answer{Refuse: "amqp:not-found"})
		g.dial()
		g.store("dead", letterFrom("q", "queue", "a"), letterFrom("gone", "queue", "b"), letterFrom("q", "queue", "c"))
		n, err := g.replay(nil)
		require.Equal(t, 2, n)
		require.ErrorContains(t, err, "replayed 2 of the 3 chosen letters")
		require.ErrorContains(t, err, "amqp:not-found")
		require.Equal(t, "a c", g.storedTexts("q"))
		require.Equal(t, "b", g.storedTexts("dead"))
	})
}

func TestReplayEndsIfServiceRefusesAgain(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: deadQueue()}, failFor("a", amqpjms.ErrPermanent))
		for range 40 {
			require.NoError(t, g.sendText("q", "a"))
		}
		for range 2 {
			require.Len(t, g.stored("dead"), 40)
			require.Equal(t, 40, must(g.replay(nil)))
		}
	})
}

func TestTwoReplaysMoveEachLetterOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		var texts []string
		for i := range 40 {
			texts = append(texts, strconv.Itoa(i))
		}
		g.storeLetters("dead", texts...)
		other := make(chan int)
		go func() { n, _ := g.replay(nil); other <- n }()
		n, _ := g.replay(nil)
		require.Equal(t, 40, n+<-other)
		require.ElementsMatch(t, texts, strings.Fields(g.storedTexts("q")))
	})
}

func TestReplayDoesNotWearOutLettersOnArtemis(t *testing.T) {
	withRigs(t, map[string]uint32{"some cuts": 7, "too many cuts": 8}, func(t *testing.T, g *rig, cuts uint32) {
		g.dial()
		worn := letterFrom("news", "topic", "worn")
		worn.Header = &amqp.MessageHeader{DeliveryCount: cuts}
		g.store("dead", worn, letterFrom("q", "queue", "a"))
		require.Equal(t, "worn a", must(g.listTexts()))
		_, err := g.replay(func(l amqpjms.Letter) amqpjms.Destination { return l.Origin })
		if cuts == 7 {
			require.NoError(t, err)
			return
		}
		require.ErrorContains(t, err, "near the broker's delivery limit")
		require.Equal(t, 2, must(g.replay(allTo(amqpjms.Queue.Named("other")))))
	})
}

func TestReplayMovesTheChosenOneOfTwoLikeLetters(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for _, tenant := range []string{"ann", "bob"} {
			m := letterFrom("q", "queue", "pay 10")
			m.Annotations = amqp.Annotations{"x-tenant": tenant}
			g.store("dead", m)
		}
		require.Equal(t, 1, must(g.replay(func(l amqpjms.Letter) (to amqpjms.Destination) {
			if l.Annotation("x-tenant").String() == "bob" {
				to = l.Origin
			}
			return to
		})))
		require.Equal(t, "bob", g.stored("q")[0].Annotations["x-tenant"])
	})
}

func TestReplayRefusesOtherSpellingsOfABadTarget(t *testing.T) {
	type row struct{ product, address, to string }
	withRigs(t, map[string]row{
		"a list with a topic":   {namedClassic, "queue://dead", "q,topic://news"},
		"a list with the queue": {namedClassic, "queue://dead", "dead,q"},
		"a wildcard":            {namedArtemis, "dead", "orders.#"},
		"the queue's full name": {namedArtemis, "dead", "DLA::dead"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product = row.product
		dead := row.address
		if row.product == namedClassic { // the test broker does not read a consumer's options
			dead += "?consumer.exclusive=true"
		}
		g.dial()
		g.storeLetters(dead, "a")
		moved, err := g.replay(allTo(amqpjms.Queue.Named(row.to)))
		require.ErrorContains(t, err, "replay to")
		require.Zero(t, moved)
	})
}

func TestListingOnClassicGoesOnAfterAMarkerThatOvertakes(t *testing.T) {
	const received = "queue://dead?consumer.exclusive=true"
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = namedClassic
		g.broker.Outcome = func(_ string, message []byte) []byte {
			var m amqpjms.RawMessage
			require.NoError(t, m.Parse(message))
			marker := bytes.Clone(message)
			if m.Header.Mode == amqpjms.Persistent {
				go g.broker.Publish(received, marker)
			} else {
				time.AfterFunc(time.Millisecond, func() {
					g.storeLetters(received, numbered("", 100)...)
					g.broker.Publish(received, marker)
				})
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.storeLetters(received, "a", "b")
		require.Len(t, must(g.list()), 102)
		require.Zero(t, g.frames("disposition", string(amqptest.Released()[:3])), "Classic stalls on many releases")
		require.Len(t, g.stored(received), 102)
	})
}

func TestReplayToFullNameWithPrefix(t *testing.T) {
	withRigs(t, map[string]string{"without the prefix": "a::q", "with the prefix": "jms.queue.a::q"}, func(t *testing.T, g *rig, name string) {
		g.options.Peer = amqpjms.Artemis()
		g.options.Peer.QueuePrefix = "jms.queue."
		g.manage(resources{"queue.q": `["jms.queue.a"]`, "queue.q routing": `["ANYCAST"]`})
		g.dial()
		g.storeLetters("jms.queue.dead", "x")
		_, err := g.replay(allTo(amqpjms.Queue.Named(name)))
		require.NoError(t, err)
		require.Equal(t, "x", g.storedTexts("jms.queue.a::q"))
	})
}

func TestReplayAsksAgainAfterOneSilence(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.manage(misplacedQueue())
		answer := g.broker.Outcome
		var silent atomic.Bool
		g.broker.Outcome = func(address string, m []byte) []byte {
			if silent.Load() {
				return amqptest.Accepted()
			}
			return answer(address, m)
		}
		g.dial()
		silent.Store(true)
		g.storeLetters("dead", "a")
		require.Equal(t, 1, must(g.replay(nil)))
		silent.Store(false)
		time.Sleep(10 * time.Second)
		g.storeLetters("dead", "b")
		n, err := g.replay(allTo(amqpjms.Queue.Named("app.dead")))
		require.Zero(t, n)
		require.ErrorContains(t, err, "app::app.dead")
	})
}

func TestReplayWaitsOnlyBrieflyForManagementThatWasSilent(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Managed = true
		g.dial()
		g.storeLetters("dead", "a")
		require.Equal(t, 1, must(g.replay(nil)))
		g.storeLetters("dead", "b")
		require.Equal(t, 1, must(g.Replay(g.within(5*time.Second), deadQueue(), nil)))
	})
}
