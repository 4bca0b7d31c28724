package clienttest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A quorumQueue is a scriptedPeer that plays a queue of RabbitMQ 4.3, with one consumer.
type quorumQueue struct {
	*scriptedPeer
	logs  journal
	cured atomic.Bool // every handler succeeds
}

func withQuorumQueue(t *testing.T, test func(*testing.T, *quorumQueue)) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		q := &quorumQueue{scriptedPeer: p}
		p.product, p.version, p.options.Logger = "RabbitMQ", "4.3.0", slog.New(slog.NewTextHandler(&q.logs, nil))
		test(t, q)
	})
}

func withQuorumQueues[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, *quorumQueue, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { withQuorumQueue(t, func(t *testing.T, q *quorumQueue) { test(t, q, row) }) })
	}
}

// start consumes with one handler, which does what the text of a message says.
func (q *quorumQueue) start() {
	q.dial()
	o := &amqpjms.ConsumeOptions{Held: 8, DeadLetter: amqpjms.Queue.Named("dead")} // the peer never accepts a copy
	inBackground(func() error {
		return q.Consume(q.ctx, fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error {
			switch text := textIn(v); {
			case q.cured.Load():
			case text == "fail":
				return io.EOF
			case text == "fail slowly":
				time.Sleep(20 * time.Second)
				return io.EOF
			case text == "panic":
				panic(text)
			case text == "give up":
				return amqpjms.Permanent(io.EOF)
			case text == "take a minute":
				time.Sleep(time.Minute)
			}
			return nil
		})
	})
}

func (q *quorumQueue) deliver(id uint32, text string) { q.say(0, hexTransfer(id)+hexText(text)) }

func (q *quorumQueue) warnings() int { return strings.Count(q.logs.String(), "consumer timeout") }

// hexRecalls returns the disposition with which RabbitMQ takes messages back: released, and not settled.
func hexRecalls(first, last uint32) string {
	return hexList(codeDisposition, hexFalse, hexUint(first), hexUint(last), hexFalse, hexList(codeReleased))
}

func TestConsumerTimeoutOfFailingMessage(t *testing.T) {
	withQuorumQueues(t, map[string][]string{
		"an error":                        {"fail"},
		"a slow error":                    {"fail slowly"},
		"a panic":                         {"panic"},
		"a failed dead letter":            {"give up"},
		"two messages":                    {"fail", "fail"},
		"a retry that waits for its turn": {"fail", "take a minute"},
	}, func(t *testing.T, q *quorumQueue, texts []string) {
		q.start()
		for id, text := range texts {
			q.deliver(uint32(id), text)
		}
		time.Sleep(45 * time.Second)
		require.NotContains(t, fmt.Sprint(q.Status().Err), "consumer timeout")
		require.Zero(t, q.warnings())

		q.say(0, hexRecalls(0, uint32(len(texts)-1)))
		for range 120 {
			require.ErrorContains(t, q.Status().Err, "consumer timeout")
			time.Sleep(time.Second)
		}
		require.Equal(t, 1, q.warnings())
		require.Regexp(t, `WARN.*consumer timeout.*lift that timeout.*ConsumeOptions\.Attempts.*good messages.*from=`, q.logs.String())
		require.Len(t, q.heard(codeDisposition), int(q.Status().Consumers[0].Handled), "the Client only tells")
	})
}

func TestConsumerTimeoutEndsWithTheOutcome(t *testing.T) {
	withQuorumQueues(t, map[string][]uint32{
		"first ids":                 {0, 1, 2},
		"ids that wrap":             {math.MaxUint32 - 1, math.MaxUint32, 0, 1},
		"half a round of ids on":    {0, 1<<31 + 1},
		"the same id a round later": {7, 1<<31 + 8, 7},
	}, func(t *testing.T, q *quorumQueue, ids []uint32) {
		q.start()
		for i, id := range ids {
			q.cured.Store(false)
			q.deliver(id, "fail")
			require.NoError(t, q.Status().Err, "before the timeout of %d", id)
			q.say(0, hexRecalls(id, id))
			require.ErrorContains(t, q.Status().Consumers[0].Err, "consumer timeout", id)
			q.cured.Store(true)
			time.Sleep(time.Second)
			require.NoError(t, q.Status().Err, "after the outcome of %d", id)
			require.Len(t, q.heard(codeDisposition), i+1)
			require.Equal(t, 1, q.warnings())
		}
	})
}

func TestConsumerTimeoutOfSlowFirstAttempt(t *testing.T) {
	withQuorumQueues(t, map[string]uint32{"first id": 0, "last id": math.MaxUint32}, func(t *testing.T, q *quorumQueue, id uint32) {
		q.start()
		q.deliver(id, "take a minute")
		q.say(0, hexRecalls(id, id))
		for range 2 {
			time.Sleep(45 * time.Second)
			require.NoError(t, q.Status().Err)
		}
		require.Equal(t, 1, q.warnings())
	})
}

