package amqpjmstest

import (
	"context"
	"errors"
	"go/build"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestOptionsTakeAnyURL(t *testing.T) {
	for _, url := range []string{
		"amqp://broker.invalid", "amqp://user:secret@broker.invalid:5673", "amqp://user:secret@broker.invalid/shop",
		"amqp://a.invalid,amqp://b.invalid", "failover:(amqp://a.invalid,amqp://b.invalid)?jms.clientID=billing", "amqp://a.invalid?amqp.idleTimeout=2000",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t)
			c := dial(t, url, b.Options())
			send(t, c, amqpjms.Producer{Destination: orders()}, url)
			b.Cut()
			synctest.Wait()
			require.Equal(t, []string{url}, textsOf(take(t, c, 1)))
		})
	}
}

func TestOptionsCanBeChanged(t *testing.T) {
	for name, change := range map[string]func(*amqpjms.ClientOptions){
		"only the dialer": func(o *amqpjms.ClientOptions) { *o = amqpjms.ClientOptions{DialContext: o.DialContext} },
		"client id":       func(o *amqpjms.ClientOptions) { o.ClientID = "billing" },
		"small frames":    func(o *amqpjms.ClientOptions) { o.Conn.MaxFrameSize = 512 },
		"large frames":    func(o *amqpjms.ClientOptions) { o.Conn.MaxFrameSize = 16 << 20 },
		"short timeout":   func(o *amqpjms.ClientOptions) { o.Conn.IdleTimeout = time.Second },
		"credentials": func(o *amqpjms.ClientOptions) {
			o.Credentials = func(context.Context) (string, string, error) { return "user", "secret", nil }
		},
		"ActiveMQ":    func(o *amqpjms.ClientOptions) { o.Peer = amqpjms.ActiveMQ() },
		"Broker-J":    func(o *amqpjms.ClientOptions) { o.Peer = amqpjms.BrokerJ() },
		"RabbitMQ":    func(o *amqpjms.ClientOptions) { o.Peer = amqpjms.RabbitMQ() },
		"RabbitMQ 3":  func(o *amqpjms.ClientOptions) { o.Peer = amqpjms.RabbitMQ3() },
		"Service Bus": func(o *amqpjms.ClientOptions) { o.Peer = amqpjms.ServiceBus() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBroker(t)
				o := b.Options()
				change(o)
				c, to, text := dial(t, "amqp://test", o), amqpjms.Queue.Named("new orders"), strings.Repeat("x", 2*maxFrame)
				send(t, c, amqpjms.Producer{Destination: to}, text)
				time.Sleep(time.Hour)
				got := b.Messages(to)
				require.True(t, slices.Equal([]string{text}, textsOf(got)))
				destination, err := got[0].Destination()
				require.NoError(t, err)
				require.Equal(t, to, destination)

				require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: to}, &amqpjms.ConsumeOptions{UntilEmpty: true}, accept))
				require.Empty(t, b.Messages(to))
				require.Zero(t, c.Status().Reconnects)
				require.Equal(t, amqpjms.Peer{}, b.Options().Peer, "each call returns new options")
			})
		})
	}
}

func TestTLSFailsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, _ *amqpjms.Client) {
		start := time.Now()
		_, err := amqpjms.Dial(t.Context(), "amqps://test", b.Options())
		require.ErrorContains(t, err, "no TLS handshake")
		require.Zero(t, time.Since(start))
	})
}

func TestClientIDInUseIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, _ *amqpjms.Client) {
		const url = "amqp://test?jms.clientID=billing"
		first := dial(t, url, b.Options())
		start := time.Now()
		time.AfterFunc(time.Minute, func() { first.Close(context.Background()) })
		dial(t, url, b.Options())
		require.GreaterOrEqual(t, time.Since(start), time.Minute)
	})
}

func TestMessagesAreThoseNotYetAccepted(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders(), DeliveryDelay: time.Hour}, "delayed")
		send(t, c, amqpjms.Producer{Destination: orders()}, "accepted", "held", "waiting")
		send(t, c, amqpjms.Producer{Destination: orders(), TimeToLive: time.Second}, "expiring")
		proceed := make(chan bool)
		consume(t, c, amqpjms.Consumer{Destination: orders()}, &amqpjms.ConsumeOptions{Held: 1}, func(context.Context, amqpjms.View) error {
			<-proceed
			return nil
		})
		proceed <- true
		synctest.Wait()
		before := b.Messages(orders())
		time.Sleep(time.Second)
		require.Equal(t, []string{"delayed", "held", "waiting"}, textsOf(b.Messages(orders())))

		close(proceed)
		time.Sleep(time.Hour)
		require.Empty(t, b.Messages(orders()))
		require.Equal(t, []string{"delayed", "held", "waiting", "expiring"}, textsOf(before), "Views stay valid")
	})
}

func TestMessagesAreCopies(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders()}, "a")
		clear(b.Messages(orders())[0].Encoded())
		require.Equal(t, []string{"a"}, textsOf(take(t, c, 1)))
	})
}

func TestMessagesOfWhatIsNoQueue(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders()}, "a")
		for _, d := range []amqpjms.Destination{{}, amqpjms.Topic.Named("orders"), amqpjms.Queue.Named("unknown"), {Kind: amqpjms.TemporaryQueue}} {
			require.Empty(t, b.Messages(d), d)
		}
	})
}

// Real time shows the race, if Cut returns before the Client has noticed.
func TestSendAfterACutHasAKnownOutcome(t *testing.T) {
	for i := range 30 {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			b := newBroker(t)
			c := dial(t, "amqp://test", b.Options())
			send(t, c, amqpjms.Producer{Destination: orders()}, "before")
			b.Cut()
			_, err := c.Send(t.Context(), amqpjms.Producer{Destination: orders()}, amqpjms.NewText("after"))
			require.NotErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		})
	}
}

