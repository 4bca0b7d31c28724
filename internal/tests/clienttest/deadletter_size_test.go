package clienttest

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/require"
)

// These names are long, so that each note takes far more room than a letter's other new fields.
var (
	longSource = strings.Repeat("q", 200)
	longReason = strings.Repeat("r", 300)
)

func failWithLongReason(amqpjms.View) error { return amqpjms.Permanent(errors.New(longReason)) }

// limitJournal has the broker reject a message over the limit as Artemis does, which announces no limit.
func (g *rig) limitJournal(limit *atomic.Int64) {
	g.broker.Outcome = func(address string, message []byte) []byte {
		if address == amqptest.Coordinator || int64(len(message)) <= limit.Load() {
			return amqptest.Accepted()
		}
		const description = "AMQ149005: Message of 502112 bytes is bigger than the max record size of 501760 bytes."
		return protocol.State{Outcome: protocol.Rejected, Condition: "failed", Description: description}.Encode()
	}
}

func TestDeadLetterDropsNotesToFit(t *testing.T) {
	for broker, setUp := range map[string]func(*rig) (limit int){
		"an announced limit": func(g *rig) int {
			g.answer("dead", amqptest.Answer{MaxMessage: 2000})
			return 2000
		},
		"Artemis's journal": func(g *rig) int {
			var record atomic.Int64
			record.Store(2000)
			g.limitJournal(&record)
			return 2000
		},
		"Classic's hidden limit": func(g *rig) int {
			g.broker.Product = "ActiveMQ"
			return 10 << 20
		},
	} {
		for name, r := range map[string]struct {
			room int
			want map[string]any
		}{
			"the reason": {650, map[string]any{"DeadLetterReason": longReason, "DeadLetterSource": longSource, "DeadLetterSourceKind": "queue"}},
			"the source": {400, map[string]any{"DeadLetterSource": longSource, "DeadLetterSourceKind": "queue"}},
			"no note":    {250, nil},
		} {
			t.Run(broker+", room for "+name, func(t *testing.T) {
				withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
					limit := setUp(g)
					g.dial()
					from, dead := fromQueue(longSource), amqpjms.Queue.Named("dead")
					source, target := must(g.Peer().Address(from.Destination)), must(g.Peer().Address(dead))
					m := amqp.NewMessage(make([]byte, limit-r.room))
					m.Properties = &amqp.MessageProperties{To: &source} // without which a letter on Artemis has no kind
					g.store(source, m)
					require.NoError(t, <-consume(g, from, amqpjms.ConsumeOptions{DeadLetter: dead, Limit: 1}, failWithLongReason))

					letters := g.stored(target)
					require.Equal(t, 1, len(letters))
					require.Equal(t, limit-r.room, len(letters[0].GetData()))
					require.Equal(t, len(r.want), len(letters[0].ApplicationProperties))
					require.Subset(t, letters[0].ApplicationProperties, r.want)
					require.Zero(t, len(g.stored(source)))
					require.Contains(t, g.logs.String(), longReason)
					require.NotContains(t, g.logs.String(), "cannot move")
				})
			})
		}
	}
}

// limitProperties has the broker act as RabbitMQ 4.3.8, which closes the link at a section of over 128 KiB. The letters that
// follow on that link get no answer either (amqp10_binary_parser.erl and rabbit_amqp_session.erl).
func (g *rig) limitProperties() {
	g.serveRabbitMQ(map[string]any{"type": "classic"})
	var closing atomic.Bool
	g.broker.Outcome = func(address string, message []byte) []byte {
		var m amqpjms.RawMessage
		require.NoError(g.t, m.Parse(message))
		if len(m.ApplicationProperties) > 128<<10 && !closing.Swap(true) {
			time.AfterFunc(time.Second, func() {
				closing.Store(false)
				const description = "failed to parse message: {message_section_too_large,131072,{position,83}}"
				g.broker.DetachWith(address, protocol.Explained("amqp:decode-error", description))
			})
		}
		if closing.Load() {
			return amqptest.NoAnswer()
		}
		return amqptest.Accepted()
	}
}

