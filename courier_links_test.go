package amqpjms

import (
	"context"
	"strconv"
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

// This file tests how a Courier shares and replaces its links and sessions.

// answerOn sends a reply to a queue.
func answerOn(ctx context.Context, c *Courier, queue string) error {
	return c.Reply(ctx, requestFrom(queue, Queue), &amqp.Message{Value: "a"})
}

// The broker ends the session instead of answering the reply.
func TestCourierTriesAgainUnlessTheEndOfASessionIsAboutItsMessage(t *testing.T) {
	forbidden := amqptest.Failure("amqp:unauthorized-access", nil)
	for name, row := range map[string]struct {
		earlier      []string // the queues of earlier replies
		failure      []byte
		refusesLater bool
		tries        int
		want         error
	}{
		"a new session":           {failure: forbidden, tries: 1, want: ErrOutcomeUnknown},
		"an end without an error": {tries: 2},
		"a kept link":             {earlier: []string{"q"}, failure: forbidden, tries: 2},
		"a kept session":          {earlier: []string{"1", "2", "3", "4", "5", "6", "7", "8"}, failure: forbidden, tries: 2},
		"a refused second try":    {refusesLater: true, tries: 1, want: ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isSilent, refuses atomic.Bool
				broker := &amqptest.Broker{
					Outcome: func(string, []byte) []byte {
						return map[bool][]byte{true: amqptest.NoAnswer(), false: amqptest.Accepted()}[isSilent.Load()]
					},
					Answer: func(amqptest.Attach) amqptest.Answer {
						return map[bool]amqptest.Answer{true: {Refuse: "amqp:internal-error"}}[refuses.Load()]
					},
				}
				c := dialCourier(t, broker.Dial())
				for _, queue := range row.earlier {
					require.NoError(t, answerOn(t.Context(), c, queue))
				}
				broker.ForgetFrames()
				isSilent.Store(true)
				time.AfterFunc(time.Second, func() {
					isSilent.Store(false)
					refuses.Store(row.refusesLater)
					broker.EndSessions("q", row.failure)
				})
				err := answerOn(t.Context(), c, "q")
				assert.ErrorIs(t, err, row.want)
				assert.NotErrorIs(t, err, ErrNotSent)
				assert.Equal(t, row.tries, framesNamed(broker, "transfer"))

				refuses.Store(false)
				assert.NoError(t, answerOn(t.Context(), c, "q"))
			})
		})
	}
}

// Broker-J can close a connection that begins a session just after the end of another.
func TestCourierPausesAfterTheEndOfASessionOnlyOnBrokerJ(t *testing.T) {
	type rig struct {
		*Courier
		broker *amqptest.Broker
		ask    func() // opens the temporary queue, if there is none
	}
	for name, steps := range map[string]func(*testing.T, rig){
		"a reply after the broker's end": func(t *testing.T, g rig) {
			require.NoError(t, answerOn(t.Context(), g.Courier, "q"))
			g.broker.EndSessions("q", amqptest.Failure("amqp:internal-error", nil))
			synctest.Wait()
			require.NoError(t, answerOn(t.Context(), g.Courier, "q"))
		},
		"a request after a lost queue": func(_ *testing.T, g rig) {
			g.ask()
			g.broker.Delete(g.replies.destination.Address)
			synctest.Wait()
			g.ask()
		},
		"a ping after a ping": func(t *testing.T, g rig) {
			require.True(t, g.ping())
			require.True(t, g.ping())
		},
		"the user's session after Close": func(t *testing.T, g rig) {
			require.NoError(t, answerOn(t.Context(), g.Courier, "q"))
			require.NoError(t, g.Close(t.Context()))
			require.False(t, g.ping())
			must(g.conn.NewSession(t.Context(), nil))
		},
	} {
		for product, pauses := range map[string]bool{"Apache Qpid Broker-J Core": true, announcedArtemis: false} {
			t.Run(name+", "+product, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var mu sync.Mutex
					last := map[string]time.Time{}
					broker := &amqptest.Broker{Product: product, Sessions: 2, CutsAfter: func(f amqptest.Frame, fromClient bool) bool {
						mu.Lock()
						defer mu.Unlock()
						if fromClient && (f.Name == "begin" || last["end"].IsZero()) {
							last[f.Name] = time.Now()
						}
						return false
					}}
					conn, session := dialOwn(t, broker.Dial())
					sender := must(Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session))
					g := rig{Courier: NewCourier(conn), broker: broker}
					g.ask = func() {
						_, err := g.Request(endingIn(t, time.Second), sender, &amqp.Message{Value: "a"})
						require.ErrorIs(t, err, ErrOutcomeUnknown)
					}
					steps(t, g)
					require.NoError(t, g.Close(t.Context()))

					mu.Lock()
					defer mu.Unlock()
					require.NotZero(t, last["end"])
					assert.Equal(t, map[bool]time.Duration{true: 200 * time.Millisecond}[pauses], last["begin"].Sub(last["end"]))
				})
			})
		}
	}
}

