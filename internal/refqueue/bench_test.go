package refqueue

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

const (
	mostBytes  = 300 // of a waiting message, beside its own
	mostGrowth = 15  // of the time, for ten times the messages
)

// backlog returns n messages of 100 bytes with a ttl, in 1,000 groups and three priorities.
func backlog(t testing.TB, n int) [][]byte {
	kinds := make([][]byte, 3000)
	for i := range kinds {
		m := sent{group: fmt.Sprint("group ", i%1000), priority: uint8(i % 3), ttl: 3_600_000}
		m.body = strings.Repeat("x", 100-len(m.encode(t)))
		kinds[i] = m.encode(t)
		require.Len(t, kinds[i], 100)
	}
	messages := make([][]byte, n)
	for i := range messages {
		messages[i] = append([]byte(nil), kinds[i%len(kinds)]...)
	}
	return messages
}

func heapInUse() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// addBrowseDrain returns the time of each of the three steps, and the bytes that a waiting message
// takes once it was browsed.
func addBrowseDrain(t testing.TB, strategy bool, n int) (took [3]time.Duration, bytes float64) {
	messages, q := backlog(t, n), New(allFeatures(strategy))
	receiveAll := func(link amqpjms.Link) time.Duration {
		c, err := q.Attach(link)
		require.NoError(t, err)
		start, now, got := time.Now(), at(int64(n/100)), 0
		for d, ok := c.Next(now); ok; d, ok = c.Next(now) {
			c.Settle(d.Ref, amqpjms.Accepted)
			got++
		}
		require.Equal(t, n, got)
		return time.Since(start)
	}
	empty := heapInUse()
	start := time.Now()
	for i, m := range messages {
		if err := q.Publish(m, at(int64(i/100))); err != nil {
			t.Fatal(err)
		}
	}
	took[0] = time.Since(start)
	runtime.GC()
	took[1] = receiveAll(amqpjms.Link{Distribution: "copy"})
	bytes = (heapInUse() - empty) / float64(n)
	took[2] = receiveAll(amqpjms.Link{})
	runtime.KeepAlive(messages)
	return took, bytes
}

func TestMemoryOfAWaitingMessage(t *testing.T) {
	_, bytes := addBrowseDrain(t, shared, 20_000)
	require.LessOrEqual(t, bytes, float64(mostBytes))
}

// BenchmarkBacklog compares 1,000,000 messages with 100,000, and fails beyond mostGrowth or
// mostBytes. Ten small runs surround each large one, so that other processes disturb both alike.
func BenchmarkBacklog(b *testing.B) {
	b.Run("assigned", func(b *testing.B) { benchmarkBacklog(b, assigned) })
	b.Run("shared", func(b *testing.B) { benchmarkBacklog(b, shared) })
}

func benchmarkBacklog(b *testing.B, strategy bool) {
	const small, large = 100_000, 1_000_000
	mean := map[int]*[3]float64{small: {}, large: {}} // nanoseconds of each step, times b.N
	var bytes float64
	for b.Loop() {
		for _, n := range []int{small, small, small, small, small, large, small, small, small, small, small} {
			took, each := addBrowseDrain(b, strategy, n)
			bytes = max(bytes, each)
			for step, d := range took {
				mean[n][step] += float64(d) * float64(n) / large
			}
		}
	}
	report := func(value, most float64, unit string) {
		b.ReportMetric(value, unit)
		if value > most {
			b.Errorf("%s is %.1f, want at most %v", unit, value, most)
		}
	}
	b.ReportMetric(0, "ns/op")
	report(bytes, mostBytes, "B/message")
	for step, name := range []string{"add", "browse", "drain"} {
		b.ReportMetric(mean[large][step]/large/float64(b.N), name+"-ns/message")
		report(mean[large][step]/mean[small][step], mostGrowth, name+"-growth")
	}
}