func TestDeadLetterDropsNotesToFitRabbitMQsProperties(t *testing.T) {
	type row struct {
		size       int
		deadLetter amqpjms.Destination
		address    string
		notes      int
	}
	withRigs(t, map[string]row{
		"room for all notes":  {130_000, deadQueue(), rabbitDead, 4},
		"room for the source": {131_000, deadQueue(), rabbitDead, 2},
		"room for no note":    {131_050, deadQueue(), rabbitDead, 0},
		"a safety copy":       {131_000, amqpjms.Destination{}, rabbitSafety, 2},
	}, func(t *testing.T, g *rig, row row) {
		g.limitProperties()
		g.dial()
		padded := func(text string, size int) *amqp.Message {
			return &amqp.Message{Value: text, ApplicationProperties: map[string]any{"p": strings.Repeat("x", size)}}
		}
		g.store("/queues/q", padded("large", row.size), padded("small", 130_000))
		o := &amqpjms.ConsumeOptions{DeadLetter: row.deadLetter, Limit: 2, Handlers: 2, Held: 2}
		require.NoError(t, <-g.consume(fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "small" { // so that its letter follows on the same link
				time.Sleep(time.Second / 2)
			}
			return failWithLongReason(v)
		}))
		properties := map[any]int{}
		for _, letter := range g.stored(row.address) {
			properties[letter.Value] += len(letter.ApplicationProperties)
		}
		require.Equal(t, map[any]int{"large": 1 + row.notes, "small": 1 + 4}, properties)
	})
}

func TestShortDeadLetterHasNoNotesOfAnEarlierOne(t *testing.T) {
	for name, original := range map[string][]byte{
		"a replayed letter": must((&amqp.Message{Value: "x", ApplicationProperties: map[string]any{"DeadLetterReason": "old", "DeadLetterSource": "old"}}).MarshalBinary()),
		"malformed bytes":   {0xFF},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, g *rig) {
				g.answer("dead", amqptest.Answer{MaxMessage: 200})
				g.dial()
				g.broker.Publish(longSource, original)
				require.NoError(t, <-g.consume(fromQueue(longSource), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 1}, givingUp))
				require.Empty(t, g.stored("dead")[0].ApplicationProperties)
			})
		})
	}
}

func TestDeadLetterHasItsNotesOnceTheLimitIsRaised(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		var limit atomic.Int64
		g.limitJournal(&limit)
		g.dial()
		g.publish("q", "x")
		done := consume(g, fromQueue("q"), amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 1}, func(amqpjms.View) error { return amqpjms.Permanent(io.EOF) })
		time.Sleep(time.Minute)
		require.Contains(t, g.logs.String(), "AMQ149005")
		limit.Store(1000)
		require.NoError(t, <-done)
		require.Equal(t, map[string]any{"DeadLetterReason": "EOF", "DeadLetterSource": "q"}, g.withoutTime(g.stored("dead")[0]))
	})
}

// A message over 10 MiB has arrived, so this Classic has a higher limit.
func TestLargeDeadLetterKeepsItsNotesOnClassic(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		g.broker.Publish("queue://q", must(amqp.NewMessage(make([]byte, 11<<20)).MarshalBinary()))
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead"), Limit: 1}, givingUp))
		require.Contains(t, g.stored("queue://dead")[0].ApplicationProperties, "DeadLetterReason")
	})
}

func TestConsumerKeepsItsOwnDeadLetterWithoutNotes(t *testing.T) {
	withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
		g.answer(longSource+".dead", amqptest.Answer{MaxMessage: 350})
		g.dial()
		letters, status := g.failTwice(consume, amqpjms.Queue.Named(longSource+".#"), longSource+".dead", func(m *amqp.Message) {
			require.Empty(t, m.ApplicationProperties)
		})
		require.Equal(t, 1, letters)
		require.ErrorContains(t, status, "it is the consumer's own dead letter")
	})
}
