package clienttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// failFor returns a handler that fails for one text.
func failFor(text string, err error) func(context.Context, amqpjms.View) error {
	return func(_ context.Context, v amqpjms.View) error {
		if textIn(v) == text {
			return err
		}
		return nil
	}
}

func TestClientConsumeRetriesWhileGroupWaits(t *testing.T) {
	withRigs(t, map[string]func() error{
		"error": func() error { return errors.New("database is down") },
		"panic": func() error { panic("database is down") },
	}, func(t *testing.T, g *rig, fail func() error) {
		g.dial()
		g.publish("q", "a/1", "a/2", "b/1", "none")
		start := time.Now()
		ended := g.consume(fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
			if textIn(v) == "a/1" && time.Since(start) < 5*time.Minute {
				return fail()
			}
			return nil
		})
		require.NoError(t, <-ended)
		require.Equal(t, "b/1 none a/1 a/2", g.handled.String())
		require.Equal(t, 7+29, strings.Count(g.logs.String(), "database is down"), "7 pauses take 12.7 s, and the others 10 s each")
		require.Equal(t, 4, g.outcomes(string(amqptest.Accepted())))
		require.Empty(t, g.stored("q"))
	})
}

func TestClientConsumeLogsStall(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/1", "a/2", "b/1")
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 2}, failFor("a/1", io.EOF))
		time.Sleep(30 * time.Second)
		require.Len(t, g.stored("q"), 1)
		require.Equal(t, 1, strings.Count(g.logs.String(), "consumer stalled"))
		require.Contains(t, g.logs.String(), "held=2 handled=0 retried=1")
		require.NotContains(t, g.logs.String(), "ConsumeOptions", "no option is safe in an outage")
	})
}

func TestClientConsumeGivesUp(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		err     error
		retries int
	}
	bad := errors.New("bad order")
	withRigs(t, map[string]row{
		"permanent":    {err: fmt.Errorf("wrapped: %w", amqpjms.Permanent(bad))},
		"last attempt": {amqpjms.ConsumeOptions{Attempts: 3}, bad, 2},
		"no key": {options: amqpjms.ConsumeOptions{Key: func(v amqpjms.View) (amqpjms.GroupKey, error) {
			return amqpjms.GroupKey{}, failFor("a/"+privateBody, bad)(t.Context(), v)
		}}},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		g.publish("q", "a/"+privateBody, "a/2")
		require.NoError(t, <-g.consume(fromQueue("q"), &row.options, failFor("a/"+privateBody, row.err)))
		require.Equal(t, "a/2", g.handled.String())
		require.Equal(t, row.retries, strings.Count(g.logs.String(), "will retry"))
		require.Contains(t, g.logs.String(), "given up")
		require.Equal(t, 1, g.frames("disposition", "bad order"))
	})
	require.NoError(t, amqpjms.Permanent(nil))
	require.ErrorIs(t, amqpjms.Permanent(bad), bad)
}

func TestClientConsumePacesReturningRejection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.standFor(amqpjms.BrokerJ())
		g.broker.RequeuesRejected = true
		g.dial()
		g.publish("q", "a/1", "a/2")
		g.consume(fromQueue("q"), nil, failFor("a/1", amqpjms.Permanent(io.EOF)))
		time.Sleep(time.Second)
		require.Equal(t, "a/2", g.handled.String())
		require.Equal(t, 9, g.frames("disposition", "EOF"), "pauses of 0, 25, … 200 ms take 900 ms")
	})
}

func TestClientConsumeAcceptsOnlyCopiedDeadLetter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		start, calls := time.Now(), 0
		g.broker.Outcome = func(string, []byte) []byte {
			if time.Since(start) < time.Minute {
				return amqptest.Released()
			}
			return amqptest.Accepted()
		}
		g.dial()
		g.publish("q", privateBody)
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, func(context.Context, amqpjms.View) error {
			calls++
			return amqpjms.Permanent(io.EOF)
		})
		time.Sleep(59 * time.Second)
		require.Zero(t, g.frames("disposition", ""))
		require.NoError(t, <-ended)
		require.Equal(t, 1, calls)
		require.Len(t, g.stored("dead"), 1)
		require.Equal(t, 1, g.frames("disposition", string(amqptest.Accepted())))
	})
}

func TestClientConsumeLeavesLargeMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 1000
		g.dial()
		g.publish("q", "1", strings.Repeat("x", 200_000), "3")
		err := <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}, nil)
		require.ErrorContains(t, err, "ClientOptions.MaxMessageSize")
		require.NotErrorIs(t, err, context.Canceled)
		require.Equal(t, "1", g.handled.String())
		require.Len(t, g.stored("q"), 2)
		require.Empty(t, g.stored("dead"))
	})
}

// The large message waits in the first batch, while a second handler is free for the messages behind it.
func TestNoBatchOvertakesALargeMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 1000
		g.dial()
		o := &amqpjms.ConsumeOptions{Handlers: 2, Batch: 2, Held: 4}
		ended := inBackground(func() error {
			return g.ConsumeBatches(g.within(time.Minute), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) error {
				time.Sleep(time.Second)
				for _, v := range batch {
					fmt.Fprint(&g.handled, textIn(v))
				}
				return nil
			})
		})
		g.publish("q", "1", strings.Repeat("x", 2000))
		g.publish("q", "3", "4")
		require.ErrorContains(t, <-ended, "ClientOptions.MaxMessageSize")
		require.Equal(t, "1", g.handled.String())
		require.Len(t, g.stored("q"), 3)
	})
}

func TestClientConsumeReportsLargeMessageAndOverrunTogether(t *testing.T) {
	withRigs(t, map[string]time.Duration{"within Grace": time.Second, "beyond Grace": time.Minute}, func(t *testing.T, g *rig, takes time.Duration) {
		const grace = 5 * time.Second
		g.options.MaxMessageSize = 1000
		g.dial()
		g.publish("q", "slow")
		ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Handlers: 2, Held: 2, Grace: grace}, func(context.Context, amqpjms.View) error {
			time.Sleep(takes)
			return nil
		})
		g.publish("q", strings.Repeat("x", 2000))
		err := <-ended
		time.Sleep(takes)
		require.ErrorContains(t, err, "ClientOptions.MaxMessageSize")
		require.Equal(t, takes > grace, errors.Is(err, amqpjms.ErrGraceOverrun), "%v", err)
	})
}

func TestClientConsumeSkipsAbortedDeliveries(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Held: 1}, nil)
		for _, text := range []string{"1", "2", "3"} {
			g.broker.Abort("q", []byte("\x00\x53\x77\xa1\x01x"))
			g.publish("q", text)
		}
		require.Equal(t, "1 2 3", g.handled.String())
		require.Equal(t, 3, g.frames("disposition", ""))
		require.Empty(t, g.logs.String())
	})
}

func TestClientBrowserRemovesNothing(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		require.NoError(t, <-g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}, nil, nil))
		require.Equal(t, "1 2", g.handled.String())
		require.Len(t, g.stored("q"), 2)
	})
}

// A browser's messages arrive settled, but stay in their queue, so a stop need not handle them.
func TestStoppedBrowserStartsNoHandler(t *testing.T) {
	withRigs(t, map[string]bool{"plain": false, "with PreSettled": true}, func(t *testing.T, g *rig, preSettled bool) {
		g.answer("q", amqptest.Answer{PreSettles: true})
		g.dial()
		g.publish("q", "1", "2", "3")
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true, PreSettled: preSettled}
		require.NoError(t, g.Consume(g.within(time.Second), from, nil, func(_ context.Context, v amqpjms.View) error {
			fmt.Fprint(&g.handled, textIn(v))
			time.Sleep(2 * time.Second)
			return nil
		}))
		require.Equal(t, "1", g.handled.String())
	})
}

func TestBrowserJobThatStopsAfterLosingItsLinkReportsItsContext(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1", "2")
		time.AfterFunc(time.Second, func() { g.broker.Detach("q") })
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}
		err := g.Consume(g.within(2*time.Second), from, &amqpjms.ConsumeOptions{Limit: 2}, func(context.Context, amqpjms.View) error {
			time.Sleep(3 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestStopThatOverrunsGraceDoesNotWaitForItsHandler(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "1")
		returned := make(chan struct{})
		defer close(returned)
		err := g.Consume(g.within(time.Second), fromQueue("q"), &amqpjms.ConsumeOptions{Grace: time.Second}, func(context.Context, amqpjms.View) error {
			<-returned
			return nil
		})
		require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
		require.NotContains(t, g.logs.String(), "attaching again")
	})
}

