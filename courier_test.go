package amqpjms

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errNoStock = errors.New("out of stock")

func dialCourier(t *testing.T, socket net.Conn) *Courier {
	conn, _ := dialOwn(t, socket)
	return NewCourier(conn)
}

// defaultLog records slog's default output until the test ends, which must therefore not be a parallel one.
func defaultLog(t *testing.T) (logged func() string) {
	text := new(sharedText)
	output, level := log.Writer(), slog.SetLogLoggerLevel(slog.LevelInfo)
	log.SetOutput(text)
	t.Cleanup(func() {
		slog.SetLogLoggerLevel(level)
		log.SetOutput(output)
	})
	return text.String
}

// A sharedText is a strings.Builder for several goroutines.
type sharedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *sharedText) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *sharedText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// fromOrders returns m as a consumer of the queue orders receives it.
func fromOrders(t *testing.T, peer Peer, m *amqp.Message) View {
	encoded, err := m.MarshalBinary()
	require.NoError(t, err)
	m = new(amqp.Message)
	require.NoError(t, m.UnmarshalBinary(encoded))
	return Consumer{Peer: peer, Destination: Queue.Named("orders")}.View(m, time.Now())
}

func TestCourierDeadLetterKeepsAnyBody(t *testing.T) {
	never, described := time.UnixMilli(math.MinInt64+1000), new(amqp.Message)
	require.NoError(t, described.UnmarshalBinary([]byte("\x00\x53\x77\x00\xa3\x03a:b\x41")))
	described, err := Forwarder{}.Forward(described, time.Now()) // so that go-amqp writes the symbol
	require.NoError(t, err)
	fatal := &amqp.Message{Annotations: amqp.Annotations{"note": "a"}, Value: "a"} // RabbitMQ cannot take it
	wrapped, err := fatal.MarshalBinary()
	require.NoError(t, err)
	for name, row := range map[string]struct {
		sent *amqp.Message
		body string
	}{
		"null":           {&amqp.Message{Value: amqp.Null{}}, "\x00\x53\x77\x40"},
		"data and value": {&amqp.Message{Data: [][]byte{[]byte("a")}, Value: "a"}, "\x00\x53\x75\xa0\x01a\x00\x53\x77\xa1\x01a"},
		"no bytes":       {&amqp.Message{Properties: &amqp.MessageProperties{ContentType: new("application/octet-stream")}}, "\x00\x53\x75\xa0\x00"},
		"described":      {described, "\x00\x53\x77\x00\xa3\x03a:b\x41"},
		"never expires":  {&amqp.Message{Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &never}, Value: "a"}, "\x00\x53\x77\xa1\x01a"},
		"relative delay": {&amqp.Message{Annotations: amqp.Annotations{AnnotationDeliveryDelay: 1000}, Value: "a"}, "\x00\x53\x77\xa1\x01a"},
		"fatal":          {fatal, "\x00\x53\x75\xa0" + string(rune(len(wrapped))) + string(wrapped)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := new(amqptest.Broker)
				c := dialCourier(t, broker.Dial())
				require.NoError(t, c.DeadLetter(t.Context(), fromOrders(t, RabbitMQ(), row.sent), Queue.Named("dead"), errNoStock))
				var raw RawMessage
				require.NoError(t, raw.Parse(broker.Messages("/queues/dead")[0]))
				assert.Equal(t, row.body, string(raw.Body))
				notes := lastIn(t, broker, "/queues/dead").ApplicationProperties
				assert.Equal(t, []any{"out of stock", "orders"}, []any{notes["DeadLetterReason"], notes["DeadLetterSource"]})
			})
		})
	}
}

