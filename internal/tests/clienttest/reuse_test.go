// This file tests that messages stay intact while the Client and its callers reuse their buffers.

package clienttest

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// contents returns bodies of the given sizes. Their bytes differ by body and by position.
func contents(sizes ...int) (bodies [][]byte) {
	random := rand.NewChaCha8([32]byte{})
	for _, size := range sizes {
		b := make([]byte, size)
		_, _ = random.Read(b) // it never fails
		bodies = append(bodies, b)
	}
	return bodies
}

func withBody(b []byte) *amqpjms.Message { return &amqpjms.Message{Body: amqpjms.BytesBody(b)} }

func (g *rig) publishBodies(address string, bodies ...[]byte) {
	for _, b := range bodies {
		g.broker.Publish(address, must(amqp.NewMessage(b).MarshalBinary()))
	}
}

// requireBodies checks the content and order of the messages that wait in a queue.
func (g *rig) requireBodies(address string, want ...[]byte) {
	g.t.Helper()
	got := g.stored(address)
	require.Equal(g.t, len(want), len(got), "messages in %s", address)
	for i, m := range got {
		require.True(g.t, bytes.Equal(want[i], bytes.Join(m.Data, nil)), "message %d in %s is damaged", i, address)
	}
}

// useSmallFrames sets the smallest frame size in both directions. Call it before dial.
func (g *rig) useSmallFrames() { g.broker.MaxFrame, g.options.Conn.MaxFrameSize = 512, 512 }

// A parcel is one body in the forms that the Client's methods take.
type parcel struct {
	to      amqpjms.Producer
	message *amqpjms.Message
	view    amqpjms.View // whose reply-to is the parcel's destination
}

func newParcel(queue string, body []byte) parcel {
	m := amqp.NewMessage(body)
	m.Properties = &amqp.MessageProperties{MessageID: "ID:1", ReplyTo: &queue}
	return parcel{toQueue(queue), withBody(bytes.Clone(body)), viewAsReceived(m)}
}

// overwrite does what a caller does who reuses its buffers.
func (p parcel) overwrite() {
	clear(p.message.Body.Data[0])
	clear(p.view.Encoded())
}

// A wayToSend is a call that sends a message outside a transaction.
type wayToSend func(context.Context, *rig, parcel) error

// send gives the call a second, and then overwrites the bytes that the call was given.
func (w wayToSend) send(g *rig, queue string, body []byte) error {
	p := newParcel(queue, body)
	defer p.overwrite()
	return w(g.within(time.Second), g, p)
}

func onlyError[T any](_ T, err error) error { return err }

func waysToSend() map[string]wayToSend {
	return map[string]wayToSend{
		"Send": func(ctx context.Context, g *rig, p parcel) error { return onlyError(g.Send(ctx, p.to, p.message)) },
		"SendAll": func(ctx context.Context, g *rig, p parcel) error {
			return onlyError(g.SendAll(ctx, p.to, []*amqpjms.Message{p.message}))
		},
		"Request": func(ctx context.Context, g *rig, p parcel) error { return onlyError(g.Request(ctx, p.to, p.message)) },
		"Reply":   func(ctx context.Context, g *rig, p parcel) error { return g.Reply(ctx, p.view, p.message) },
		"Forward": func(ctx context.Context, g *rig, p parcel) error { return g.Forward(ctx, p.to.Destination, p.view) },
		"Resend":  func(ctx context.Context, g *rig, p parcel) error { return g.Resend(ctx, p.to.Destination, p.view, nil) },
	}
}

func (g *rig) sendBody(queue string, body []byte) {
	g.t.Helper()
	require.NoError(g.t, onlyError(g.Send(g.within(time.Minute), toQueue(queue), withBody(body))))
}

// blockMidMessage lets a link that has sent one frame send only one more, until Unblock.
func (g *rig) blockMidMessage(queue string) {
	g.broker.LimitWindow(queue, 2)
	synctest.Wait()
}

