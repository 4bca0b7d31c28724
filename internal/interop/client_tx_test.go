//go:build interop

package interop

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sendingTo returns a function for Transact that sends a text to each node.
func sendingTo(text string, nodes ...node) func(*amqpjms.Tx) error {
	return func(tx *amqpjms.Tx) error {
		for _, n := range nodes {
			if _, err := tx.Send(n.producer(), amqpjms.NewText(text)); err != nil {
				return err
			}
		}
		return nil
	}
}

// takeTexts removes and returns the texts of a queue.
func (s service) takeTexts(t *testing.T, q node) (texts []string) {
	in := s.mailbox(t, q.consumer())
	defer in.stop()
	s.sendTexts(t, q, "end")
	for text := textIn(in.next(t)); text != "end"; text = textIn(in.next(t)) {
		texts = append(texts, text)
	}
	return texts
}

// Transactions are tested on Artemis, Classic and Broker-J, and on no other broker. Where a broker's bug breaks the
// exactly-once guarantee, some messages of a Transact can arrive despite ErrNotSent.
//
// After ErrOutcomeUnknown, either all messages of a Transact have arrived or none, except where a broker's bug or a router
// breaks that guarantee.
func TestTxCommits(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, a, b := s.service(t), s.node(t, "a"), s.node(t, "b")
		texts := []string{"small", strings.Repeat("x", 70_000), strings.Repeat("y", 1<<20)}
		for _, text := range texts {
			require.NoError(t, c.Transact(patiently(t), sendingTo(text, a, b, s.topic(t, s.name))))
		}
		assert.True(t, slices.Equal(texts, c.takeTexts(t, a)))
		assert.True(t, slices.Equal(texts, c.takeTexts(t, b)))

		var calls sync.WaitGroup
		for range 100 { // with more links than Broker-J has sessions
			calls.Go(func() { assert.NoError(t, c.Transact(limitedTo(t, time.Minute), sendingTo("at once", a, b))) })
		}
		calls.Wait()
		assert.Len(t, c.takeTexts(t, b), 100)
		assert.Zero(t, c.Status().Reconnects)
	}, javaBrokers()...)
}

func TestTxUnsupported(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		c, q := s.service(t), s.node(t, "queue")
		c.sendTexts(t, q, "stays")
		assert.ErrorIs(t, c.Transact(patiently(t), sendingTo("no", q)), amqpjms.ErrUnsupported)
		assert.ErrorIs(t, c.ConsumeTx(patiently(t), q.consumer(), nil, func(context.Context, *amqpjms.Tx, amqpjms.View) error {
			t.Error("the handler ran")
			return nil
		}), amqpjms.ErrUnsupported)
		assert.Equal(t, []string{"stays"}, c.takeTexts(t, q))
		assert.Zero(t, c.Status().Reconnects)
	}, installedRabbitMQ())
}

func TestTxIsolatesDestinations(t *testing.T) {
	t.Parallel()
	for prefix, brokers := range map[string][]broker{
		"block.":     {strictActiveMQ(), installedBrokerJ(), installedArtemis()},
		"fail.":      {installedArtemis(), installedBrokerJ()},
		"missing.":   {installedArtemis(), installedBrokerJ()},
		"forbidden.": {installedArtemis()},
	} {
		t.Run(prefix, func(t *testing.T) {
			t.Parallel()
			on(t, func(t *testing.T, s *site) {
				c, in, out, dead, bad := s.service(t), s.node(t, "in"), s.node(t, "out"), s.node(t, "dead"), s.queue(t, prefix+s.name)
				if prefix == "missing." {
					bad.destination.Name = prefix + s.name
				}
				large, filler := strings.Repeat("x", 10_000), s.service(t)
				for err := error(nil); err == nil; {
					_, err = filler.Send(limitedTo(t, 5*time.Second), bad.producer(), amqpjms.NewText(large))
				}
				err := c.Transact(patiently(t), sendingTo(large, out, bad))
				require.ErrorIs(t, err, amqpjms.ErrNotSent)
				require.NotErrorIs(t, err, context.DeadlineExceeded)

				c.sendTexts(t, in, "1", "2", "3", "bad", "4", "5")
				o := &amqpjms.ConsumeOptions{Handlers: 4, Attempts: 2, DeadLetter: dead.destination, Limit: 6}
				require.NoError(t, c.ConsumeTx(limitedTo(t, time.Minute), in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
					assert.False(t, v.Redelivered())
					if textIn(v) == "bad" {
						return sendingTo(large, out, bad)(tx)
					}
					return tx.Forward(out.destination, v)
				}))
				assert.ElementsMatch(t, []string{"1", "2", "3", "4", "5"}, c.takeTexts(t, out))
				assert.Equal(t, []string{"bad"}, c.takeTexts(t, dead))
				assert.Empty(t, c.takeTexts(t, in))
				assert.Zero(t, c.Status().Reconnects)
			}, brokers...)
		})
	}
}