func TestConsumerTimeoutWarnsOnceOverAllLinks(t *testing.T) {
	withQuorumQueue(t, func(t *testing.T, q *quorumQueue) {
		q.start()
		for link := range 2 {
			require.NoError(t, q.Status().Err)
			q.say(link, hexTransfer(0)+hexText("fail"), hexRecalls(0, 0))
			time.Sleep(time.Second)
			require.ErrorContains(t, q.Status().Err, "consumer timeout")
			require.Equal(t, 1, q.warnings())
			q.began.Store(codeDetach)
			q.say(link, hexList(codeDetach, hexUint(0), hexTrue, hexError()))
			time.Sleep(time.Minute)
		}
	})
}

func TestConsumerTimeoutOfBatch(t *testing.T) {
	withQuorumQueue(t, func(t *testing.T, q *quorumQueue) {
		q.dial()
		settled := make(chan error, 2)
		o := &amqpjms.ConsumeOptions{Batch: 2, Held: 8, Settled: func(amqpjms.View, error) { settled <- q.Status().Err }}
		inBackground(func() error {
			return q.ConsumeBatches(q.ctx, fromQueue("q"), o, func(context.Context, []amqpjms.View) error {
				if q.cured.Load() {
					return nil
				}
				return io.EOF
			})
		})
		q.deliver(0, "older")
		q.deliver(1, "newer")
		q.say(0, hexRecalls(0, 0))
		require.ErrorContains(t, q.Status().Err, "consumer timeout")
		q.cured.Store(true)
		require.NoError(t, <-settled, "Status.Err during the call of Settled")
		require.Equal(t, 1, q.warnings())
	})
}

// The message with the delivery-id 0 keeps failing.
func TestWhichDispositionsAreConsumerTimeouts(t *testing.T) {
	const earlier = math.MaxUint32
	type row struct {
		product      string
		dispositions []string
		want         bool
	}
	withQuorumQueues(t, map[string]row{
		"a range that wraps": {"RabbitMQ", []string{hexRecalls(earlier, 0)}, true},
		"two out of order":   {"RabbitMQ", []string{hexRecalls(0, 0), hexRecalls(earlier, earlier)}, true},
		"an earlier message": {"RabbitMQ", []string{hexRecalls(earlier, earlier)}, false},
		"settled":            {"RabbitMQ", []string{hexSettles(hexFalse, 0, 0, hexList(codeReleased))}, false},
		"without a state":    {"RabbitMQ", []string{hexList(codeDisposition, hexFalse, hexUint(0))}, false},
		"another product":    {"apache-activemq-artemis", []string{hexRecalls(0, 0)}, false},
	}, func(t *testing.T, q *quorumQueue, row row) {
		q.product = row.product
		q.start()
		q.deliver(earlier, "succeed")
		q.deliver(0, "fail")
		q.say(0, row.dispositions...)
		time.Sleep(time.Minute)
		require.Equal(t, row.want, strings.Contains(fmt.Sprint(q.Status().Err), "consumer timeout"), "Status.Err")
		require.Equal(t, row.want, q.warnings() > 0, "a warning")
	})
}

func TestConsumerTimeoutIsLifted(t *testing.T) {
	const name = "rabbitmq:consumer-timeout"
	const lifted, aMinute = name + "\x70\xff\xff\xff\xff", name + "\x70\x00\x00\xea\x60" // as uints
	type row struct {
		product, version string
		properties       map[string]any // that ConsumeOptions.Link sets
		want             string
	}
	withRigs(t, map[string]row{
		"by default":              {namedRabbit, "4.3.0", nil, lifted},
		"beside other properties": {namedRabbit, "4.3.0", map[string]any{"rabbitmq:priority": int32(1)}, lifted},
		"the user's timeout":      {namedRabbit, "4.3.0", map[string]any{name: uint32(60_000)}, aMinute},
		"the queue's timeout":     {namedRabbit, "4.3.0", map[string]any{name: nil}, ""},
		"before 4.3":              {namedRabbit, "4.2.5", nil, ""},
		"another product":         {namedArtemis, "4.3.0", nil, ""},
	}, func(t *testing.T, g *rig, row row) {
		g.announce(row.product, row.version)
		g.dial()
		before := maps.Clone(row.properties)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.Properties = row.properties }}, nil)
		require.Equal(t, 1, g.frames("attach", row.want))
		require.Equal(t, row.want != "", g.frames("attach", name) > 0)
		for own := range row.properties {
			require.True(t, own == name || g.frames("attach", own) == 1, own)
		}
		require.Equal(t, before, row.properties)
	})
}