func TestTimedOutMessageArrivesIntactOverSlowSocket(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		bodies := contents(1<<20, 1<<20)
		g.stallOnce(string(bodies[0][:16]), 2*time.Second)
		g.dial()
		requireFate(t, onlyError(g.Send(g.within(time.Second), toQueue("q"), withBody(bodies[0]))), amqpjms.ErrOutcomeUnknown)
		g.sendBody("q", bodies[1])
		g.requireBodies("q", bodies...)
	})
}

// Other messages are encoded while the call waits, and after it has returned.
func TestHalfSentMessageArrivesIntact(t *testing.T) {
	withRigs(t, waysToSend(), func(t *testing.T, g *rig, way wayToSend) {
		bodies := contents(10, 5000, 4000, 4000, 4000)
		g.useSmallFrames()
		g.dial()
		_ = way.send(g, "q", bodies[0]) // a request gets no reply
		g.blockMidMessage("q")
		result := inBackground(func() error { return way.send(g, "q", bodies[1]) })
		g.sendBody("other", bodies[2])
		requireFate(t, <-result, amqpjms.ErrOutcomeUnknown)
		g.sendBody("other", bodies[3])
		_ = way.send(g, "other", bodies[4])
		g.requireBodies("q", bodies[0])
		g.broker.Unblock("q")
		g.requireBodies("q", bodies[:2]...)
		g.requireBodies("other", bodies[2:]...)
	})
}

func TestHalfSentDeadLetterArrivesIntact(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		bodies := contents(10, 5000, 4000)
		g.useSmallFrames()
		g.dial()
		g.sendBody("dead", bodies[0])
		g.blockMidMessage("dead")
		g.publishBodies("q", bodies[1])
		o := deadAfter(1)
		o.Backoff = func(int) time.Duration { return time.Minute }
		g.consume(fromQueue("q"), &o, failAlways)
		time.Sleep(31 * time.Second)
		g.logged("cannot move a message")
		g.sendBody("other", bodies[2])
		g.broker.Unblock("dead")
		g.requireBodies("dead", bodies[:2]...)
	})
}

// The first call gives up and leaves its buffer, which only one of the later calls may take.
func TestWaitingMessagesKeepTheirBytes(t *testing.T) {
	withRigs(t, waysToSend(), func(t *testing.T, g *rig, way wayToSend) {
		bodies := contents(5000, 4000, 3000, 2000)
		g.answer("q", amqptest.Answer{Blocked: true})
		g.dial()
		requireFate(t, way.send(g, "q", bodies[0]), amqpjms.ErrNotSent)
		for _, body := range bodies[1:] {
			inBackground(func() error { return way.send(g, "q", body) })
		}
		g.broker.Unblock("q")
		g.requireBodies("q", bodies[1:]...)
	})
}

func TestSendAllKeepsTheBytesOfWaitingMessages(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		bodies := contents(10, 5000, 4000, 10, 5000)
		g.useSmallFrames()
		g.answer("q", amqptest.Answer{MaxMessage: 6000}) // so that each message must be measured alone
		g.dial()
		g.sendBody("q", bodies[0])
		g.blockMidMessage("q")
		var messages []*amqpjms.Message
		for _, body := range bodies[1:] {
			messages = append(messages, withBody(body))
		}
		time.AfterFunc(time.Second, func() { g.broker.Unblock("q") })
		require.NoError(t, onlyError(g.SendAll(g.within(time.Minute), toQueue("q"), messages)))
		g.requireBodies("q", bodies...)
	})
}

