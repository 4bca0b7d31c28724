package clienttest

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A dammedConn can keep the broker's bytes from the Client, and then pass them on all at once.
type dammedConn struct {
	net.Conn
	changed *sync.Cond
	bytes   bytes.Buffer
	dammed  bool
	err     error
}

// dialDammed connects a Client that must not reconnect.
func (g *rig) dialDammed() *dammedConn {
	c := &dammedConn{Conn: g.broker.Dial(), changed: sync.NewCond(new(sync.Mutex))}
	go func() {
		for b := make([]byte, 1<<16); c.err == nil; {
			n, err := c.Conn.Read(b)
			c.change(func() {
				c.bytes.Write(b[:n])
				c.err = err
			})
		}
	}()
	g.options.DialContext = func(context.Context, string, string) (net.Conn, error) { return c, nil }
	g.dial()
	return c
}

func (c *dammedConn) change(f func()) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	f()
	c.changed.Broadcast()
}

func (c *dammedConn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for c.dammed || c.bytes.Len() == 0 {
		if c.err != nil {
			return 0, c.err
		}
		c.changed.Wait()
	}
	return c.bytes.Read(b)
}

// holdDuring keeps back all that the broker writes during f.
func (c *dammedConn) holdDuring(f func()) {
	c.change(func() { c.dammed = true })
	f()
	synctest.Wait()
	c.change(func() { c.dammed = false })
}

// The detach comes behind many messages, so the consumer is still busy with those when the commit gets its
// credit. A broker that has taken the input back would commit only the output.
func TestConsumeTxNeverCommitsBehindADetach(t *testing.T) {
	for range 3 { // as goroutines race
		withTxRig(t, func(t *testing.T, g *rig) {
			conn := g.dialDammed()
			texts := numbered("a/", 200)
			g.publish("q", texts[0])
			ended := g.consumeTx(amqpjms.ConsumeOptions{Held: len(texts)}, relay)
			g.broker.TakeCredit("out")
			g.publish("q", texts[1])
			g.broker.TakeCredit(amqptest.Coordinator)
			g.broker.Unblock("out")
			synctest.Wait()
			conn.holdDuring(func() {
				g.publish("q", texts[2:]...)
				g.broker.Detach("q")
				g.broker.Unblock(amqptest.Coordinator)
			})
			require.Equal(t, 1, g.transactions().Committed, "commits before the next link")
			require.NoError(t, <-ended)
			require.Equal(t, texts, g.queued("out"))
		})
	}
}

// The acceptances and the commit travel on different sessions. An acceptance that came later would be in no
// transaction, and its message would be handled again.
func TestConsumeTxAcceptsBeforeItCommits(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		texts := numbered("", 500)
		g.dialFar()
		g.publish("q", texts...)
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Held: 50, Handlers: 8}, relay))
		require.Zero(t, g.transactions().UnknownIDs, "acceptances after their commit")
		require.Equal(t, slices.Sorted(slices.Values(texts)), slices.Sorted(slices.Values(g.queued("out"))))
		require.Empty(t, g.queued("q"))
	})
}

// Artemis would delay a released message, and the rest of its group could overtake it.
func TestStopOfConsumeTxLeavesAGroupUnsettledOnArtemis(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.announce(namedArtemis, "2.57.0")
		g.dial()
		g.publish("q", "a/1", "a/2")
		require.NoError(t, kindsOfConsume()["ConsumeTx"](g.canceledAfter(time.Second), g, &amqpjms.ConsumeOptions{Held: 2}, failAlways))
		require.Zero(t, g.releases())
		require.Equal(t, []string{"a/1", "a/2"}, g.queued("q"))
	})
}

// Half of a message waits for the session window, which opens while the rollback is on its way.
func TestTransactSendsNothingAfterItsRollback(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.broker.MaxFrame = 1024
		conn := g.dialDammed()
		require.NoError(t, g.transact(sending("before", "out")))
		g.broker.LimitWindow("out", 5)
		synctest.Wait()
		failed := inBackground(func() error { return g.Transact(g.within(2*time.Second), sending(strings.Repeat("x", 8000), "out")) })
		time.Sleep(time.Second)
		var transfers int
		conn.holdDuring(func() {
			g.broker.Unblock("out")
			requireFate(t, <-failed, amqpjms.ErrNotSent)
			require.Zero(t, g.transactions().Open)
			transfers = g.frames("transfer", "xxx")
		})
		require.Equal(t, 4, transfers, "frames that fit the window")
		require.Equal(t, transfers, g.frames("transfer", "xxx"), "frames after the rollback")
		require.NoError(t, g.transact(sending("after", "out")))
		require.Equal(t, []string{"before", "after"}, g.queued("out"))
	})
}

// The slow start holds one input, and Classic puts it behind the other returned messages if its commit is refused.
func TestHeldKeepsOrderOfOutputsAfterRefusalsInTheSlowStart(t *testing.T) {
	withTxRigs(t, map[string]int64{"one refusal": 1, "three refusals": 3}, func(t *testing.T, g *rig, refusals int64) {
		g.classic()
		var commits atomic.Int64
		g.broker.Commit = func([][]byte) []byte {
			if commits.Add(1) <= refusals {
				return amqptest.RejectedWith("amqp:transaction:rollback")
			}
			return amqptest.Accepted()
		}
		g.dial()
		texts := numbered("a/", 20)
		g.publishReturned("q", 2, texts...)
		require.NoError(t, <-g.consumeTx(amqpjms.ConsumeOptions{Held: 1000, Limit: len(texts)}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			time.Sleep(100 * time.Millisecond)
			_, err := tx.Send(toQueue("out"), amqpjms.NewText(textIn(v)))
			return err
		}))
		require.Equal(t, texts, g.queued("out"))
	})
}