// failingLetters returns a broker that fails each message for the queue dead in one way, for nine minutes.
func failingLetters(t *testing.T, fault string) *amqptest.Broker {
	end := time.Now().Add(9 * time.Minute)
	has := func(f string) bool { return f == fault && time.Now().Before(end) }
	broker := &amqptest.Broker{
		Product: announcedArtemis,
		Answer: func(a amqptest.Attach) (answer amqptest.Answer) {
			if a.Address != "dead" {
				return answer
			}
			assert.Equal(t, []string{"queue"}, a.Capabilities, "or Artemis makes a topic of a new name")
			if has("missing") {
				answer.Refuse = "amqp:not-found"
			}
			answer.Blocked = has("full")
			return answer
		},
		Outcome: func(string, []byte) []byte {
			switch {
			case has("released"): // go-amqp's Send returns nil
				return amqptest.Released()
			case has("refused"):
				return amqptest.Rejected()
			}
			return amqptest.Accepted()
		},
	}
	room := time.AfterFunc(time.Until(end), func() { broker.Unblock("dead") })
	t.Cleanup(func() { room.Stop() })
	return broker
}

var letterFaults = []string{"missing", "full", "released", "refused"}

// A program that returned the message would use up the broker's delivery limit.
func TestCourierDeadLetterOutlastsAnOutage(t *testing.T) {
	for _, fault := range letterFaults {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := failingLetters(t, fault)
				c, logged := dialCourier(t, broker.Dial()), defaultLog(t)
				send := func(ctx context.Context) error {
					return c.DeadLetter(ctx, fromOrders(t, Peer{}, &amqp.Message{Value: "a"}), Queue.Named("dead"), errNoStock)
				}
				require.ErrorIs(t, send(endingIn(t, time.Minute)), context.DeadlineExceeded)
				require.Empty(t, broker.Messages("dead"))
				assert.Regexp(t, "ERROR amqpjms: cannot move a message .*orders.*dead.*out of stock", logged())
				assert.NotContains(t, logged(), "deadline", "the caller gets that error")

				require.NoError(t, send(t.Context()))
				require.Len(t, broker.Messages("dead"), 1)
				before := logged()
				time.Sleep(time.Hour)
				assert.Equal(t, before, logged(), "a stored letter is not reported as waiting")
			})
		})
	}
}

func TestCourierDeadLetterFailsOnlyIfAnotherTryCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, dead := failingLetters(t, "refused"), Queue.Named("dead")
		c := dialCourier(t, broker.Dial())
		good := fromOrders(t, Peer{}, &amqp.Message{Value: "a"})
		broken := fromOrders(t, Peer{}, &amqp.Message{Value: "a"})
		broken.Message.ApplicationProperties = map[string]any{"user": "\xff"}
		assert.ErrorIs(t, c.DeadLetter(t.Context(), broken, dead, errNoStock), ErrUnsendable)

		for name, err := range map[string]error{
			"no queue":      c.DeadLetter(t.Context(), broken, Destination{}, errNoStock),
			"the source":    c.DeadLetter(t.Context(), broken, Queue.Named("orders"), errNoStock),
			"a topic":       c.DeadLetter(t.Context(), broken, Topic.Named("dead"), errNoStock),
			"no source":     c.DeadLetter(t.Context(), View{Message: broken.Message}, dead, errNoStock),
			"a wildcard":    c.DeadLetter(t.Context(), Consumer{Destination: Queue.Named("#")}.View(broken.Message, time.Now()), dead, errNoStock),
			"a bad name":    c.DeadLetter(t.Context(), broken, Queue.Named("a::b::c"), errNoStock),
			"the zero View": c.DeadLetter(t.Context(), View{}, dead, errNoStock),
			"no message":    c.DeadLetter(t.Context(), Consumer{Destination: Queue.Named("orders")}.View(nil, time.Now()), dead, errNoStock),
			"no connection": NewCourier(nil).DeadLetter(t.Context(), broken, dead, errNoStock),
		} {
			assert.ErrorIs(t, err, ErrNotSent, name)
			assert.NotErrorIs(t, err, ErrUnsendable, "a wrong setting must not reject every message: %s", name)
		}

		time.AfterFunc(time.Minute, broker.Cut)
		began := time.Now()
		assert.ErrorAs(t, c.DeadLetter(t.Context(), good, dead, errNoStock), new(*amqp.ConnError))
		assert.Equal(t, time.Minute, time.Since(began))
	})
}