func TestTxOutputsKeepTheirBytes(t *testing.T) {
	withTxRigs(t, map[string]func(*amqpjms.Tx, parcel) error{
		"Send":    func(tx *amqpjms.Tx, p parcel) error { return onlyError(tx.Send(p.to, p.message)) },
		"Reply":   func(tx *amqpjms.Tx, p parcel) error { return tx.Reply(p.view, p.message) },
		"Forward": func(tx *amqpjms.Tx, p parcel) error { return tx.Forward(p.to.Destination, p.view) },
		"Resend":  func(tx *amqpjms.Tx, p parcel) error { return tx.Resend(p.to.Destination, p.view, nil) },
	}, func(t *testing.T, g *rig, add func(*amqpjms.Tx, parcel) error) {
		bodies := contents(2000, 5000, 4000, 3000)
		g.useSmallFrames()
		g.dial()
		require.NoError(t, g.transact(func(tx *amqpjms.Tx) error {
			for _, body := range bodies[1:] {
				p := newParcel("q", body)
				require.NoError(t, add(tx, p))
				p.overwrite()
				g.sendBody("other", bodies[0])
			}
			return nil
		}))
		g.requireBodies("q", bodies[1:]...)
	})
}

func TestTxDeadLettersKeepTheirBytes(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		bodies := contents(2000, 5000, 4000, 3000)
		g.answer("dead", amqptest.Answer{Blocked: true})
		g.dial()
		g.consumeTx(deadAfter(1), func(context.Context, *amqpjms.Tx, amqpjms.View) error { return errors.New("bad row") })
		for _, body := range bodies[1:] {
			g.publishBodies("q", body)
			synctest.Wait()
			g.sendBody("other", bodies[0])
		}
		g.broker.Unblock("dead")
		g.requireBodies("dead", bodies[1:]...)
	})
}

func TestKeptViewsKeepTheirBytes(t *testing.T) {
	// The large body leaves buffers for the later ones, which take one frame or several.
	bodies := contents(20, 2000, 100_000, 2000, 2000, 20, 20, 40_000, 2000)
	type keeper = func(...amqpjms.View) error
	publish := func(g *rig) *amqpjms.ConsumeOptions {
		g.publishBodies("q", bodies...)
		return &amqpjms.ConsumeOptions{Handlers: 1, Limit: len(bodies)}
	}
	requests := func(replyTo amqpjms.Destination) func(*rig, keeper) error {
		return func(g *rig, keep keeper) (err error) {
			g.consume(fromQueue("q"), nil, func(ctx context.Context, v amqpjms.View) error { return g.Reply(ctx, v, withBody(must(v.Bytes()))) })
			for _, body := range bodies {
				reply, failure := g.Request(g.within(time.Minute), toQueue("q"), &amqpjms.Message{ReplyTo: replyTo, Body: amqpjms.BytesBody(body)})
				err = errors.Join(err, failure, keep(reply))
			}
			return err
		}
	}
	withRigs(t, map[string]func(*rig, keeper) error{
		"Consume": func(g *rig, keep keeper) error {
			return <-g.consume(fromQueue("q"), publish(g), func(_ context.Context, v amqpjms.View) error { return keep(v) })
		},
		"ConsumeBatches": func(g *rig, keep keeper) error {
			o := publish(g)
			o.Batch = 2
			return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error { return keep(batch...) })
		},
		"ConsumeTx": func(g *rig, keep keeper) error {
			return <-g.consumeTx(*publish(g), func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				return errors.Join(keep(v), tx.Forward(amqpjms.Queue.Named("out"), v))
			})
		},
		"Settled": func(g *rig, keep keeper) error {
			o := publish(g)
			o.Settled = func(v amqpjms.View, _ error) { _ = keep(v) }
			return <-g.consume(fromQueue("q"), o, nil)
		},
		"Request":                requests(amqpjms.Destination{}),
		"Request with a ReplyTo": requests(amqpjms.Queue.Named("replies")),
	}, func(t *testing.T, g *rig, receive func(*rig, keeper) error) {
		g.options.Conn.MaxFrameSize = 1024
		g.dial()
		var mu sync.Mutex
		var kept [][]amqpjms.View // a handler may keep the slice of a batch too
		require.NoError(t, receive(g, func(views ...amqpjms.View) error {
			mu.Lock()
			defer mu.Unlock()
			kept = append(kept, views)
			return nil
		}))
		require.NoError(t, g.Close(g.within(time.Minute)))
		views := slices.Concat(kept...)
		require.Equal(t, len(bodies), len(views))
		for i, v := range views {
			got, err := v.Bytes()
			require.NoError(t, err)
			require.True(t, bytes.Equal(bodies[i], got), "message %d is damaged", i)
		}
	})
}

