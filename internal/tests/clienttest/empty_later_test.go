package clienttest

import (
	"bytes"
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
	"github.com/stretchr/testify/require"
)

func callsThatLoseALink() map[string]amqpjms.ConsumeOptions {
	return map[string]amqpjms.ConsumeOptions{"until empty": {UntilEmpty: true}, "limit": {Limit: 1}, "service": {}}
}

// loseLink has a call lose its link with the message "a", and reach its deadline 10 s later. The broker
// notices the loss after a time.
func (g *rig) loseLink(o amqpjms.ConsumeOptions, noticed time.Duration) {
	cutOnce := g.cutsUnnoticed(noticed)
	g.dial()
	g.publish("q", "a")
	if err := g.Consume(g.within(10*time.Second), fromQueue("q"), &o, cutOnce); err != nil {
		require.ErrorIs(g.t, err, context.DeadlineExceeded)
	}
}

func TestUntilEmptyWaitsForTheLinkOfAnEarlierCall(t *testing.T) {
	withRigs(t, callsThatLoseALink(), func(t *testing.T, g *rig, o amqpjms.ConsumeOptions) {
		start := time.Now()
		g.loseLink(o, 40*time.Second)
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a", g.handled.String())
		require.WithinDuration(t, start.Add(40*time.Second), time.Now(), time.Second)
	})
}

func TestUntilEmptyDoesNotWaitForMessagesThatAnEarlierCallGotBack(t *testing.T) {
	withRigs(t, callsThatLoseALink(), func(t *testing.T, g *rig, o amqpjms.ConsumeOptions) {
		g.loseLink(o, time.Second)
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), untilEmpty(), asTextSays))
	})
}

func TestUntilEmptyDoesNotWaitForTheLinkOfAnotherSource(t *testing.T) {
	browser := fromQueue("q")
	browser.Browse = true
	withRigs(t, map[string]amqpjms.Consumer{
		"another queue":        fromQueue("other"),
		"browser":              browser,
		"a topic of that name": {Destination: amqpjms.Topic.Named("q"), Subscription: "all", Durable: true},
	}, func(t *testing.T, g *rig, from amqpjms.Consumer) {
		g.loseLink(*untilEmpty(), time.Minute)
		require.NoError(t, g.Consume(g.within(time.Second), from, untilEmpty(), asTextSays))
	})
}

func TestUntilEmptyDoesNotWaitAfterACleanStop(t *testing.T) {
	withRigs(t, map[string]amqpjms.Peer{"Artemis": amqpjms.Artemis(), "Service Bus": amqpjms.ServiceBus()}, func(t *testing.T, g *rig, peer amqpjms.Peer) {
		g.standFor(peer)
		g.dial()
		for _, o := range callsThatLoseALink() {
			g.publish("q", "good", "good")
			require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), &o, asTextSays))
			require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), untilEmpty(), asTextSays))
		}
	})
}

func TestUntilEmptyDoesNotWaitForALostPreSettledLink(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		from := fromQueue("q")
		from.PreSettled = true
		time.AfterFunc(time.Second, g.broker.Cut)
		require.NoError(t, g.Consume(g.within(10*time.Second), from, nil, asTextSays))
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), untilEmpty(), asTextSays))
	})
}

func TestUntilEmptyDoesNotWaitForOtherLinksOfAConnectionWhoseMessagesAreBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		cutOnce := g.cutsUnnoticed(5 * time.Second)
		g.dial()
		g.publish("q", "a")
		start := time.Now()
		job := g.consume(fromQueue("q"), untilEmpty(), cutOnce)
		g.consume(fromQueue("q"), nil, nil) // which has no message at the cut
		require.NoError(t, <-job)
		require.Equal(t, "a", g.handled.String())
		require.WithinDuration(t, start.Add(5*time.Second), time.Now(), time.Second)
	})
}

