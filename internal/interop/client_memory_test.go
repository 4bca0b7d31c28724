//go:build interop

package interop

import (
	"bytes"
	"context"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// memory returns the bytes that the process has allocated so far, and those that outlive a collection.
func memory() (allocated, kept int) {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.TotalAlloc), int(stats.HeapAlloc)
}

// The figures are those of the whole process, so this test must not be parallel.
//
// A Client's memory use does not grow over time, although a broker's can. Handlers need memory too, for example for decoded
// JSON, which is one reason to set GOMEMLIMIT to about 80% of the process's limit.
func TestClientMemory(t *testing.T) {
	url := "amqp://" + artemis().own(t).hostPort
	for _, row := range []struct{ size, queues int }{{3 << 20, 50}, {48 << 20, 1}} {
		t.Run(strconv.Itoa(row.size>>20)+"MiB_to_"+strconv.Itoa(row.queues), func(t *testing.T) {
			body := bytes.Repeat([]byte("0123456789abcde"), row.size/15)
			defer runtime.KeepAlive(body)
			runtime.GC() // with the next, this empties the pools of earlier tests
			_, atStart := memory()
			c := dialService(t, url, amqpjms.ClientOptions{})

			// copies returns how often f allocates the size of a message.
			copies := func(f func()) float64 {
				before, _ := memory()
				f()
				after, _ := memory()
				return float64(after-before) / float64(len(body))
			}
			var sending, receiving float64
			for i := range row.queues {
				q := amqpjms.Queue.Named("memory" + strconv.Itoa(i))
				sending = max(sending, copies(func() {
					_, err := c.Send(patiently(t), amqpjms.Producer{Destination: q}, &amqpjms.Message{Body: amqpjms.BytesBody(body)})
					require.NoError(t, err)
				}))
				receiving = max(receiving, copies(func() {
					require.NoError(t, c.Consume(patiently(t), amqpjms.Consumer{Destination: q}, &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, v amqpjms.View) error {
						got, err := v.Body()
						assert.True(t, err == nil && len(got.Data) == 1 && bytes.Equal(body, got.Data[0]), "the body differs: %v", err)
						return nil
					}))
				}))
			}
			const connection = 4 << 20 // for its buffers to grow
			assert.Less(t, sending, 1.1+connection/float64(len(body)), "one copy to encode")
			assert.Less(t, receiving, 2.2)

			idle := time.Now()
			_, kept := memory()
			for ; kept-atStart >= 8<<20 && time.Since(idle) < time.Minute; _, kept = memory() {
				time.Sleep(250 * time.Millisecond)
			}
			assert.Less(t, kept-atStart, 8<<20)
			t.Logf("sending allocates %.2f times the size, and receiving %.2f; %d KiB are kept after %v",
				sending, receiving, (kept-atStart)>>10, time.Since(idle).Round(100*time.Millisecond))
		})
	}
}