func TestCourierReplacesTheLinkThatItMissesLeast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attaches := map[string]int{}
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer {
			attaches[a.Address]++
			return map[string]amqptest.Answer{"gone": {Refuse: "amqp:not-found"}}[a.Address]
		}}
		c := dialCourier(t, broker.Dial())
		send := func(queues ...string) {
			for _, queue := range queues {
				require.NoError(t, answerOn(t.Context(), c, queue))
			}
		}
		send("1", "2", "3", "4", "5", "6", "7", "gone", "8", "1")
		assert.Equal(t, 1, attaches["1"], "a refused link goes before a working one")
		for i := range 3 * maxOutlets {
			send("once "+strconv.Itoa(i), "1")
		}
		assert.Equal(t, 1, attaches["1"], "the least recently used link goes first")
	})
}

// On RabbitMQ, the links of all addresses are alike.
func TestCourierLendsNoBusyLinkToAnotherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attaches atomic.Int32
		broker := &amqptest.Broker{Greet: greetAsRabbitMQ41, Answer: func(amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: attaches.Add(1) == 1}
		}}
		c := dialCourier(t, broker.Dial())
		var stuck sync.WaitGroup
		stuck.Go(func() { assert.ErrorIs(t, answerOn(endingIn(t, time.Minute), c, "full"), context.DeadlineExceeded) })
		synctest.Wait()
		assert.NoError(t, answerOn(endingIn(t, time.Second), c, "other"))
		stuck.Wait()
	})
}

// A new link would end the one on which the patient reply waits, which would then be sent twice.
func TestCourierKeepsALinkThatOutlastsOneDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Lag: func(string) time.Duration { return 10 * time.Second }}
		c := dialCourier(t, broker.Dial())
		var patient sync.WaitGroup
		patient.Go(func() { assert.NoError(t, answerOn(t.Context(), c, "q")) })
		assert.ErrorIs(t, answerOn(endingIn(t, time.Second), c, "q"), ErrOutcomeUnknown)
		assert.NoError(t, answerOn(t.Context(), c, "q"))
		patient.Wait()
		assert.Len(t, broker.Messages("q"), 3)
		assert.Equal(t, 1, framesNamed(broker, "attach"))
	})
}