// The other link's message returns early, as when the broker closes only that link.
func TestUntilEmptyWaitsAlthoughTheMessagesOfAnotherLinkAreBack(t *testing.T) {
	type row struct {
		other string
		first *amqpjms.ConsumeOptions // of the call that loses the link with "a"
	}
	withRigs(t, map[string]row{
		"the job's link, and another source":  {"other", untilEmpty()},
		"the job's link, and the same source": {"q", untilEmpty()},
		"a service's link":                    {"other", nil},
	}, func(t *testing.T, g *rig, row row) {
		cutOnce := g.cutsUnnoticed(40 * time.Second)
		g.dial()
		g.publish(row.other, "b")
		inBackground(func() error {
			var held atomic.Bool
			return g.Consume(g.within(5*time.Second), fromQueue(row.other), &amqpjms.ConsumeOptions{Held: 1}, func(ctx context.Context, _ amqpjms.View) error {
				if !held.Swap(true) {
					<-ctx.Done()
					g.publish(row.other, "b")
				}
				return ctx.Err()
			})
		})
		time.Sleep(time.Second)
		g.publish("q", "a")
		_ = g.Consume(g.within(10*time.Second), fromQueue("q"), row.first, cutOnce) // ends by its deadline
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Contains(t, g.calls(), "a")
	})
}

// A cutAtDetach loses its connection, unnoticed by the broker, instead of writing the first detach.
type cutAtDetach struct{ halfOpen }

func (c cutAtDetach) Write(b []byte) (int, error) {
	i := bytes.Index(b, []byte("\x00\x53\x16"))
	if i < 0 {
		return c.Conn.Write(b)
	}
	n, _ := c.Conn.Write(b[:i-8]) // the frames before it
	return n, errors.Join(io.ErrClosedPipe, c.Close())
}

// The broker still has the link, and with it the link's groups.
func TestUntilEmptyDoesNotTakeAReleasedMessageForTheEndOfALink(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		first := cutAtDetach{halfOpen{g.broker.Dial()}}
		defer first.Conn.Close()
		g.dialsFirst(first)
		g.dial()
		g.publish("q", "a")
		fail := func(context.Context, amqpjms.View) error { return errors.New("not now") }
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), nil, fail))
		start := time.Now()
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a", g.handled.String())
		require.Greater(t, time.Since(start), time.Minute)
	})
}

// An unheard is a connection whose writes stop arriving, while it stays open.
type unheard struct {
	halfOpen
	since *atomic.Bool
}

func (c unheard) Write(b []byte) (int, error) {
	if c.since.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// The broker's minute begins when the connection falls silent, which can be long after the link was left.
func TestUntilEmptyWaitsFromTheLossOfTheConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		first := unheard{halfOpen{g.broker.Dial()}, new(atomic.Bool)}
		g.dialsFirst(first)
		g.dial()
		g.publish("q", "a")
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
			first.since.Store(true)
			return errors.New("not now")
		}))
		time.AfterFunc(20*time.Second, func() { first.Close() })
		defer time.AfterFunc(80*time.Second, func() { first.Conn.Close() }).Stop()
		defer first.Conn.Close()
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a", g.handled.String())
	})
}

// The broker refuses a commit just as the connection is lost, and so returns its input, but keeps the link.
func TestUntilEmptyWaitsAlthoughTheInputOfARefusedCommitIsBack(t *testing.T) {
	withTxRigs(t, map[string]bool{"alone": false, "after a rejected message with its id": true}, func(t *testing.T, g *rig, sharesID bool) {
		first := halfOpen{g.broker.Dial()}
		time.AfterFunc(40*time.Second, func() { first.Conn.Close() })
		g.dialsFirst(first)
		var cut atomic.Bool
		g.broker.Commit = func([][]byte) []byte {
			if cut.Swap(true) {
				return amqptest.Accepted()
			}
			first.Close()
			return amqptest.RejectedWith("amqp:transaction:rollback")
		}
		g.dial()
		if sharesID {
			g.broker.Publish("q", textWithID("refused", "bad"))
		}
		for _, text := range []string{"kept", "refused"} {
			g.broker.Publish("q", must((&amqp.Message{Value: text, Properties: &amqp.MessageProperties{MessageID: text}}).MarshalBinary()))
		}
		o := amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 2, Held: 2}
		require.NoError(t, <-g.consumeTx(o, func(ctx context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "bad" {
				return asTextSays(ctx, v)
			}
			if textIn(v) == "kept" && !cut.Load() {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(time.Second)
			return relay(ctx, tx, v)
		}))
		require.Equal(t, []string{"refused", "kept"}, g.queued("out"))
	})
}

