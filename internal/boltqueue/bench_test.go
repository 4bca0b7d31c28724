package boltqueue

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

const (
	mostBytes  = 400 // of heap for a recovered message, whatever its body
	mostGrowth = 15  // of the time, for ten times the messages
)

func groupedConfig(t testing.TB) Config {
	var o Options
	o.Groups.Header = amqpjms.GroupIDHeader
	return Config{Options: func(string) Options { return o }, Damaged: func(e *DamageError) { t.Error(e) }}
}

// backlog returns a file with n messages as a Producer sends them, each with an id and one of 1,000 groups.
func backlog(t testing.TB, n, size int) (path string) {
	path = filepath.Join(t.TempDir(), "queues.db")
	s := must(Open(path, groupedConfig(t)))
	p, m, tx := amqpjms.Producer{Destination: amqpjms.Queue.Named("orders")}, amqpjms.NewText(strings.Repeat("x", size)), s.Begin()
	for i := range n {
		m.GroupID = amqpjms.Some(fmt.Sprint("group ", i%1000))
		encoded := must(amqpjms.Editor{}.Append(nil, must(p.Stamp(now(), amqpjms.NewID())), m))
		require.NoError(t, tx.Send(s.Queue("orders"), encoded, now()))
		if i%5000 == 4999 || i == n-1 {
			require.NoError(t, tx.Commit())
		}
	}
	require.NoError(t, s.Close())
	return path
}

func heapInUse() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// recoverBacklog returns the time that Open takes, and the heap for each of the n messages. A consumer whose selector
// matches none of them must cause no read.
func recoverBacklog(t testing.TB, path string, n int) (took time.Duration, bytes float64) {
	empty, start := heapInUse(), time.Now()
	s := must(Open(path, groupedConfig(t)))
	took = time.Since(start)
	bytes = (heapInUse() - empty) / float64(n)

	reads := s.file.db.Stats().TxN
	_, ok := must(s.Queue("orders").Attach(amqpjms.Link{Selector: "region = 'north'", Distribution: "copy"})).Next(now())
	require.False(t, ok)
	require.Equal(t, reads, s.file.db.Stats().TxN)
	_, ok = must(s.Queue("orders").Attach(amqpjms.Link{Selector: "JMSXGroupID = 'group 999'"})).Next(now())
	require.True(t, ok)
	require.NoError(t, s.Close())
	return took, bytes
}

func TestMemoryOfARecoveredMessage(t *testing.T) {
	const n = 20_000
	_, bytes := recoverBacklog(t, backlog(t, n, 1000), n)
	require.Less(t, bytes, float64(mostBytes))
}

// BenchmarkRecover opens three files in turn, with their pages in the system's cache, and fails beyond mostGrowth or
// mostBytes. The files take some 3 GB.
func BenchmarkRecover(b *testing.B) {
	rows := [...]struct {
		name    string
		n, size int
	}{{"100k×1kB", 100_000, 1000}, {"1M×1kB", 1_000_000, 1000}, {"100k×10kB", 100_000, 10_000}}
	var paths [len(rows)]string
	var seconds, bytes [len(rows)]float64
	for i, row := range rows {
		paths[i] = backlog(b, row.n, row.size)
	}
	for b.Loop() {
		for i, row := range rows {
			took, each := recoverBacklog(b, paths[i], row.n)
			seconds[i], bytes[i] = seconds[i]+took.Seconds(), max(bytes[i], each)
		}
	}
	b.ReportMetric(0, "ns/op")
	for i, row := range rows {
		b.ReportMetric(seconds[i]/float64(b.N), "s/"+row.name)
		b.ReportMetric(bytes[i], "B/message/"+row.name)
		require.Less(b, bytes[i], float64(mostBytes), row.name)
	}
	require.Less(b, seconds[1]/seconds[0], float64(mostGrowth), "growth of the time")
}
