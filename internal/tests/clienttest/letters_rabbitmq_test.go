package clienttest

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

const rabbitDead = "/queues/dead"

// A letterQueue plays the queue "dead" on RabbitMQ.
type letterQueue struct {
	address     string
	facts       map[string]any // for its look-up
	mostReturns atomic.Int64   // of any letter, as far as they count toward a quorum queue's limit
}

func (g *rig) serveLetters(version, kind string, length int) *letterQueue {
	q := &letterQueue{address: rabbitDead, facts: map[string]any{"type": kind, "message_count": uint64(length), "consumer_count": uint32(1)}}
	g.serveRabbitMQ(q.facts)
	g.announce(namedRabbit, version)
	if kind != "quorum" {
		return q
	}
	g.broker.ReturnsBehind = true
	g.broker.Redeliver = func(message []byte, failed bool) []byte {
		if version == "4.3.0" && !failed {
			return message
		}
		var m amqpjms.RawMessage
		require.NoError(g.t, m.Parse(message))
		count := m.Header.DeliveryCount.Or(0) + 1
		q.mostReturns.Store(max(q.mostReturns.Load(), int64(count)))
		header := amqpjms.Header{DeliveryCount: amqpjms.Some(count)}
		return must(amqpjms.Change{Header: amqpjms.Some(header), Annotations: []amqpjms.Entry{{Name: "x-delivery-count", Value: int64(count)}}}.AppendTo(nil, &m))
	}
	return q
}

// fromOldProtocol returns a message as RabbitMQ converts it from AMQP 0-9-1.
func fromOldProtocol() *amqp.Message {
	return &amqp.Message{Data: [][]byte{{1}}}
}

func TestListingRewritesOnlyWhereReturnsCount(t *testing.T) {
	type row struct {
		version, kind string
		rewrites      bool
	}
	withRigs(t, map[string]row{
		"classic":    {"4.2.0", "classic", false},
		"quorum":     {"4.2.0", "quorum", true},
		"quorum 4.3": {"4.3.0", "quorum", false},
	}, func(t *testing.T, g *rig, row row) {
		q := g.serveLetters(row.version, row.kind, 3)
		g.dial()
		first := letterFrom("q", "queue", "a")
		first.Properties = &amqp.MessageProperties{UserID: []byte("ann")}
		g.store(rabbitDead, first)
		g.storeLetters(rabbitDead, "b", "c")
		for range 3 {
			require.Equal(t, "a b c", must(g.listTexts()))
			require.Equal(t, io.EOF, g.DeadLetters(t.Context(), deadQueue(), func(amqpjms.Letter) error { return io.EOF }))
		}
		require.Zero(t, q.mostReturns.Load())
		first = g.stored(rabbitDead)[0]
		if row.rewrites {
			require.Equal(t, []byte("ann"), first.Annotations["x-opt-amqpjms-user-id"])
			require.Nil(t, first.Properties, "the user-id was its only field")
		} else {
			require.Equal(t, []byte("ann"), first.Properties.UserID)
		}
		require.Equal(t, 3, must(g.replay(nil)), "a rewritten letter is still in the plan")
	})
}

func TestCutListingsStayBelowDeliveryLimit(t *testing.T) {
	withRigs(t, map[string]string{"4.2": "4.2.0", "4.3": "4.3.0"}, func(t *testing.T, g *rig, version string) {
		q := g.serveLetters(version, "quorum", 5)
		g.dial()
		g.storeLetters(rabbitDead, "a", "b", "c", "d", "e")
		for range 30 {
			visits := 0
			_, err := g.replay(func(amqpjms.Letter) (stays amqpjms.Destination) {
				if visits++; visits == 4 {
					time.Sleep(time.Millisecond)
					g.broker.Cut()
				}
				return stays
			})
			require.Error(t, err)
			time.Sleep(time.Minute)
		}
		require.LessOrEqual(t, q.mostReturns.Load(), int64(1))
		require.Len(t, g.stored(rabbitDead), 5)
	})
}

func TestListingStopsAtLetterThatMayHaveNestedHeaders(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serveLetters("4.2.0", "quorum", 1)
		g.dial()
		g.store(rabbitDead, fromOldProtocol())
		_, err := g.list()
		require.ErrorContains(t, err, "nested AMQP 0-9-1 headers")
		require.Len(t, g.stored(rabbitDead), 1)
		require.NotContains(t, g.stored(rabbitDead)[0].Annotations, "x-opt-amqpjms-walk")

		for range 3 { // a policy's limit could delete the letter at its second return
			_, err = g.list()
			require.Error(t, err)
			require.Len(t, g.stored(rabbitDead), 2)
		}
	})
}