// Each output is so large that the commit whose answer is lost has only one of the waiting inputs.
func TestUntilEmptyDoesNotWaitIfAMessageOutsideALostCommitIsBack(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		commits := 0
		g.broker.Commit = func([][]byte) []byte {
			commits++
			if commits != 2 {
				return amqptest.Accepted()
			}
			time.AfterFunc(10*time.Millisecond, g.broker.Cut)
			return amqptest.NoAnswer()
		}
		g.dialFar()
		for _, id := range numbered("", 4) {
			g.broker.Publish("q", must((&amqp.Message{Value: id, Properties: &amqp.MessageProperties{MessageID: id}}).MarshalBinary()))
		}
		o := &amqpjms.ConsumeOptions{UntilEmpty: true, Handlers: 4}
		require.NoError(t, g.ConsumeTx(g.within(10*time.Second), fromQueue("q"), o, func(_ context.Context, tx *amqpjms.Tx, _ amqpjms.View) error {
			time.Sleep(50 * time.Millisecond)
			return sending(strings.Repeat("x", 2<<20), "out")(tx)
		}))
		require.Len(t, g.stored("out"), 4)
	})
}

func TestUntilEmptyWaitsAlthoughAnotherQueueHasTheSameMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.loseLink(*untilEmpty(), 15*time.Second)
		g.publish("other", "a")
		require.NoError(t, g.Consume(g.within(time.Second), fromQueue("other"), untilEmpty(), asTextSays))
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a", g.handled.String())
	})
}

func TestUntilEmptyWaitsAlthoughTheMessagesOfAnotherConnectionAreBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		var cut atomic.Bool
		g.broker.CutsAfter = func(f amqptest.Frame, _ bool) bool {
			return bytes.HasSuffix(f.Body, []byte("second")) && !cut.Swap(true)
		}
		g.loseLink(amqpjms.ConsumeOptions{Held: 1}, 20*time.Second)
		g.publish("q", "second")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1}, func(ctx context.Context, _ amqpjms.View) error {
			time.Sleep(time.Second)
			return ctx.Err()
		}))
		require.Equal(t, "second a", g.handled.String())
	})
}

// The earlier job ends without a message or credit, but the broker has not got its last outcome.
func TestUntilEmptyWaitsForAMessageWhoseOutcomeAnEarlierJobLost(t *testing.T) {
	withRigs(t, map[string]error{"accepted": nil, "handed back": amqpjms.ErrRedeliver}, func(t *testing.T, g *rig, result error) {
		first := unheard{halfOpen{g.broker.Dial()}, new(atomic.Bool)}
		defer time.AfterFunc(10*time.Second, func() { first.Conn.Close() }).Stop()
		defer first.Conn.Close()
		g.dialsFirst(first)
		g.dial()
		g.publish("q", "a")
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		o := &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 1, Grace: time.Second, Settled: func(amqpjms.View, error) { stop() }}
		require.ErrorIs(t, g.Consume(ctx, fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			time.Sleep(time.Second)
			first.since.Store(true)
			return result
		}), context.Canceled)
		first.Close()
		require.NoError(t, <-g.consume(fromQueue("q"), untilEmpty(), nil))
		require.Equal(t, "a", g.handled.String())
	})
}