func TestCutDoesNotHoldUpUntilEmpty(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		start := time.Now()
		time.AfterFunc(50*time.Millisecond, b.Cut) // the consumer has credit, and no message that could come back
		require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: orders()}, &amqpjms.ConsumeOptions{UntilEmpty: true}, accept))
		require.EqualValues(t, 1, c.Status().Reconnects)
		require.Less(t, time.Since(start), time.Second)
	})
}

func TestCutsMakeNoDeadLetter(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders()}, "a")
		consume(t, c, amqpjms.Consumer{Destination: orders()}, nil, func(context.Context, amqpjms.View) error { return errors.New("not yet") })
		for range 2 * deliveryLimit {
			time.Sleep(time.Minute)
			b.Cut()
		}
		require.EqualValues(t, 1, b.Messages(orders())[0].DeliveryCount())
	})
}

func TestCutFailsAWaitingRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		time.AfterFunc(time.Minute, b.Cut)
		_, err := c.Request(t.Context(), amqpjms.Producer{Destination: orders()}, amqpjms.NewText("a"))
		require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		synctest.Wait()

		require.NoError(t, c.Reply(t.Context(), take(t, c, 1)[0], amqpjms.NewText("late")), "the requester has left")
		require.EqualValues(t, 1, c.Status().NotSent)
	})
}

func TestClose(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders(), DeliveryDelay: time.Hour}, "a")
		consume(t, c, amqpjms.Consumer{Destination: orders()}, nil, accept)
		synctest.Wait()
		b.Close()
		b.Close()
		b.Cut()

		require.False(t, b.queues["orders"].timer.Stop(), "the timer is stopped")
		require.Equal(t, []string{"a"}, textsOf(b.Messages(orders())))
		_, err := amqpjms.Dial(t.Context(), "amqp://test", b.Options())
		require.ErrorContains(t, err, "the Broker is closed")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = c.Send(ctx, amqpjms.Producer{Destination: orders()}, amqpjms.NewText("b"))
		require.ErrorIs(t, err, amqpjms.ErrNotSent)
	})
}

func TestMemoryDoesNotGrowWithTraffic(t *testing.T) {
	b := newBroker(t)
	c := dial(t, "amqp://test", b.Options())
	messages := slices.Repeat([]*amqpjms.Message{amqpjms.NewText(strings.Repeat("x", 4<<10))}, 500)
	heapAfter := func(rounds int) int64 {
		for range rounds {
			_, err := c.SendAll(t.Context(), amqpjms.Producer{Destination: orders()}, messages)
			require.NoError(t, err)
			take(t, c, len(messages))
		}
		runtime.GC()
		runtime.GC() // for pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heapAfter(1)
	require.Less(t, heapAfter(10)-before, int64(4<<20), "after 20 MB of messages")
}

func TestLinksLeaveNothingBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		consume(t, c, amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales")}, nil, accept)
		consume(t, c, amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales"), Shared: true, Subscription: "s"}, nil, accept)
		consume(t, c, amqpjms.Consumer{Destination: orders()}, nil, func(ctx context.Context, v amqpjms.View) error {
			return c.Reply(ctx, v, amqpjms.NewText("reply"))
		})
		synctest.Wait() // or Close could come before a subscriber has started
		_, err := c.Request(t.Context(), amqpjms.Producer{Destination: orders()}, amqpjms.NewText("request"))
		require.NoError(t, err)
		require.NoError(t, c.Close(t.Context()))

		require.Len(t, b.queues, 2, "orders and DLQ")
		require.Empty(t, b.topics)
		require.Empty(t, b.subscriptions)
		require.Empty(t, b.connections)
	})
}

func TestReceiverThatSettlesSecond(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		send(t, c, amqpjms.Producer{Destination: orders()}, "a", "b")
		start := time.Now()
		o := &amqpjms.ConsumeOptions{Limit: 2, Link: func(o *amqp.ReceiverOptions) { o.SettlementMode = amqp.ReceiverSettleModeSecond.Ptr() }}
		require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: orders()}, o, accept))
		require.Empty(t, b.Messages(orders()))
		require.Less(t, time.Since(start), time.Second)
	})
}

// The package needs no test framework, and no program links it by importing the root.
func TestImports(t *testing.T) {
	importsOf := func(dir string) []string {
		p, err := build.ImportDir(dir, 0)
		require.NoError(t, err)
		return p.Imports
	}
	for _, dir := range []string{".", "../internal/refqueue", "../internal/amqptest/protocol"} {
		for _, path := range importsOf(dir) {
			require.NotRegexp(t, "^testing|testify", path)
		}
	}
	require.NotContains(t, importsOf(".."), "github.com/amqpjms/amqpjms/amqpjmstest")
}

func TestTemporaryQueueEndsForALinkThatStatesNoKind(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, _ *amqpjms.Client) {
		ctx, session := t.Context(), plainSession(t, b)
		owner, err := session.NewReceiver(ctx, "", &amqp.ReceiverOptions{DynamicAddress: true})
		require.NoError(t, err)
		sender, err := session.NewSender(ctx, owner.Address(), nil)
		require.NoError(t, err)
		require.NoError(t, sender.Send(ctx, amqp.NewMessage(nil), nil))
		require.NoError(t, owner.Close(ctx))
		require.ErrorContains(t, sender.Send(ctx, amqp.NewMessage(nil), nil), "does not exist")
	})
}