func TestCourierDeadLetterSurvivesAReasonThatPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		original := fromOrders(t, Artemis(), &amqp.Message{Value: "a"})
		require.NoError(t, dialCourier(t, broker.Dial()).DeadLetter(t.Context(), original, Queue.Named("dead"), (*net.OpError)(nil)))
		assert.Contains(t, lastIn(t, broker, "dead").ApplicationProperties["DeadLetterReason"], "nil pointer")
	})
}

func workersWithLetters(c *Courier) *Workers {
	return &Workers{
		Consumer: Consumer{Peer: Artemis(), Destination: Queue.Named("orders")}, Handlers: 1, Held: 8, Retries: 2,
		DeadLetter: Queue.Named("dead"), Courier: c, Logger: slog.New(slog.DiscardHandler),
	}
}

func TestWorkersKeepAMessageUntilItsLetterIsStored(t *testing.T) {
	for _, fault := range letterFaults {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var returns atomic.Int64
				broker := failingLetters(t, fault)
				broker.Redeliver = func(m []byte, _ bool) []byte {
					returns.Add(1)
					return m
				}
				for _, body := range []string{"failing", "bad", "rejected", "good"} {
					encoded, err := (&amqp.Message{Value: body}).MarshalBinary()
					require.NoError(t, err)
					broker.Publish("orders", encoded)
				}
				c := dialCourier(t, broker.Dial())
				w, calls, logged := workersWithLetters(c), map[any]int{}, defaultLog(t)
				w.Logger = slog.Default()
				open, err := w.Consumer.Open(t.Context(), c.conn, 1, -1)
				require.NoError(t, err)
				require.ErrorIs(t, w.Run(endingIn(t, time.Hour), open.Receiver, func(_ context.Context, v View) (Outcome, error) {
					calls[v.Message.Value]++
					return map[any]Outcome{"rejected": Rejected}[v.Message.Value], map[any]error{"failing": errNoStock, "bad": Permanent(errNoStock)}[v.Message.Value]
				}), context.DeadlineExceeded)
				require.NoError(t, open.Leave(t.Context()))

				assert.Equal(t, map[any]int{"failing": 3, "bad": 1, "rejected": 1, "good": 1}, calls)
				assert.Zero(t, returns.Load())
				assert.Empty(t, broker.Messages("orders"))
				assert.Len(t, broker.Messages("dead"), 3)
				assert.Regexp(t, "ERROR amqpjms: cannot move a message .*dead.*out of stock", logged())
				assert.Equal(t, 3, strings.Count(logged(), "ERROR amqpjms: message given up and moved"))
			})
		})
	}
}

// A handler's error counts, whatever outcome it returns beside it.
func TestWorkersRetryAnErrorBesideRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		ordersOn(t, broker, "bad")
		c := dialCourier(t, broker.Dial())
		w, calls := workersWithLetters(c), 0
		open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
		_ = w.Run(endingIn(t, time.Hour), open.Receiver, func(context.Context, View) (Outcome, error) {
			calls++
			return Rejected, errNoStock
		})
		require.NoError(t, open.Leave(t.Context()))
		assert.Equal(t, 1+w.Retries, calls)
		assert.Equal(t, "out of stock", lastIn(t, broker, "dead").ApplicationProperties["DeadLetterReason"])
	})
}