// Each requester needs a ping, which shows that the network is not to blame.
func TestCourierGivesUpOnOneStuckRequesterAfterAnother(t *testing.T) {
	for name, stuck := range map[string]amqptest.Answer{"no credit": {Blocked: true}, "no attach": {Silence: true}} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{Answer: func(amqptest.Attach) amqptest.Answer { return stuck }}
			c := dialCourier(t, broker.Dial())
			for i := range 3 {
				began := time.Now()
				err := c.Reply(endingIn(t, time.Hour), requestFrom(strconv.Itoa(i), TemporaryQueue), &amqp.Message{Value: "a"})
				assert.ErrorIs(t, err, ErrPermanent, name)
				assert.NotErrorIs(t, err, context.Canceled, name)
				assert.Equal(t, 30*time.Second, time.Since(began), name)
			}
			assert.Equal(t, 3, framesNamed(broker, "end"), "the session of each ping")

			time.Sleep(10 * time.Second) // after which a reply may try the requester again
			stopping, stop := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, stop)
			err := c.Reply(stopping, requestFrom("2", TemporaryQueue), &amqp.Message{Value: "a"})
			assert.ErrorIs(t, err, context.Canceled, name)
			assert.NotErrorIs(t, err, ErrPermanent, "%s: a service that stops must keep its request", name)
			require.NoError(t, c.Close(t.Context()))
		})
	}
}

// The broker allows no further session.
func TestCourierOpensANewReplyQueueOnlyAfterTheLastOneHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Sessions: 2}
		conn, session := dialOwn(t, slowSocket{broker.Dial()})
		sender := must(Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session))
		c := NewCourier(conn)
		for range 2 {
			time.AfterFunc(time.Second, func() { broker.Delete(*lastIn(t, broker, "prices").Properties.ReplyTo) })
			_, err := c.Request(endingIn(t, time.Minute), sender, &amqp.Message{Value: "a"})
			require.ErrorContains(t, err, "the temporary queue is lost")
		}
		require.NoError(t, c.Close(t.Context()))
	})
}

// The calls have no deadline, so none of their errors may look like one.
func TestCourierGivesUpOnAnAttachAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Silence: a.Address != "prices"} }}
		conn, session := dialOwn(t, broker.Dial())
		sender := must(Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session))
		c, began := NewCourier(conn), time.Now()
		_, errRequest := c.Request(t.Context(), sender, &amqp.Message{Value: "a"})
		for _, err := range []error{errRequest, answerOn(t.Context(), c, "q")} {
			assert.ErrorIs(t, err, ErrNotSent)
			assert.ErrorIs(t, err, errAttachUnanswered)
			assert.NotErrorIs(t, err, context.DeadlineExceeded)
		}
		assert.Equal(t, 2*time.Minute, time.Since(began).Truncate(time.Minute))
		require.NoError(t, c.Close(t.Context()))
	})
}

func TestCourierSaysWhetherCloseCameBeforeTheSend(t *testing.T) {
	for want, answer := range map[error]amqptest.Answer{ErrNotSent: {Silence: true}, ErrOutcomeUnknown: {}} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{NeverSettles: true, Answer: func(amqptest.Attach) amqptest.Answer { return answer }}
			c := dialCourier(t, broker.Dial())
			time.AfterFunc(time.Second, func() { _ = c.Close(context.Background()) })
			assert.ErrorIs(t, answerOn(t.Context(), c, "q"), want)
			require.NoError(t, c.Close(t.Context()))

			_ = c.conn.Close() // it can fail on a pipe that the broker has closed first
			assert.ErrorIs(t, answerOn(t.Context(), c, "q"), ErrClosed, "the first cause stays")
		})
	}
}

func TestCourierOpensNothingAfterItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		c := dialCourier(t, broker.Dial())
		broker.ForgetFrames()
		for range 20 { // a select may choose either way
			err := answerOn(endingIn(t, 0), c, "q")
			assert.ErrorIs(t, err, ErrNotSent)
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		}
		synctest.Wait()
		assert.Empty(t, broker.Frames())
	})
}

func TestCourierClosesAfterItsSessionCouldNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{CutsAfter: func(f amqptest.Frame, _ bool) bool { return f.Name == "begin" && f.Channel > 0 }}
		c := dialCourier(t, broker.Dial())
		assert.ErrorAs(t, answerOn(t.Context(), c, "q"), new(*amqp.ConnError))
		assert.NoError(t, c.Close(t.Context()))
	})
}
