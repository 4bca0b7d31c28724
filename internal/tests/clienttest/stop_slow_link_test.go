// This file tests how long a stopping consumer fetches returned messages that are slow to arrive.

package clienttest

import (
	"bytes"
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A slowReader receives at most so many bytes in a second. The limit ends when the Client closes the connection,
// because go-amqp then waits for its reader under a mutex, which stops virtual time.
type slowReader struct {
	net.Conn
	bytesPerSecond int
	limited        context.Context
	endLimit       func()
}

func (c slowReader) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), c.bytesPerSecond/100)])
	if n < 500 { // the answers to the Client's frames take no time, so that a round trip adds nothing to the limits
		return n, err
	}
	select {
	case <-time.After(time.Duration(n) * time.Second / time.Duration(c.bytesPerSecond)):
	case <-c.limited.Done():
	}
	return n, err
}

func (c slowReader) Write(b []byte) (int, error) {
	const closePerformative = "\x00\x53\x18" // [amqp 2.7.9]
	if bytes.Contains(b, []byte(closePerformative)) {
		c.endLimit()
	}
	return c.Conn.Write(b)
}

func (c slowReader) Close() error {
	c.endLimit()
	return c.Conn.Close()
}

// dialSlowQuorumQueue connects over a slow link to a broker that requeues as a quorum queue does. It returns the address
// of the queue "q".
func (g *rig) dialSlowQuorumQueue(bytesPerSecond int) (address string) {
	g.standFor(amqpjms.RabbitMQ())
	g.broker.ReturnsBehind = true
	g.wrapSockets(func(c net.Conn) net.Conn {
		limited, endLimit := context.WithCancel(context.Background())
		return slowReader{c, bytesPerSecond, limited, endLimit}
	})
	g.dial()
	return must(g.options.Peer.Address(amqpjms.Queue.Named("q")))
}

// publishSized stores a message of one group that RabbitMQ would have delivered before, as it lacks first-acquirer.
func (g *rig) publishSized(address string, number, size int) {
	group, subject := "a", strconv.Itoa(number)
	m := &amqp.Message{Data: [][]byte{make([]byte, size)}, Properties: &amqp.MessageProperties{GroupID: &group, Subject: &subject}}
	g.broker.Publish(address, must(m.MarshalBinary()))
}

// returnSized leaves n messages in the queue, as a consumer does that has held them all.
func (g *rig) returnSized(address string, n, size int) {
	for i := range n {
		g.publishSized(address, i, size)
	}
	conn := must(amqp.NewConn(g.t.Context(), g.broker.Dial(), nil))
	defer conn.Close()
	from := fromQueue("q")
	from.Peer = g.options.Peer
	o := must(from.Open(g.t.Context(), conn, 1, int32(n)))
	time.Sleep(time.Second)
	require.NoError(g.t, o.Leave(g.t.Context()))
}

// stopAtFirstMessage starts a consumer whose handler stops it and fails. It returns when that stop has begun.
func (g *rig) stopAtFirstMessage(o *amqpjms.ConsumeOptions) <-chan error {
	ctx, stop := context.WithCancel(g.t.Context())
	ended := inBackground(func() error {
		return g.Consume(ctx, fromQueue("q"), o, func(context.Context, amqpjms.View) error {
			stop()
			return ctx.Err()
		})
	})
	<-ctx.Done()
	return ended
}

// timeOfRelease returns how long it takes from now until the Client releases a message, rounded up to 100 ms.
func (g *rig) timeOfRelease() time.Duration {
	began, before := time.Now(), g.releases()
	for g.releases() == before && time.Since(began) < time.Minute {
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(began)
}

func TestStopKeepsOrderOnASlowLink(t *testing.T) {
	type row struct {
		messages, size, bytesPerSecond int
	}
	withRigs(t, map[string]row{
		"a message takes a second":         {6, 1 << 20, 1 << 20},
		"a message takes three seconds":    {4, 300_000, 100_000},
		"a single frame takes a second":    {6, 50_000, 50_000},
		"many messages take eight seconds": {80, 10_000, 100_000},
	}, func(t *testing.T, g *rig, row row) {
		address := g.dialSlowQuorumQueue(row.bytesPerSecond)
		g.returnSized(address, row.messages, row.size)
		require.NoError(t, <-g.stopAtFirstMessage(nil))
		var got []string
		for _, m := range g.stored(address) {
			got = append(got, *m.Properties.Subject)
		}
		require.Equal(t, strings.Join(numbered("", row.messages), " "), strings.Join(got, " "))
	})
}

// Fetching all the messages would take 20 s. The Client releases them at most 100 ms after it has stopped fetching.
func TestStopOnASlowLinkEndsInTime(t *testing.T) {
	type row struct{ grace, want time.Duration }
	withRigs(t, map[string]row{
		"10 s more than on a fast link": {0, 11500 * time.Millisecond},
		"at the end of Grace":           {3 * time.Second, 3 * time.Second},
	}, func(t *testing.T, g *rig, row row) {
		g.returnSized(g.dialSlowQuorumQueue(100_000), 21, 100_000)
		ended := g.stopAtFirstMessage(&amqpjms.ConsumeOptions{Grace: row.grace})
		began := time.Now()
		require.InDelta(t, row.want.Seconds(), g.timeOfRelease().Seconds(), 0.25)
		require.NoError(t, <-ended)
		if row.grace > 0 {
			require.LessOrEqual(t, time.Since(began), row.grace+time.Second, "the detach gets a second more")
		}
	})
}

func TestCloseKeepsItsDeadlineWhileAMessageArrives(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.returnSized(g.dialSlowQuorumQueue(100_000), 21, 100_000)
		ended := g.stopAtFirstMessage(nil)
		began := time.Now()
		require.ErrorIs(t, g.Close(g.within(2*time.Second)), context.DeadlineExceeded)
		require.NoError(t, <-ended)
		require.InDelta(t, 2, time.Since(began).Seconds(), 0.1)
	})
}