// A new goroutine would have to grow its stack for each message of a consumer that keeps up.
func TestSingleDeliveriesShareAGoroutine(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		goroutines := make(chan string, 20)
		g.serve("q", &amqpjms.ConsumeOptions{Handlers: 4}, func(context.Context, amqpjms.View) error {
			goroutines <- strings.Fields(string(debug.Stack()))[1]
			return nil
		})
		seen := map[string]bool{}
		for range cap(goroutines) {
			g.publish("q", "order")
			time.Sleep(time.Second)
			seen[<-goroutines] = true
		}
		require.Len(t, seen, 1)
	})
}

func TestIdleGoroutinesDoNotOverrunGrace(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "quick", "quick", "quick", "hangs")
		returned := make(chan struct{})
		defer close(returned)
		o := &amqpjms.ConsumeOptions{Handlers: 4, Grace: time.Second}
		err := g.Consume(g.within(time.Minute), fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error {
			time.Sleep(time.Second)
			if textIn(v) == "hangs" {
				<-returned
			}
			return nil
		})
		require.ErrorContains(t, err, "handlers still running after the grace of 1s: 1")
	})
}

// The error also matches the context's deadline, because an announced backup has timed out.
func TestConsumeReportsCredentialsThatAreRefusedDuringItsStop(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Greet, g.options.Follow = greetAll(namingBackup()), func(string) bool { return true }
		refusing := &amqptest.Broker{Password: "changed"}
		g.options.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
			switch {
			case address == secondAddress:
				<-ctx.Done()
				return nil, ctx.Err()
			case g.down.Load():
				return refusing.Dial(), nil
			}
			return g.broker.Dial(), nil
		}
		g.dial()
		g.publish("q", "1")
		time.AfterFunc(2*time.Second, g.crash)
		err := g.Consume(g.within(time.Second), fromQueue("q"), nil, func(context.Context, amqpjms.View) error {
			time.Sleep(25 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, amqpjms.ErrUnauthorized)
	})
}

// A broker may drop the messages of a slow subscriber, so the Client takes them early.
func TestPlainSubscriberHasAFixedWindow(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.consume(amqpjms.Consumer{Destination: amqpjms.Topic.Named("news")}, nil, func(context.Context, amqpjms.View) error {
			time.Sleep(time.Second)
			return nil
		})
		g.publish("news", "1", "2", "3", "4", "5")
		require.Equal(t, 5, g.consumer().Held)
	})
}

func TestUntilEmptyDoesNotWaitForALinkWhoseMessagesCannotReturn(t *testing.T) {
	withRigs(t, map[string]amqpjms.Consumer{
		"plain subscriber": {Destination: amqpjms.Topic.Named("news")},
		"stream":           fromQueue("stream"),
	}, func(t *testing.T, g *rig, from amqpjms.Consumer) {
		if from.Destination.Kind == amqpjms.Queue {
			g.serveStreams()
		}
		g.dial()
		time.AfterFunc(time.Second, g.broker.Cut)
		require.NoError(t, g.Consume(g.within(10*time.Second), from, nil, accept))
		require.NoError(t, g.Consume(g.within(time.Second), from, untilEmpty(), accept))
	})
}

func TestClientConsumeSkipsExpired(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		must(g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), TimeToLive: time.Second}, amqpjms.NewText("old")))
		g.publish("q", "new")
		time.Sleep(2 * time.Second)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{SkipExpired: true}, nil)
		require.Equal(t, "new", g.handled.String())
	})
}

func TestSkipExpiredHandlesAMessageThatHasTimeLeft(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		p := toQueue("q")
		p.TimeToLive = time.Hour
		must(g.Send(t.Context(), p, amqpjms.NewText("fresh")))
		time.Sleep(time.Hour - time.Second)
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{SkipExpired: true}, nil)
		require.Equal(t, "fresh", g.handled.String())
	})
}

