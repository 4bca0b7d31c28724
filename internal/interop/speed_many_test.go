//go:build interop && unix

package interop

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/bench/paired"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	batchSize  = 500
	farLatency = 5 * time.Millisecond // each way
)

// compareMany prints the table for SendAll and ConsumeBatches, and the memory of SendAll.
func (k track) compareMany(settings paired.Settings, url, farURL string, jms jmsSide) {
	t := newSpeedTable(settings, "messages", "Client", "Qpid JMS")
	far, queue := dialSide(k.b, farURL), amqpjms.Queue.Named("many")
	send := func(name string, ours clientSide, url string, count int) {
		w := traffic{queue, settings.Scaled(count), 256, math.MaxInt32} // only the broker's credit holds Qpid JMS back
		t.compare("`SendAll`, "+name, k.sending(w, ours.sendAll, jms(url, "send"))...)
	}
	consume := func(name string, ours clientSide, url string, count int) {
		w := traffic{queue, settings.Scaled(count), 256, batchSize}
		t.compare(fmt.Sprintf("batches of %d, %s", batchSize, name), k.consuming(w, ours.consumeBatches, jms(url, "batches"))...)
	}
	send("loopback", k.direct, url, 24_000)
	send("5 ms", far, farURL, 6000)
	consume("loopback", k.direct, url, 24_000)
	consume("5 ms", far, farURL, 16_000)
	t.print()
	if settings.Rows.MatchString("memory") {
		k.direct.sendAllMemory(k.b, settings.Scaled(1_000_000))
	}
}

// sendAll includes the time to build the messages, as Qpid JMS's lap does.
func (c clientSide) sendAll(b *testing.B, w traffic) cost {
	body, stop := make([]byte, w.size), stopwatch(b, w.count)
	ms := make([]*amqpjms.Message, w.count)
	for n := range ms {
		ms[n] = c.message(int64(n), body)
	}
	_, err := c.SendAll(b.Context(), amqpjms.Producer{Destination: w.queue}, ms)
	require.NoError(b, err)
	return stop()
}

// consumeBatches includes the time to attach and detach, as Qpid JMS's lap does.
func (c clientSide) consumeBatches(b *testing.B, w traffic) cost {
	o, stop := &amqpjms.ConsumeOptions{Batch: batchSize, Limit: w.count}, stopwatch(b, w.count)
	require.NoError(b, c.ConsumeBatches(patiently(b), amqpjms.Consumer{Destination: w.queue}, o, func(_ context.Context, batch []amqpjms.View) error {
		for _, v := range batch {
			assert.NoError(b, w.read(v))
		}
		return nil
	}))
	return stop()
}

// sendAllMemory prints how much memory one large call adds. Its topic has no subscriber, so that the
// broker keeps nothing.
func (c clientSide) sendAllMemory(b *testing.B, count int) {
	const mb = 1e6
	ms := slices.Repeat([]*amqpjms.Message{c.message(0, make([]byte, 256))}, count)
	runtime.GC()
	runtime.GC() // frees what earlier laps left in pools
	before, peak := liveHeap(), 0.0
	ctx, stop := context.WithCancel(b.Context())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			peak = max(peak, liveHeap())
		}
	})
	results, err := c.SendAll(ctx, amqpjms.Producer{Destination: amqpjms.Topic.Named("unread")}, ms)
	stop()
	sampling.Wait()
	require.NoError(b, err)
	runtime.GC()
	fmt.Printf("`SendAll` of %s messages adds %.0f MB to the live heap at its peak, and the slice of its results takes %.0f MB.\n\n",
		paired.Whole(float64(count)), (max(peak, liveHeap())-before)/mb, float64(count)*float64(reflect.TypeFor[amqpjms.SendResult]().Size())/mb)
	runtime.KeepAlive(ms)
	runtime.KeepAlive(results)
}

// liveHeap returns the bytes that the last collection found live.
func liveHeap() float64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return float64(s[0].Value.Uint64())
}

// proxyTarget is the environment variable that makes BenchmarkClient serve as a proxy.
const proxyTarget = "AMQPJMS_PROXY_TARGET"

// startProxyProcess returns the address of a slow proxy. It runs in a copy of this program, so that its
// CPU time does not count as the Client's.
func startProxyProcess(b *testing.B, target string) string {
	cmd := exec.Command(must(os.Executable()), "-test.run=^$", "-test.bench=^BenchmarkClient$", "-test.benchtime=1x")
	cmd.Env = append(os.Environ(), proxyTarget+"="+target)
	_, err := cmd.StdinPipe()
	require.NoError(b, err)
	p := startPeer(b, "proxy", cmd)
	p.waitFor(b, " READY", startLimit)
	return regexp.MustCompile(`(\S+) READY`).FindStringSubmatch(p.log.tail())[1]
}

// serveAsProxy runs until standard input closes.
func serveAsProxy(b *testing.B, target string) {
	fmt.Println(startSlowProxy(b, target, farLatency, withoutTaps).hostPort, "READY")
	io.Copy(io.Discard, os.Stdin)
}