func TestStopWaitsOnlyForMessagesThatAreSlowToArrive(t *testing.T) {
	const silence, limit = 500 * time.Millisecond, 1500 * time.Millisecond
	type row struct {
		meanwhile func(g *rig, address string)
		want      time.Duration
	}
	withRigs(t, map[string]row{
		"nothing arrives": {func(*rig, string) {}, silence},
		"large messages trickle in and arrive quickly": {func(g *rig, address string) {
			go func() {
				for i := range 10 {
					time.Sleep(300 * time.Millisecond)
					g.publishSized(address, i, 100_000)
				}
			}()
		}, limit},
		"another consumer's message is slow to arrive": {func(g *rig, _ string) {
			g.consume(fromQueue("other"), nil, nil)
			g.publishSized(must(g.options.Peer.Address(amqpjms.Queue.Named("other"))), 0, 30_000_000)
		}, silence},
	}, func(t *testing.T, g *rig, row row) {
		address := g.dialSlowQuorumQueue(10_000_000)
		g.returnSized(address, 1, 100_000)
		ended := g.stopAtFirstMessage(nil)
		row.meanwhile(g, address)
		require.InDelta(t, row.want.Seconds(), g.timeOfRelease().Seconds(), 0.25)
		require.NoError(t, <-ended)
		time.Sleep(5 * time.Second) // for the trickle to end
	})
}

// The Client takes the start of an oversized message, and nothing tells the consumer when the rest has been skipped.
func TestStopGoesOnAfterAnOversizedMessageHasArrived(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 100_000
		address := g.dialSlowQuorumQueue(1_000_000)
		g.returnSized(address, 1, 10)
		ended := g.stopAtFirstMessage(nil)
		g.publishSized(address, 1, 2_000_000)
		require.Less(t, g.timeOfRelease(), 3*time.Second, "the message takes 2 s")
		<-ended
	})
}

// After a lost link, the next link fetches the returned messages to sort them. A stop cannot interrupt that.
func TestStopKeepsGraceWhileSlowMessagesAreFetchedForSorting(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.returnSized(g.dialSlowQuorumQueue(100_000), 21, 100_000)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		attached, handling := make(chan struct{}, 2), make(chan struct{}, 2)
		o := &amqpjms.ConsumeOptions{Grace: time.Second, Attached: func() { attached <- struct{}{} }}
		ended := inBackground(func() error {
			return g.Consume(ctx, fromQueue("q"), o, func(ctx context.Context, _ amqpjms.View) error {
				handling <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			})
		})
		<-attached
		<-handling
		g.broker.Cut()
		<-attached
		time.Sleep(time.Second)
		stop()
		began := time.Now()
		require.NoError(t, <-ended)
		require.LessOrEqual(t, time.Since(began), o.Grace+time.Second, "the detach gets a second more")
	})
}

// A large message is the likeliest to crash a process, and can take longer to arrive than an empty queue's silence lasts.
func TestHeldKeepsItsSlowStartWhileTheFirstMessageArrives(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		address := g.dialSlowQuorumQueue(100_000)
		for range 3 {
			m := &amqp.Message{Annotations: amqp.Annotations{"x-delivery-count": int64(2)}, Data: [][]byte{make([]byte, 300_000)}}
			g.broker.Publish(address, must(m.MarshalBinary()))
		}
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 8}, taking(8*time.Second))
		time.Sleep(10 * time.Second)
		require.Equal(t, 1, g.consumer().Held)
		require.Len(t, g.broker.Messages(address), 2)
	})
}
