package clienttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A rig is a Client and its broker in a synctest bubble, which fails if Close leaves a goroutine.
type rig struct {
	*amqpjms.Client
	t             *testing.T
	broker        *amqptest.Broker
	options       amqpjms.ClientOptions
	down          atomic.Bool // dialing fails
	logs, handled journal
}

// The rig fails if its log has one of these.
const rigPassword, privateBody = "hunter2", "private body"

const rigURL = "amqp://user:" + rigPassword + "@127.0.0.1"

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		g := &rig{t: t, broker: &amqptest.Broker{Product: "apache-activemq-artemis", Password: rigPassword}}
		g.options = amqpjms.ClientOptions{ClientID: "billing", Conn: amqp.ConnOptions{IdleTimeout: -1}, Logger: slog.New(slog.NewTextHandler(&g.logs, nil))}
		g.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			if g.down.Load() {
				return nil, errors.New("broker is down")
			}
			return g.broker.Dial(), nil
		}
		defer func() {
			if g.Client != nil {
				require.NoError(t, g.Close(g.within(time.Minute)))
			}
			require.NotContains(t, g.logs.String(), rigPassword)
			require.NotContains(t, g.logs.String(), privateBody)
		}()
		test(t, g)
	})
}

// withRigs runs a test for each row of a table.
func withRigs[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, *rig, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { withRig(t, func(t *testing.T, g *rig) { test(t, g, row) }) })
	}
}

// standFor sets the Client's Peer. If that names another product, the broker announces none, so that the Peer counts.
func (g *rig) standFor(peer amqpjms.Peer) {
	g.options.Peer = peer
	if peer.Product != "" && peer.Product != amqpjms.Artemis().Product {
		g.broker.Product = ""
	}
}

// ownAttaches counts the attaches, apart from those to Artemis's management service.
func (g *rig) ownAttaches() int {
	return g.frames("attach", "") - g.frames("attach", amqptest.Management)
}

func (g *rig) dial() { require.NoError(g.t, g.dialURL(rigURL)) }

func (g *rig) dialURL(url string) (err error) {
	g.Client, err = amqpjms.Dial(g.within(time.Minute), url, &g.options)
	return err
}

func (g *rig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(g.t.Context(), d)
	g.t.Cleanup(cancel)
	return ctx
}

// crash ends the connections, and refuses new ones while g.down is set.
func (g *rig) crash() {
	g.down.Store(true)
	g.broker.Cut()
	synctest.Wait()
}

// wrapSockets has the Client use each new connection through wrap.
func (g *rig) wrapSockets(wrap func(net.Conn) net.Conn) {
	dial := g.options.DialContext
	g.options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
}

// A hookedConn calls before ahead of each write.
type hookedConn struct {
	net.Conn
	before func([]byte)
}

func (c hookedConn) Write(b []byte) (int, error) {
	c.before(b)
	return c.Conn.Write(b)
}

func (g *rig) beforeWrite(f func([]byte)) {
	g.options.DialContext = func(context.Context, string, string) (net.Conn, error) { return hookedConn{g.broker.Dial(), f}, nil }
}

// delayWrites holds up each write that contains a text.
func (g *rig) delayWrites(text string, d time.Duration) {
	g.beforeWrite(func(b []byte) {
		if bytes.Contains(b, []byte(text)) {
			time.Sleep(d)
		}
	})
}

// stallOnce holds up the first write that contains a text, and so all that follow it.
func (g *rig) stallOnce(text string, d time.Duration) {
	var stalled atomic.Bool
	g.beforeWrite(func(b []byte) {
		if bytes.Contains(b, []byte(text)) && !stalled.Swap(true) {
			time.Sleep(d)
		}
	})
}

// holdWrites takes no write from the time that held is set until resumed is closed.
func (g *rig) holdWrites(held *atomic.Bool, resumed <-chan struct{}) {
	g.beforeWrite(func([]byte) {
		if held.Load() {
			<-resumed
		}
	})
}

// answer sets how the broker answers attaches to an address.
func (g *rig) answer(address string, answer amqptest.Answer) {
	g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
		if a.Address == address {
			return answer
		}
		return amqptest.Answer{}
	}
}

