//go:build interop

package interop

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// oneGroup returns the serials below count, and their messages.
func oneGroup(count serial) (ns []serial, ms []*amqpjms.Message) {
	for n := range count {
		ns, ms = append(ns, n), append(ms, n.inGroup("one"))
	}
	return ns, ms
}

func (s service) sendAll(t *testing.T, to node, ms []*amqpjms.Message) {
	t.Helper()
	_, err := s.SendAll(patiently(t), to.producer(), ms)
	require.NoError(t, err)
}

// requireEmpty requires that a new message is the first of its queue.
func (s service) requireEmpty(t *testing.T, q node) {
	t.Helper()
	s.sendTexts(t, q, "the end")
	s.mailbox(t, q.consumer()).expect(t, "the end").stop()
}

// The ledger's calls are short. This one is interrupted while it still has messages to start.
//
// The Client has no pre-settled (fire-and-forget) sends. A program can use SendAll with the mode NonPersistent instead, or
// send pre-settled messages with go-amqp on its own connection.
func TestSendAllInterrupted(t *testing.T) {
	run := func(name string, interrupt func(proxy *faultProxy, cancel func())) {
		t.Run(name, func(t *testing.T) {
			onQueues(t, func(t *testing.T, s *site, q node) {
				const count, interruptAt = 10_000, 1500
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				b, reached, resume := newBook(count, func(serial) int { return 0 }), make(chan struct{}), make(chan struct{})
				pause := sync.OnceFunc(func() { close(reached); <-resume })
				proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
					return proxyTaps{toBroker: scanSerials(func(n serial) {
						b.with(func() { b.transferred(n) })
						if n == interruptAt {
							pause()
						}
					})}
				})
				go func() {
					defer close(resume)
					select {
					case <-reached:
						interrupt(proxy, cancel)
					case <-ctx.Done():
					}
				}()
				outbox := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
				ns, ms := oneGroup(count)
				results, err := outbox.SendAll(ctx, q.producer(), ms)
				require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
				require.Len(t, results, count)
				assert.NoError(t, results[0].Err)
				assert.ErrorIs(t, results[count-1].Err, amqpjms.ErrNotSent)
				outbox.close(t)
				require.Eventually(t, proxy.idle, patience, time.Millisecond)
				b.sentAll(ns, results, err)

				sink := s.service(t)
				sink.send(t, q.producer(), serial(count).inGroup("one"))
				in, link := sink.mailbox(t, q.consumer()), newInbox()
				for want := serial(0); ; want++ {
					v := in.next(t)
					n := must(serialOf(v))
					if n == count {
						break
					}
					require.Equal(t, want, n, "order in the queue")
					e := &b.entries[n]
					e.arrivedIn, e.calls, e.handled, e.received = link, 1, 1, must(v.MessageID())
				}
				b.check(t)
			})
		})
	}
	run("cut", func(proxy *faultProxy, _ func()) { proxy.cut() })
	run("cancelled", func(_ *faultProxy, cancel func()) { cancel() })
}

// On Classic, a batch of over 200 messages may not fill, because the broker can pause at that number until some are
// accepted. A short BatchWait limits the delay.
func TestBatchGivesUpOnlyItsBadMessage(t *testing.T) {
	t.Parallel()
	const size, bad = 500, 317
	run := func(name string, failure error) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onQueues(t, func(t *testing.T, s *site, q node) {
				c, dead := s.service(t), s.node(t, "dead")
				ns, ms := oneGroup(size)
				c.sendAll(t, q, ms)
				var handled []serial
				var sizes []int
				// ActiveMQ Classic can take 30 s to fill the batch.
				require.NoError(t, c.ConsumeBatches(limitedTo(t, 2*time.Minute), q.consumer(), &amqpjms.ConsumeOptions{
					Handlers: 4, Batch: size, BatchWait: time.Hour, Limit: size, Attempts: 2, DeadLetter: dead.destination,
					Backoff: func(int) time.Duration { return time.Millisecond },
				}, func(_ context.Context, views []amqpjms.View) error {
					batch := must(serialsOf(views))
					sizes = append(sizes, len(batch))
					if slices.Contains(batch, bad) {
						return failure
					}
					handled = append(handled, batch...)
					return nil
				}))
				require.Equal(t, slices.Delete(ns, bad, bad+1), handled)
				assert.Equal(t, size, sizes[0], "the first of the batches %v", sizes)
				c.sendTexts(t, dead, "the end")
				c.mailbox(t, dead.consumer()).expect(t, serial(bad).text(), "the end")
				c.requireEmpty(t, q)
			})
		})
	}
	run("permanent", amqpjms.Permanent(errors.New("bad row")))
	run("last attempt", errors.New("bad row"))
}

// A quorum queue counts each return of a prefetched message, and gives it up after 20.
//
// A sent message cannot be canceled, but unless it is delayed, a consumer can remove it with a selector on its id and a
// Limit of 1.
func TestLimitTakesNoOtherMessage(t *testing.T) {
	onQueues(t, func(t *testing.T, s *site, q node) {
		var deliveries atomic.Int32
		proxy := startFaultProxy(t, s.hostPort, func() proxyTaps {
			return proxyTaps{toClient: scanSerials(func(serial) { deliveries.Add(1) })}
		})
		c := dialService(t, s.broker.urlAt("amqp", proxy.hostPort), amqpjms.ClientOptions{})
		ns, ms := oneGroup(100)
		c.sendAll(t, q, ms)
		for _, n := range ns {
			var got []amqpjms.View
			require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, v amqpjms.View) error {
				got = append(got, v)
				return nil
			}))
			require.Equal(t, []serial{n}, must(serialsOf(got)))
			require.EqualValues(t, 1, got[0].DeliveryCount(), "deliveries of message %d", n)
		}
		c.requireEmpty(t, q)
		assert.EqualValues(t, len(ns), deliveries.Load(), "deliveries on the wire")
	})
}