// The message is too large for the dead-letter queue.
func TestWorkersRejectAnUnsendableLetterOnlyIfTheBrokerKeepsIt(t *testing.T) {
	for peer, left := range map[Peer]int{Artemis(): 0, RabbitMQ(): 1} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer {
				return amqptest.Answer{MaxMessage: map[bool]int{false: 10}[a.Receiver]}
			}}
			encoded, err := (&amqp.Message{Value: "a"}).MarshalBinary()
			require.NoError(t, err)
			broker.Publish(peer.QueuePrefix+"orders", encoded)
			c := dialCourier(t, broker.Dial())
			w := workersWithLetters(c)
			w.Consumer.Peer = peer
			open, err := w.Consumer.Open(t.Context(), c.conn, 1, -1)
			require.NoError(t, err)
			_ = w.Run(endingIn(t, time.Hour), open.Receiver, func(context.Context, View) (Outcome, error) { return Rejected, nil })
			require.NoError(t, open.Leave(t.Context()))
			assert.Len(t, broker.Messages(peer.QueuePrefix+"orders"), left, peer.Product)
		})
	}
}

func TestWorkersRefuseAnUnsafeDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dialCourier(t, new(amqptest.Broker).Dial())
		open, err := workersWithLetters(c).Consumer.Open(t.Context(), c.conn, 1, -1)
		require.NoError(t, err)
		handle := func(context.Context, View) (Outcome, error) { return Accepted, nil }
		for want, change := range map[string]func(*Workers){
			"own queue":    func(w *Workers) { w.DeadLetter = w.Consumer.Destination },
			"want a queue": func(w *Workers) { w.DeadLetter = Topic.Named("dead") },
			"Failed":       func(w *Workers) { w.Failed = func(View, error) Outcome { return Rejected } },
			"pre-settled":  func(w *Workers) { w.Consumer.PreSettled = true },
			"Courier":      func(w *Workers) { w.Courier = nil },
			"NewCourier":   func(w *Workers) { w.DeadLetter, w.Courier = Destination{}, new(Courier) },
			"browser":      func(w *Workers) { w.Consumer.Browse = true },
		} {
			w := workersWithLetters(c)
			change(w)
			assert.ErrorContains(t, w.Run(t.Context(), open.Receiver, handle), want)
		}
	})
}

// ordersOn puts text messages in the queue orders.
func ordersOn(t *testing.T, broker *amqptest.Broker, bodies ...string) {
	for _, body := range bodies {
		broker.Publish("orders", must((&amqp.Message{Value: body}).MarshalBinary()))
	}
	require.Len(t, broker.Messages("orders"), len(bodies))
}

// Like Classic, the broker keeps each letter until its queue has room. So a second try would be a duplicate.
func TestAFullDeadLetterQueueHoldsUpNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const poisons = 2 * maxOutlets
		hasRoom := time.Now().Add(5 * time.Minute)
		broker := &amqptest.Broker{Lag: func(address string) time.Duration {
			return map[string]time.Duration{"dead": time.Until(hasRoom)}[address]
		}}
		ordersOn(t, broker, append(slices.Repeat([]string{"bad"}, poisons), "good")...)
		c := dialCourier(t, broker.Dial())
		w := workersWithLetters(c)
		w.Held = 100
		open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
		began, answered := time.Now(), time.Hour
		_ = w.Run(endingIn(t, 6*time.Minute), open.Receiver, func(ctx context.Context, v View) (Outcome, error) {
			if v.Message.Value == "bad" {
				return Rejected, nil
			}
			err := c.Reply(ctx, requestFrom("replies", Queue), &amqp.Message{Value: "a"})
			answered = time.Since(began)
			return Accepted, err
		})
		require.NoError(t, open.Leave(t.Context()))
		assert.LessOrEqual(t, answered, poisons*time.Second)
		assert.Empty(t, broker.Messages("orders"))
		assert.Len(t, broker.Messages("dead"), poisons)
	})
}

func TestCourierShortensALetterThatIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{MaxMessage: 1200} }}
		c := dialCourier(t, broker.Dial())
		send := func(size int) error {
			original := fromOrders(t, Artemis(), &amqp.Message{Value: strings.Repeat("a", size)})
			return c.DeadLetter(t.Context(), original, Queue.Named("dead"), errors.New(strings.Repeat("b", 300)))
		}
		require.NoError(t, send(1000))
		notes := lastIn(t, broker, "dead").ApplicationProperties
		assert.Equal(t, []any{nil, "orders"}, []any{notes["DeadLetterReason"], notes["DeadLetterSource"]})
		assert.ErrorIs(t, send(1200), ErrUnsendable)
	})
}

// The broker has a limit that it does not announce, and closes the link for each larger letter. Letters that shared the link
// could not tell which of them is too large, and would keep failing each other.
func TestCourierTellsWhichOfSeveralLettersIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1000
		var isUnanswered atomic.Bool
		broker := new(amqptest.Broker)
		broker.Outcome = func(_ string, letter []byte) []byte {
			assert.False(t, isUnanswered.Swap(len(letter) > limit), "a letter has followed one that has no answer yet")
			if len(letter) <= limit {
				return amqptest.Accepted()
			}
			time.AfterFunc(time.Second, func() {
				isUnanswered.Store(false)
				broker.CloseWith("dead", amqptest.Failure("amqp:link:message-size-exceeded", nil))
			})
			return amqptest.NoAnswer()
		}
		c := dialCourier(t, broker.Dial())
		var calls sync.WaitGroup
		for _, size := range []int{limit, 1, limit} {
			calls.Go(func() {
				original := fromOrders(t, Artemis(), &amqp.Message{Value: strings.Repeat("a", size)})
				err := c.DeadLetter(endingIn(t, time.Minute), original, Queue.Named("dead"), errNoStock)
				assert.Equal(t, size == limit, err != nil, err)
				assert.Equal(t, size == limit, errors.Is(err, ErrUnsendable), err)
			})
		}
		calls.Wait()
	})
}

// The Courier has a connection of its own, so the receiver goes on working.
func TestWorkersStopWithTheirCourier(t *testing.T) {
	for want, end := range map[string]func(*Courier){
		"the Courier is closed":              func(c *Courier) { _ = c.Close(context.Background()) },
		"the Courier's connection has ended": func(c *Courier) { _ = c.conn.Close() },
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := failingLetters(t, "missing")
				ordersOn(t, broker, "bad")
				conn, _ := dialOwn(t, broker.Dial())
				w := workersWithLetters(dialCourier(t, broker.Dial()))
				time.AfterFunc(time.Minute, func() { end(w.Courier) })
				began, calls := time.Now(), 0
				for range 2 { // the second Run begins after the end
					open := must(w.Consumer.Open(t.Context(), conn, 1, -1))
					err := w.Run(t.Context(), open.Receiver, func(context.Context, View) (Outcome, error) {
						calls++
						return Rejected, nil
					})
					require.ErrorContains(t, err, want)
					require.NotErrorIs(t, err, context.Canceled, "a caller would take it for a graceful shutdown")
					require.NoError(t, open.Leave(t.Context()))
				}
				assert.Less(t, time.Since(began), time.Minute+time.Second)
				assert.Equal(t, 1, calls)
				assert.Len(t, broker.Messages("orders"), 1)
			})
		})
	}
}