// The requester leaves when the replier already has a link to its queue.
func TestTxRepliesToDepartedRequester(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		replier, requester, in, out := s.service(t), s.service(t), s.node(t, "in"), s.node(t, "out")
		var asking sync.WaitGroup
		defer asking.Wait()
		asking.Go(func() {
			reply, err := requester.Request(patiently(t), in.producer(), amqpjms.NewText("stays"))
			assert.NoError(t, err)
			assert.Equal(t, "reply", textIn(reply))
			_, err = requester.Request(patiently(t), in.producer(), amqpjms.NewText("leaves"))
			assert.Error(t, err)
		})
		require.NoError(t, replier.ConsumeTx(patiently(t), in.consumer(), &amqpjms.ConsumeOptions{Limit: 2}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			if textIn(v) == "leaves" {
				requester.close(t)
				time.Sleep(500 * time.Millisecond)
			}
			return errors.Join(tx.Reply(v, amqpjms.NewText("reply")), sendingTo(textIn(v), out)(tx))
		}))
		assert.Equal(t, []string{"stays", "leaves"}, replier.takeTexts(t, out))
		assert.Empty(t, replier.takeTexts(t, in))
	}, javaBrokers()...)
}

// A frameCutter cuts a connection after a number of frames in one direction.
type frameCutter struct {
	toBroker bool
	left     atomic.Int32 // it cuts when this reaches 0
}

func (f *frameCutter) dial(ctx context.Context, network, address string) (net.Conn, error) {
	broker, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, here := net.Pipe()
	go func() {
		f.relay(broker, here, f.toBroker)
		here.Close()
		broker.(*net.TCPConn).CloseWrite() // so that the broker still reads the last frame
	}()
	go func() {
		f.relay(here, broker, !f.toBroker)
		here.Close()
		io.Copy(io.Discard, broker)
		broker.Close()
	}()
	return client, nil
}

func (f *frameCutter) relay(to, from net.Conn, counts bool) {
	for r := bufio.NewReader(from); ; {
		head, err := r.Peek(8)
		if err != nil {
			return
		}
		size := int64(binary.BigEndian.Uint32(head))
		if string(head[:4]) == "AMQP" {
			size = 8
		}
		if _, err := io.CopyN(to, r, size); err != nil || counts && size > 8 && f.left.Add(-1) == 0 {
			return
		}
	}
}

func TestTxCutAfterEachFrame(t *testing.T) {
	t.Parallel()
	for _, toBroker := range []bool{true, false} {
		t.Run(fmt.Sprint("toBroker=", toBroker), func(t *testing.T) {
			t.Parallel()
			on(t, func(t *testing.T, s *site) {
				other, in, a, b := s.service(t), s.node(t, "in"), s.node(t, "a"), s.node(t, "b")
				results := map[string]error{}
				eachFrame := func(name string, run func(c service, text string, arm func()) error) {
					for frames, cut := int32(1), true; cut; frames++ {
						cutter, text := &frameCutter{toBroker: toBroker}, fmt.Sprint(name, frames)
						c := s.serviceWith(t, amqpjms.ClientOptions{DialContext: cutter.dial})
						results[text] = run(c, text, sync.OnceFunc(func() { cutter.left.Store(frames) }))
						cut = cutter.left.Swap(0) <= 0
						c.close(t)
					}
				}
				eachFrame("Transact", func(c service, text string, arm func()) error {
					arm()
					return c.Transact(patiently(t), sendingTo(text, a, b))
				})
				// If a cut leaves no message to come back, UntilEmpty waits for over a minute. So the call is
				// stopped a while after its commit has shown on a third queue.
				done := s.node(t, "done")
				commits := other.mailbox(t, done.consumer())
				eachFrame("ConsumeTx", func(c service, text string, arm func()) error {
					other.sendTexts(t, in, text)
					ctx, stop := context.WithCancel(patiently(t))
					defer stop()
					ended := make(chan error, 1)
					go func() {
						ended <- c.ConsumeTx(ctx, in.consumer(), &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
							arm()
							return sendingTo(textIn(v), a, b, done)(tx)
						})
					}()
					commits.expect(t, text)
					time.AfterFunc(2*time.Second, stop)
					if err := <-ended; err != nil {
						require.ErrorIs(t, err, context.Canceled)
					}
					return nil
				})
				got := other.takeTexts(t, a)
				assert.ElementsMatch(t, got, other.takeTexts(t, b), "all or nothing")
				assert.Len(t, slices.Compact(slices.Sorted(slices.Values(got))), len(got), "duplicates in %v", got)
				assert.Empty(t, other.takeTexts(t, in))
				for text, err := range results {
					if !errors.Is(err, amqpjms.ErrOutcomeUnknown) {
						assert.Equal(t, err == nil, slices.Contains(got, text), "%s: %v", text, err)
						assert.Equal(t, err != nil, errors.Is(err, amqpjms.ErrNotSent), "%s: %v", text, err)
					}
				}
			}, javaBrokers()...)
		})
	}
}
