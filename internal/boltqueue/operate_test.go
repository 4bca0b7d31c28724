package boltqueue

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"
)

// These tests are about what an operator meets: backups, a full store, and the cost of writes.

func padded(name string, size int) string { return name + " " + strings.Repeat("x", size) }

// written returns the bytes of the pages that a function writes.
func (g *rig) written(by func()) int64 {
	before := g.file.db.Stats()
	by()
	after := g.file.db.Stats()
	return after.TxStats.GetPageAlloc() - before.TxStats.GetPageAlloc()
}

// drain gives each message of a queue an outcome, so many in a batch, and returns their number.
func (g *rig) drain(queue string, outcome amqpjms.Outcome, batch int) (n int) {
	c := must(g.Queue(queue).Attach(amqpjms.Link{}))
	defer c.Close()
	for d, ok := c.Next(now()); ok; d, ok = c.Next(now()) {
		c.Settle(d.Ref, outcome)
		n++
		if n%batch == 0 {
			require.NoError(g.t, g.Flush())
		}
	}
	require.NoError(g.t, g.Flush())
	return n
}

// limit sets MaxBytes, on a disk of the size that the manual asks for.
func (g *rig) limit(maxBytes int) {
	g.maxBytes, g.bolt = int64(maxBytes), &bolt.Options{MaxSize: 4*maxBytes + 1<<20, NoSync: true, NoStatistics: true}
	g.restart()
}

// fill sends messages in transactions that are as large as possible, and returns their number.
func (g *rig) fill(size func() int) (n int) {
	for before := -1; n > before; {
		before = n
		tx := g.Begin()
		for {
			err := tx.Send(g.Queue("q"), message(padded("a", size()), true), now())
			if err != nil {
				require.ErrorIs(g.t, err, ErrFull)
				require.NotErrorIs(g.t, err, ErrStopped)
				break
			}
			n++
		}
		require.NoError(g.t, tx.Commit())
	}
	return n
}

func TestBackupsUnderLoadHaveEveryConfirmedMessage(t *testing.T) {
	g := newRig(t)
	var confirmed, consumed atomic.Int64 // messages are numbered from 1, and consumed in order
	var stop atomic.Bool
	var load sync.WaitGroup
	defer load.Wait()
	defer stop.Store(true)
	text := func(n int64) string { return padded(fmt.Sprint(n), int(n%5*n%7)*largeSize/4) }
	load.Go(func() {
		c := must(g.Queue("q").Attach(amqpjms.Link{PreSettled: true}))
		for n := int64(1); !stop.Load(); n++ {
			assert.NoError(t, g.Queue("q").Send(message(text(n), true), now()))
			confirmed.Store(n)
			if n > 200 {
				consumed.Add(1)
				c.Next(now())
			}
		}
	})
	for round := range int64(20) {
		for confirmed.Load() < 20*(round+1) {
			time.Sleep(time.Millisecond)
		}
		var backup bytes.Buffer
		last := confirmed.Load()
		require.NoError(t, g.Backup(&backup))
		first := consumed.Load() + 1

		restored := newRig(t)
		restored.crash(func([]byte) []byte { return backup.Bytes() })
		c, got := must(restored.Queue("q").Attach(amqpjms.Link{})), map[int64][]byte{}
		for d, ok := c.Next(now()); ok; d, ok = c.Next(now()) {
			got[int64(d.ID)] = d.Encoded
		}
		for n := first; n <= last; n++ {
			require.True(t, bytes.HasSuffix(got[n], []byte(text(n))), "message %d in backup %d", n, round)
		}
		require.Empty(t, restored.damaged)
		restored.checkPages()
	}
}

func TestBackupHoldsUpOnlyWrites(t *testing.T) {
	g := newRig(t, "a")
	r, w := io.Pipe()
	ended, sent := make(chan error), make(chan error, 1)
	go func() { ended <- g.Backup(w) }()
	must(r.Read(make([]byte, 1)))
	go func() { sent <- g.Queue("q").Send(message("b", true), now()) }()
	require.Never(t, func() bool { return len(sent) > 0 }, 50*time.Millisecond, time.Millisecond)
	require.True(t, g.gets("q", amqpjms.Link{}, "a").Settle(g.refs["a"], amqpjms.Accepted))

	r.CloseWithError(errors.New("the other disk is full"))
	require.ErrorContains(t, <-ended, "the other disk is full")
	require.NoError(t, <-sent)
	g.has("q", "b")
	require.NoError(t, g.Close())
	require.ErrorIs(t, g.Backup(io.Discard), ErrStopped)
}

func TestFullStoreCanBeDrained(t *testing.T) {
	for _, tt := range []struct{ size, maxBytes int }{{100, 512 << 10}, {2100, 2 << 20}, {10_000, 2 << 20}, {1 << 20, 2 << 20}, {1 << 20, 16 << 20}} {
		for _, batch := range []int{10, 1_000_000} {
			t.Run(fmt.Sprintf("%d of %d bytes, %d in a batch", tt.size, tt.maxBytes, batch), func(t *testing.T) {
				g := newRig(t)
				g.limit(tt.maxBytes)
				for _, outcome := range []amqpjms.Outcome{amqpjms.Accepted, amqpjms.Rejected, amqpjms.Rejected} {
					n := g.fill(func() int { return tt.size })
					require.Greater(t, n*tt.size, tt.maxBytes/4)
					require.Less(t, n*tt.size, tt.maxBytes)
					g.restart()
					require.ErrorIs(t, g.Queue("other").Send(message(padded("a", tt.size), true), now()), ErrFull)
					require.Equal(t, n, g.drain("q", outcome, batch))
					if outcome == amqpjms.Rejected {
						require.Equal(t, n, g.drain("dead", amqpjms.Accepted, batch))
					}
				}
				g.send("q", padded("a", tt.size))
				g.checkPages()
			})
		}
	}
}