func TestLetterWithNestedHeadersIsHeldWhereThatIsSafe(t *testing.T) {
	type row struct {
		version, kind string
		returns       uint32
		fails         bool
	}
	withRigs(t, map[string]row{
		"classic":             {"4.2.0", "classic", 0, false},
		"4.3":                 {"4.3.0", "quorum", 0, false},
		"4.3, after a cut":    {"4.3.0", "quorum", 1, false},
		"4.3, near the limit": {"4.3.0", "quorum", 19, true},
	}, func(t *testing.T, g *rig, row row) {
		g.serveLetters(row.version, row.kind, 1)
		g.dial()
		m := fromOldProtocol()
		m.Header = &amqp.MessageHeader{DeliveryCount: row.returns}
		g.store(rabbitDead, m)
		_, err := g.list()
		require.Equal(t, row.fails, err != nil, "%v", err)
		require.Len(t, g.stored(rabbitDead), 1)
		require.Empty(t, g.stored(rabbitDead)[0].Annotations)
	})
}

func TestListingOfQuorumQueueFailsBeforeItTakesLetters(t *testing.T) {
	withRigs(t, map[string]func(*rig, *letterQueue) string{
		"another consumer": func(_ *rig, q *letterQueue) string { q.facts["consumer_count"] = uint32(2); return "another consumer" },
		"full": func(_ *rig, q *letterQueue) string {
			q.facts["arguments"] = map[string]any{"x-max-length": int64(1)}
			return "the queue is full"
		},
		"may not send": func(g *rig, _ *letterQueue) string {
			g.broker.Answer = func(a amqptest.Attach) (answer amqptest.Answer) {
				if a.Address == rabbitDead && !a.Receiver {
					answer.Refuse = "amqp:unauthorized-access"
				}
				return answer
			}
			return "amqp:unauthorized-access"
		},
		"an alarm": func(g *rig, _ *letterQueue) string {
			g.broker.Manage = func(string, string, map[string]any) (string, any) { return "", nil }
			return "alarm"
		},
	}, func(t *testing.T, g *rig, prepare func(*rig, *letterQueue) string) {
		q := g.serveLetters("4.2.0", "quorum", 2)
		want := prepare(g, q)
		g.dial()
		g.storeLetters(rabbitDead, "a", "b")
		_, err := g.list()
		require.ErrorContains(t, err, want)
		require.Equal(t, "a b", g.storedTexts(rabbitDead))
		require.Zero(t, q.mostReturns.Load())
	})
}

func TestListingOnRabbitMQNoticesMissingLetters(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serveLetters("4.2.0", "classic", 3)
		g.dial()
		g.storeLetters(rabbitDead, "a", "b")
		_, err := g.list()
		require.ErrorContains(t, err, "found only 2 of its 3 letters")
	})
}

// With a frame for each letter, RabbitMQ can take minutes to requeue 10,000.
func TestListingReleasesLettersInOneFrame(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serveLetters("4.2.0", "classic", 3)
		g.dial()
		g.storeLetters(rabbitDead, "a", "b", "c")
		require.Len(t, must(g.list()), 3)
		require.Equal(t, 1, g.frames("disposition", string(amqptest.Released()[:3])))
		require.Equal(t, "a b c", g.storedTexts(rabbitDead))
	})
}

func TestListingDoesNotTrustTheZerosOfASlowQuorumQueue(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.serveLetters("4.2.0", "quorum", 0).facts["consumer_count"] = uint32(0)
		g.dial()
		g.storeLetters(rabbitDead, "a", "b")
		_, err := g.list()
		require.ErrorContains(t, err, "try again")
	})
}

func TestListingOnRabbitMQEndsInAFloodOfLetters(t *testing.T) {
	withRigs(t, map[string]map[string]any{"a plain queue": nil, "a priority queue": {"x-max-priority": 9}}, func(t *testing.T, g *rig, arguments map[string]any) {
		g.serveLetters("4.2.0", "classic", 1).facts["arguments"] = arguments
		g.dial()
		g.storeLetters(rabbitDead, "a")
		err := g.DeadLetters(g.within(time.Minute), deadQueue(), func(amqpjms.Letter) error {
			g.storeLetters(rabbitDead, "new")
			time.Sleep(time.Millisecond)
			return nil
		})
		if arguments == nil {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "keep arriving")
		}
	})
}