// publish stores messages at the broker. A text such as "a/1" is in group "a".
func (g *rig) publish(address string, texts ...string) {
	for _, text := range texts {
		m := &amqp.Message{Value: text}
		if group, _, ok := strings.Cut(text, "/"); ok {
			m.Properties = &amqp.MessageProperties{GroupID: &group}
		}
		g.broker.Publish(address, must(m.MarshalBinary()))
	}
	synctest.Wait()
}

func (g *rig) sendText(queue, text string) error {
	_, err := g.Send(g.within(time.Minute), toQueue(queue), amqpjms.NewText(text))
	return err
}

// consume runs Consume for up to an hour, and notes each text that handle, unless it is nil, accepts.
func (g *rig) consume(from amqpjms.Consumer, o *amqpjms.ConsumeOptions, handle func(context.Context, amqpjms.View) error) <-chan error {
	return inBackground(func() error {
		return g.Consume(g.within(time.Hour), from, o, func(ctx context.Context, v amqpjms.View) (err error) {
			if handle != nil {
				err = handle(ctx, v)
			}
			if err == nil {
				fmt.Fprint(&g.handled, textIn(v))
			}
			return err
		})
	})
}

// stored returns the waiting messages of a queue, as go-amqp decodes them.
func (g *rig) stored(address string) (messages []*amqp.Message) {
	synctest.Wait()
	for _, encoded := range g.broker.Messages(address) {
		m := new(amqp.Message)
		require.NoError(g.t, m.UnmarshalBinary(encoded))
		messages = append(messages, m)
	}
	return messages
}

// frames counts the Client's frames of a performative that contain part.
func (g *rig) frames(name, part string) (n int) {
	synctest.Wait()
	for _, f := range g.broker.Frames() {
		if f.Name == name && bytes.Contains(f.Body, []byte(part)) {
			n++
		}
	}
	return n
}

// outcomes is like frames for dispositions, but counts each delivery of a range.
func (g *rig) outcomes(part string) (n int) {
	synctest.Wait()
	for _, f := range g.broker.Frames() {
		if f.Name == "disposition" && bytes.Contains(f.Body, []byte(part)) {
			r := wire.NewReader(f.Body)
			r.Descriptor()
			r.List()
			r.SkipN(1) // the role
			first := r.Uint()
			n += int(r.Uint()-first) + 1
			require.Nil(g.t, r.Err())
		}
	}
	return n
}

// inBackground starts f, and waits until everything is blocked.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}

func toQueue(name string) amqpjms.Producer {
	return amqpjms.Producer{Destination: amqpjms.Queue.Named(name)}
}
func fromQueue(name string) amqpjms.Consumer {
	return amqpjms.Consumer{Destination: amqpjms.Queue.Named(name)}
}

func newsSubscriber() amqpjms.Consumer {
	return amqpjms.Consumer{Destination: amqpjms.Topic.Named("news"), Subscription: "all", Durable: true}
}

func textIn(v amqpjms.View) string {
	text, _ := v.Text()
	return text.Or("?")
}

func viewAsReceived(m *amqp.Message) amqpjms.View {
	raw := new(amqpjms.RawMessage)
	return amqpjms.Consumer{Peer: amqpjms.Artemis()}.ViewRaw(must(raw, raw.Parse(must(m.MarshalBinary()))), time.Now())
}

// requireFate checks that err matches fate, ErrNotSent or ErrOutcomeUnknown, and not the other. Its text must name the
// package once, at the start.
func requireFate(t *testing.T, err, fate error) {
	t.Helper()
	require.ErrorIs(t, err, fate)
	require.False(t, errors.Is(err, amqpjms.ErrNotSent) && errors.Is(err, amqpjms.ErrOutcomeUnknown), "%v matches both", err)
	if err != nil {
		require.Zero(t, strings.LastIndex(err.Error(), "amqpjms:"), "%v", err)
	}
}

// A journal collects the writes of several goroutines.
type journal struct {
	mu      sync.Mutex
	entries []string
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, string(b))
	return len(b), nil
}

// String waits until everything is blocked, and joins the entries with spaces.
func (j *journal) String() string {
	synctest.Wait()
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.entries, " ")
}

// must returns v. It is for values that cannot be errors here.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