func TestFullStoreOfMixedSizesStaysWithinItsDisk(t *testing.T) {
	g, random := newRig(t), rand.New(rand.NewPCG(1, 2))
	g.limit(4 << 20)
	for range 50 {
		g.fill(func() int { return random.IntN(1 << random.IntN(21)) })
		g.drain("dead", amqpjms.Accepted, 10)
		c := must(g.Queue("q").Attach(amqpjms.Link{}))
		for d, ok := c.Next(now()); ok; d, ok = c.Next(now()) {
			if random.IntN(3) > 0 {
				c.Settle(d.Ref, amqpjms.Rejected)
			}
		}
		c.Close()
		require.NoError(t, g.Flush())
	}
}

func TestOpenTransactionsCountTowardMaxBytes(t *testing.T) {
	g, large := newRig(t), padded("a", 600_000)
	g.limit(1 << 20)
	tx := g.Begin()
	require.NoError(t, tx.Send(g.Queue("q"), message(large, true), now()))
	require.ErrorIs(t, g.Queue("q").Send(message(large, true), now()), ErrFull)
	require.NoError(t, g.Queue("q").Send(message(large, false), now()), "it stays in memory")
	require.ErrorIs(t, g.Queue("temporary").Send(message(large, true), now()), ErrFull, "it could become a stored dead letter")
	tx.Rollback()
	tx.Rollback()
	g.send("q", large)
	require.ErrorIs(t, g.Queue("q").Send(message(large, true), now()), ErrFull)
	g.Queue("q").Delete()
	require.NoError(t, g.Flush())
	g.send("q", large)
}

func TestFanOutToManyQueuesStaysWithinTheDisk(t *testing.T) {
	g := newRig(t)
	g.limit(2 << 20)
	tx, err := g.Begin(), error(nil)
	for i := 0; err == nil; i++ {
		err = tx.Send(g.Queue(fmt.Sprint(i)), message("a", true), now())
	}
	require.ErrorIs(t, err, ErrFull)
	require.NoError(t, tx.Commit())
	require.Less(t, g.used, g.maxBytes)
}

func TestLenCountsDelayedWaitingAndHeldMessages(t *testing.T) {
	g := newRig(t, "a", "b", "c")
	delayed := amqp.Message{Header: &amqp.MessageHeader{Durable: true, TTL: time.Hour}, Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryDelay: 1000}, Value: "d"}
	require.NoError(t, g.Queue("q").Send(must(delayed.MarshalBinary()), now()))
	c := g.gets("q", amqpjms.Link{}, "a", "b", "c")
	c.Settle(g.refs["a"], amqpjms.ModifiedFailed)
	require.Equal(t, 4, g.Queue("q").Len())
	c.Settle(g.refs["b"], amqpjms.Rejected)
	require.Equal(t, 3, g.Queue("q").Len())
	g.restart()
	require.Equal(t, 1, g.Queue("dead").Len())
	q := g.Queue("q")
	q.Advance(now().Add(time.Hour))
	require.Equal(t, 2, q.Len())
	q.Delete()
	require.Zero(t, q.Len())
}

func TestLargeMessageIsWrittenOnce(t *testing.T) {
	cost := func(held ...string) int64 {
		g := newRig(t, held...)
		g.gets("q", amqpjms.Link{}, held...)
		return g.written(func() {
			for range 10 {
				g.send("q", padded("small", 100))
				require.Equal(t, 1, g.drain("q", amqpjms.Accepted, 1))
			}
		})
	}
	alone := cost()
	assert.LessOrEqual(t, cost(padded("large", 8<<20)), 4*alone, "beside a large body")
	assert.LessOrEqual(t, cost(strings.Repeat("x", 1<<20)), 4*alone, "beside a large property")
	assert.LessOrEqual(t, cost(padded("medium", largeSize-100)), 4*alone, "beside a message that is not quite large")
}

func TestDeletingAQueueThatWasNeverStoredWritesNothing(t *testing.T) {
	g := newRig(t)
	assert.Zero(t, g.written(func() {
		g.send("temporary", "a")
		g.Queue("temporary").Delete()
		g.Queue("unused").Delete()
		require.NoError(t, g.Flush())
	}))
}

func TestTruncatedFileIsNamedAndNotLocked(t *testing.T) {
	g := newRig(t, "a", padded("b", 100_000))
	require.NoError(t, g.Close())
	whole := must(os.ReadFile(g.path))
	for _, size := range []int{100, os.Getpagesize(), 2 * os.Getpagesize(), 100_000} {
		require.NoError(t, os.WriteFile(g.path, whole[:size], 0o600))
		_, err := Open(g.path, g.config)
		require.ErrorContains(t, err, "the file is truncated", "%d bytes", size)
	}
	require.NoError(t, os.WriteFile(g.path, whole, 0o600))
	g.open()
	require.Equal(t, 2, g.Queue("q").Len())
}

func TestCompactedFileIsWhole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "compacted.db")
	from, to := must(bolt.Open(unpackGolden(t, "large-records"), 0o600, nil)), must(bolt.Open(path, 0o600, nil))
	require.NoError(t, bolt.Compact(to, from, 65536))
	require.NoError(t, errors.Join(from.Close(), to.Close()))
	consumeGolden(t, path)
}