func TestClientConsumeOptionErrors(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		for want, o := range map[string]amqpjms.ConsumeOptions{
			"ConsumeOptions.Handlers":        {Handlers: -1},
			"ConsumeOptions.Held":            {Handlers: 2, Held: 1},
			"ConsumeOptions.Grace":           {Grace: -1},
			"ConsumeOptions.Attempts":        {Attempts: -1},
			"ConsumeOptions.DeadLetter":      {DeadLetter: amqpjms.Queue.Named("")},
			"only for Client.ConsumeBatches": {BatchWait: time.Second},
			"want a queue":                   {DeadLetter: amqpjms.Topic.Named("dead")},
			"own queue":                      {DeadLetter: amqpjms.Queue.Named("q")},
			"a browser":                      {DeadLetter: amqpjms.Queue.Named("dead")},
		} {
			err := <-g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: want == "a browser"}, &o, nil)
			require.ErrorContains(t, err, want)
			require.ErrorAs(t, err, new(*amqpjms.ValueError))
		}
		require.ErrorContains(t, g.Consume(t.Context(), fromQueue("q"), nil, nil), "handler")
		require.Zero(t, g.frames("attach", ""))
	})
}

// A handler often uses something that ends with the service, such as the context of Consume.
func TestClientConsumeKeepsMessageThatFailsAtStop(t *testing.T) {
	withRigs(t, map[string]amqpjms.Destination{"rejected": {}, "dead letter": amqpjms.Queue.Named("dead")}, func(t *testing.T, g *rig, dead amqpjms.Destination) {
		g.dial()
		g.publish("q", "1")
		service := g.within(time.Second)
		require.NoError(t, g.Consume(service, fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: dead}, func(context.Context, amqpjms.View) error {
			<-service.Done()
			return service.Err()
		}))
		require.Len(t, g.stored("q"), 1)
		require.NotContains(t, g.logs.String(), "given up")
	})
}

func TestLastAttemptThatFailsDuringAStop(t *testing.T) {
	type row struct {
		closes, preSettled bool
		err                error
		endsIn             string
	}
	withRigs(t, map[string]row{
		"Close":       {closes: true, err: io.EOF, endsIn: "q"},
		"Permanent":   {err: amqpjms.Permanent(io.EOF), endsIn: "dead"},
		"pre-settled": {preSettled: true, err: io.EOF, endsIn: "dead"},
	}, func(t *testing.T, g *rig, r row) {
		g.answer("q", amqptest.Answer{PreSettles: r.preSettled})
		g.dial()
		g.publish("q", "1")
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: r.preSettled}
		o := &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		ended := inBackground(func() error {
			return g.Consume(ctx, from, o, func(context.Context, amqpjms.View) error {
				time.Sleep(time.Second)
				return r.err
			})
		})
		if r.closes {
			require.NoError(t, g.Close(t.Context()))
		}
		stop()
		require.NoError(t, <-ended)
		require.Equal(t, []string{"1"}, g.queued(r.endsIn))
	})
}

func TestClientConsumeHandlesPreSettledBehindLargeMessage(t *testing.T) {
	withRigs(t, map[string]bool{"as requested": true, "by the broker": false}, func(t *testing.T, g *rig, requested bool) {
		g.options.MaxMessageSize = 1000
		g.answer("q", amqptest.Answer{PreSettles: !requested})
		g.dial()
		g.publish("q", "1", strings.Repeat("x", 2000), "3")
		o := &amqpjms.ConsumeOptions{Held: 3, DeadLetter: amqpjms.Queue.Named("dead")}
		err := <-g.consume(amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: requested}, o, nil)
		require.ErrorContains(t, err, "ClientOptions.MaxMessageSize")
		require.Equal(t, "1 3", g.handled.String())
		require.Empty(t, g.stored("dead"), "a truncated copy")
	})
}

func TestClientLogsLittleOfSendersText(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		text := "\x1b[2J\n" + strings.Repeat("x", 10_000)
		g.answer(text, amqptest.Answer{Refuse: "amqp:unauthorized-access"})
		m := &amqp.Message{Properties: &amqp.MessageProperties{MessageID: text, ReplyTo: &text}, Value: "1"}
		g.broker.Publish("q", must(m.MarshalBinary()))
		g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1}, g.echo)
		require.Less(t, len(g.logs.String()), 1000)
		require.Contains(t, g.logs.String(), "given up")
		require.NotContains(t, g.echo(t.Context(), viewAsReceived(m)).Error(), "\x1b")
	})
}