// The Client converts an int, and adds ids and a reply-to, but only in its own copy.
func TestSendingLeavesArgumentsUnchanged(t *testing.T) {
	ways := waysToSend()
	ways["Resend"] = func(ctx context.Context, g *rig, p parcel) error {
		o := &amqpjms.ResendOptions{Properties: p.message.Properties}
		defer func() { require.Equal(g.t, 1, o.Properties[0].Value) }()
		return g.Resend(ctx, p.to.Destination, p.view, o)
	}
	withRigs(t, ways, func(t *testing.T, g *rig, way wayToSend) {
		build := func() parcel {
			p := newParcel("q", []byte("apples"))
			p.message.Properties = []amqpjms.Entry{{Name: "count", Value: 1}}
			return p
		}
		g.dial()
		p, want := build(), build()
		_ = way(g.within(time.Second), g, p) // a request gets no reply
		g.requireBodies("q", []byte("apples"))
		require.Equal(t, want.message, p.message)
		require.Equal(t, want.view.Encoded(), p.view.Encoded())
	})
}

// go-amqp reads the delivery tag only when the link has credit, which can be long after Send has returned.
func TestSendOnOwnConnectionCopiesMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.answer("q", amqptest.Answer{Blocked: true})
		conn := must(amqp.NewConn(t.Context(), g.broker.Dial(), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("user", rigPassword)}))
		defer conn.Close()
		sender := must(must(conn.NewSession(t.Context(), nil)).NewSender(t.Context(), "q", nil))
		m := &amqp.Message{DeliveryTag: []byte("my tag"), Data: [][]byte{[]byte("apples")}}
		require.ErrorIs(t, amqpjms.Send(g.within(time.Second), sender, m), amqpjms.ErrOutcomeUnknown)
		clear(m.DeliveryTag)
		clear(m.Data[0])
		g.broker.Unblock("q")
		g.requireBodies("q", []byte("apples"))
		require.Equal(t, 1, g.frames("transfer", "my tag"))
	})
}

func TestSendAllKeepsNoResultOfLostConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		answers := make(chan amqptest.Answer, 2)
		answers <- amqptest.Answer{Blocked: true}
		answers <- amqptest.Answer{Refuse: "amqp:not-found"}
		close(answers)
		g.broker.Answer = func(amqptest.Attach) amqptest.Answer { return <-answers }
		g.dial()
		time.AfterFunc(time.Second, g.broker.Cut)
		results, _ := g.SendAll(g.within(time.Minute), toQueue("q"), []*amqpjms.Message{amqpjms.NewText("1")})
		require.ErrorContains(t, results[0].Err, "amqp:not-found")
	})
}

func TestSendAllWithdrawsWaitingMessageAfterFailure(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		require.NoError(t, g.sendText("q", "attaches the link"))
		g.outcomeAt("q", amqptest.Rejected())
		g.broker.LimitWindow("q", 2) // leaves room for one more message
		synctest.Wait()
		start := time.Now()
		results, err := g.SendAll(g.within(time.Minute), toQueue("q"), []*amqpjms.Message{amqpjms.NewText("rejected"), amqpjms.NewText("waits")})
		require.ErrorIs(t, err, amqpjms.ErrNotAccepted)
		requireFate(t, results[1].Err, amqpjms.ErrNotSent)
		require.Zero(t, time.Since(start))
	})
}
