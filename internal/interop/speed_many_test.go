//go:build interop && unix

package interop

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	batchSize  = 500
	farLatency = 5 * time.Millisecond // each way
)

// benchmarkMany has the rows of BenchmarkClient for SendAll and ConsumeBatches. Between the laps, the
// direct Client fills or empties the queue.
func benchmarkMany(b *testing.B, nearURL, farURL string, direct clientSide, jms jmsSide) {
	w := traffic{queue: amqpjms.Queue.Named("many"), count: 24_000, size: 256}
	compare := func(name string, farCount int, laps func(ours clientSide, url string) []lap) {
		near := laps(direct, nearURL)
		b.Run(name+"-loopback", func(b *testing.B) { runLaps(b, w, near) })
		b.Run(name+"-"+farLatency.String(), func(b *testing.B) {
			for _, lap := range slices.Repeat(near, 3) { // the JVMs warm up sooner without the latency
				lap.run(b, w)
			}
			far, err := amqpjms.Dial(b.Context(), farURL, nil)
			require.NoError(b, err)
			defer far.Close(context.Background())
			runLaps(b, traffic{queue: w.queue, count: farCount, size: w.size}, laps(clientSide{far}, farURL))
		})
	}
	compare("SendAll", 6000, func(ours clientSide, url string) []lap {
		return []lap{
			direct.thenEmpty(lap{"SendAll, Client", ours.sendAll}),
			direct.thenEmpty(lap{"CompletionListener, Qpid JMS", jms(url, "send")}),
		}
	})
	compare("batches", 16_000, func(ours clientSide, url string) []lap {
		return []lap{
			direct.firstFill(lap{"ConsumeBatches, Client", ours.consumeBatches}),
			direct.firstFill(lap{"CLIENT_ACKNOWLEDGE, Qpid JMS", jms(url, "batches")}),
		}
	})
	b.Run("memory", direct.sendAllMemory)
}

func (c clientSide) thenEmpty(send lap) lap {
	return lap{send.name, func(b *testing.B, w traffic) cost {
		w.inFlight = w.count // only the broker's credit holds Qpid JMS back
		total := send.run(b, w)
		c.consumeBatches(b, w)
		return total
	}}
}

func (c clientSide) firstFill(consume lap) lap {
	return lap{consume.name, func(b *testing.B, w traffic) cost {
		c.sendAll(b, w)
		w.inFlight = batchSize
		return consume.run(b, w)
	}}
}

// sendAll includes the time to build the messages, as Qpid JMS's lap does.
func (c clientSide) sendAll(b *testing.B, w traffic) cost {
	body, stop := make([]byte, w.size), stopwatch(b)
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
	o, stop := &amqpjms.ConsumeOptions{Batch: batchSize, Limit: w.count}, stopwatch(b)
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
func (c clientSide) sendAllMemory(b *testing.B) {
	const count, mb = 1_000_000, 1e6
	ms := slices.Repeat([]*amqpjms.Message{c.message(0, make([]byte, 256))}, count)
	debug.FreeOSMemory()
	liveBefore, totalBefore := memoryInUse()
	var livePeak, totalPeak float64
	sample := func() (live float64) {
		live, total := memoryInUse()
		livePeak, totalPeak = max(livePeak, live), max(totalPeak, total)
		return live
	}
	ctx, stop := context.WithCancel(b.Context())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			sample()
		}
	})
	results, err := c.SendAll(ctx, amqpjms.Producer{Destination: amqpjms.Topic.Named("unread")}, ms)
	stop()
	sampling.Wait()
	require.NoError(b, err)
	runtime.GC()
	kept := sample()
	fmt.Printf("\n| SendAll of %d messages | added MB |\n|---|---:|\n", count)
	fmt.Printf("| the slice of results | %.0f |\n", count*float64(reflect.TypeFor[amqpjms.SendResult]().Size())/mb)
	fmt.Printf("| live heap afterwards, with the results | %.0f |\n", (kept-liveBefore)/mb)
	fmt.Printf("| peak of the live heap | %.0f |\n", (livePeak-liveBefore)/mb)
	fmt.Printf("| peak of all memory, with garbage | %.0f |\n", (totalPeak-totalBefore)/mb)
	runtime.KeepAlive(ms)
	runtime.KeepAlive(results)
}

// memoryInUse returns the bytes that the last collection found live, and all that the runtime holds.
func memoryInUse() (live, total float64) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return float64(s[0].Value.Uint64()), float64(s[1].Value.Uint64() - s[2].Value.Uint64())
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