// Close comes at each step of each kind of call. The broker stores the messages, but answers none.
func TestCourierCloseEndsItsCallsAndSessions(t *testing.T) {
	for step := range 16 {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{NeverSettles: true}
			conn, session := dialOwn(t, slowSocket{broker.Dial()})
			sender := must(Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session))
			c, m := NewCourier(conn), &amqp.Message{Value: "a"}
			calls := []func() error{
				func() error { return c.Reply(t.Context(), requestFrom("replies", Queue), m) },
				func() error {
					return c.DeadLetter(t.Context(), fromOrders(t, Peer{}, m), Queue.Named("dead"), errNoStock)
				},
				func() error {
					_, err := c.Request(t.Context(), sender, m)
					return err
				},
			}
			var running sync.WaitGroup
			for _, call := range slices.Repeat(calls, 6) {
				running.Go(func() {
					err := call()
					assert.ErrorIs(t, err, ErrClosed)
					assert.NotErrorIs(t, err, context.Canceled)
					assert.NotEqual(t, errors.Is(err, ErrNotSent), errors.Is(err, ErrOutcomeUnknown), err)
				})
			}
			time.Sleep(time.Duration(step*step) * 2 * time.Millisecond)
			require.NoError(t, c.Close(t.Context()))
			running.Wait()
			assert.Equal(t, 1, framesNamed(broker, "begin")-framesNamed(broker, "end"), "the user's session")
			for _, call := range calls {
				err := call()
				assert.ErrorIs(t, err, ErrClosed)
				assert.ErrorIs(t, err, ErrNotSent)
			}
			assert.NoError(t, c.Close(t.Context()))
			assert.NoError(t, sender.Close(t.Context()))
		})
	}
}

func TestCourierOpensNothingUntilItIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		conn, _ := dialOwn(t, broker.Dial())
		broker.ForgetFrames()
		require.NoError(t, NewCourier(conn).Close(t.Context()))
		synctest.Wait()
		assert.Empty(t, broker.Frames())
	})
}

// The end of a session during an attach can stall Artemis.
func TestCourierCloseWaitsForAnAttachAsLongAsItMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(amqptest.Attach) amqptest.Answer { return amqptest.Answer{Silence: true} }}
		c := dialCourier(t, broker.Dial())
		require.ErrorIs(t, c.Reply(endingIn(t, time.Second), requestFrom("replies", Queue), &amqp.Message{Value: "a"}), ErrNotSent)
		require.ErrorIs(t, c.Close(endingIn(t, time.Second)), context.DeadlineExceeded)
		assert.Zero(t, framesNamed(broker, "end"))
		require.NoError(t, c.Close(t.Context()))
		assert.Equal(t, 1, framesNamed(broker, "end"))
	})
}

// The connection drops while the message awaits its outcome on a kept link, as when a broker is killed.
func TestCourierClaimsNoErrNotSentForAStoredMessage(t *testing.T) {
	m := &amqp.Message{Value: "a"}
	for name, send := range map[string]func(*testing.T, *Courier) error{
		"reply": func(t *testing.T, c *Courier) error { return c.Reply(t.Context(), requestFrom("q", Queue), m) },
		"letter": func(t *testing.T, c *Courier) error {
			return c.DeadLetter(t.Context(), fromOrders(t, Peer{}, m), Queue.Named("q"), errNoStock)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cuts atomic.Bool
				broker := &amqptest.Broker{CutsAfter: func(f amqptest.Frame, _ bool) bool { return f.Name == "transfer" && cuts.Load() }}
				c := dialCourier(t, broker.Dial())
				require.NoError(t, send(t, c))
				cuts.Store(true)
				err := send(t, c)
				require.Len(t, broker.Messages("q"), 2)
				assert.ErrorIs(t, err, ErrOutcomeUnknown)
				assert.NotErrorIs(t, err, ErrNotSent)
			})
		})
	}
}

// The queue has room again after a minute. That is shortly before the stop, or during a stop that waits for a handler.
func TestWorkersAcceptAMessageAsSoonAsItsLetterIsStored(t *testing.T) {
	for _, stop := range []time.Duration{61 * time.Second, 59 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			hasRoom := time.Now().Add(time.Minute)
			broker := &amqptest.Broker{Lag: func(string) time.Duration { return time.Until(hasRoom) }}
			ordersOn(t, broker, "slow", "1", "2", "3", "4", "5")
			c := dialCourier(t, broker.Dial())
			w := workersWithLetters(c)
			w.Handlers, w.Backoff = 2, func(int) time.Duration { return time.Hour }
			open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
			_ = w.Run(endingIn(t, stop), open.Receiver, func(_ context.Context, v View) (Outcome, error) {
				if v.Message.Value != "slow" {
					return Rejected, nil
				}
				time.Sleep(2 * time.Minute)
				if stop > time.Minute {
					assert.Equal(t, 5, framesNamed(broker, "disposition"), "long before their Backoff ends")
				}
				return Accepted, nil
			})
			require.NoError(t, open.Leave(t.Context()))
			assert.Len(t, broker.Messages("dead"), 5)
			assert.Empty(t, broker.Messages("orders"))
		})
	}
}

func TestAFullDeadLetterQueueHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Blocked: a.Address == "full"} }}
		c, original := dialCourier(t, broker.Dial()), fromOrders(t, Peer{}, &amqp.Message{Value: "a"})
		var letters sync.WaitGroup
		for range maxOutlets {
			letters.Go(func() {
				assert.ErrorIs(t, c.DeadLetter(endingIn(t, time.Minute), original, Queue.Named("full"), errNoStock), context.DeadlineExceeded)
			})
		}
		synctest.Wait()
		assert.NoError(t, c.DeadLetter(endingIn(t, time.Second), original, Queue.Named("other"), errNoStock))
		letters.Wait()
	})
}

// The queue takes the letter after 10 s, which is too soon for an error in the log, or never. The run stops after 20 s.
func TestWorkersAcceptNoMessageWhoseLetterStillWaits(t *testing.T) {
	for lag, left := range map[time.Duration]int{10 * time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{Lag: func(string) time.Duration { return lag }}
			ordersOn(t, broker, "bad")
			c, logged := dialCourier(t, broker.Dial()), defaultLog(t)
			w := workersWithLetters(c)
			w.Logger = slog.Default()
			open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
			_ = w.Run(endingIn(t, 20*time.Second), open.Receiver, func(context.Context, View) (Outcome, error) { return Rejected, nil })
			require.NoError(t, open.Leave(t.Context()))
			assert.Len(t, broker.Messages("orders"), left)
			assert.NotContains(t, logged(), "cannot move")
		})
	}
}

// Reply fails at once after Close, and the run may not have begun to stop. RabbitMQ would delete the rejected request.
func TestWorkersGiveUpOnNoMessageBecauseTheirCourierIsClosed(t *testing.T) {
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			broker := new(amqptest.Broker)
			ordersOn(t, broker, "order")
			c := dialCourier(t, broker.Dial())
			w := workersWithLetters(c)
			w.Retries, w.DeadLetter, w.Failed = 0, Destination{}, func(View, error) Outcome { return Rejected }
			open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
			require.ErrorIs(t, w.Run(t.Context(), open.Receiver, func(ctx context.Context, _ View) (Outcome, error) {
				_ = c.Close(endingIn(t, 0))
				return Accepted, c.Reply(ctx, requestFrom("replies", Queue), &amqp.Message{Value: "a"})
			}), ErrClosed)
			require.NoError(t, open.Leave(t.Context()))
			require.Len(t, broker.Messages("orders"), 1)
		})
	}
}

// The letters queue up, because the broker is slower than the handlers.
func TestAStopOfWorkersDuplicatesNoLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orders = 200
		broker := &amqptest.Broker{Lag: func(string) time.Duration { return 100 * time.Millisecond }}
		ordersOn(t, broker, slices.Repeat([]string{"bad"}, orders)...)
		c := dialCourier(t, broker.Dial())
		w := workersWithLetters(c)
		w.Handlers, w.Held = 32, 64
		open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
		_ = w.Run(endingIn(t, 2050*time.Millisecond), open.Receiver, func(context.Context, View) (Outcome, error) { return Rejected, nil })
		require.NoError(t, open.Leave(t.Context()))
		time.Sleep(time.Minute)
		assert.NotEmpty(t, broker.Messages("orders"))
		assert.Equal(t, orders, len(broker.Messages("orders"))+len(broker.Messages("dead")))
	})
}
