package clienttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/require"
)

// heldByDefault is the limit of the default window.
const heldByDefault = 256

// publishGroups stores the messages "0/" to "N-1/" in "q", each in its own group.
func (g *rig) publishGroups(n int) {
	for i := range n {
		g.publish("q", fmt.Sprint(i, "/"))
	}
}

// loggedIn waits for d, and returns what was logged meanwhile.
func (g *rig) loggedIn(d time.Duration) string {
	before := g.logs.String()
	time.Sleep(d)
	return strings.TrimPrefix(g.logs.String(), before)
}

// A failingConsumer consumes "q" for an hour, with a handler that returns the result of fail.
type failingConsumer func(g *rig, fail func(amqpjms.View) error)

func withMissingDeadLetters() *amqpjms.ConsumeOptions {
	return &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("missing")}
}

func (g *rig) dialWithoutDeadLetterQueue() {
	g.answer("missing", amqptest.Answer{Refuse: "amqp:not-found"})
	g.dial()
}

func failInConsume(g *rig, fail func(amqpjms.View) error) {
	g.consume(fromQueue("q"), withMissingDeadLetters(), func(_ context.Context, v amqpjms.View) error { return fail(v) })
}

func failInConsumeTx(g *rig, fail func(amqpjms.View) error) {
	g.consumeTx(*withMissingDeadLetters(), func(_ context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return fail(v) })
}

// failInRefusedCommits has the broker refuse every commit. Each refusal makes ConsumeTx attach again.
func failInRefusedCommits(g *rig, fail func(amqpjms.View) error) {
	g.broker.Commit = func([][]byte) []byte { return amqptest.RejectedWith("amqp:transaction:rollback") }
	failInConsumeTx(g, fail)
}

// failInOutputs has each output fail in a way that does not count as an attempt.
func failInOutputs(g *rig, _ func(amqpjms.View) error) {
	g.outcomeAt("out", amqptest.RejectedWith("amqp:link:detach-forced"))
	g.consumeTx(amqpjms.ConsumeOptions{}, relay)
}

func failInPairs(g *rig, fail func(amqpjms.View) error) {
	inBackground(func() error {
		return g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), &amqpjms.ConsumeOptions{Batch: 2}, func(_ context.Context, batch []amqpjms.View) error {
			return fail(batch[0])
		})
	})
}

func failInWorkers(g *rig, fail func(amqpjms.View) error) {
	ctx := g.within(time.Hour)
	conn := must(amqp.NewConn(ctx, g.broker.Dial(), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("user", rigPassword), IdleTimeout: -1}))
	w := amqpjms.Workers{Consumer: fromQueue("q"), Handlers: 1, Held: heldByDefault, Retries: math.MaxInt, Logger: g.options.Logger}
	open := must(w.Consumer.Open(ctx, conn, 1, -1))
	ended := inBackground(func() error {
		defer conn.Close()
		return w.Run(ctx, open.Receiver, func(_ context.Context, v amqpjms.View) (amqpjms.Outcome, error) { return 0, fail(v) })
	})
	g.t.Cleanup(func() { <-ended })
}

func TestOutageLogsFewLines(t *testing.T) {
	down := func(amqpjms.View) error { return errors.New("database down") }
	panics := func(amqpjms.View) error { panic("no database") }
	givesUp := func(amqpjms.View) error { return amqpjms.Permanent(errors.New("bad data")) }
	mixed := func(v amqpjms.View) error {
		time.Sleep(37 * time.Millisecond) // spreads the failures evenly
		text := textIn(v)
		return []func(amqpjms.View) error{down, panics, givesUp}[text[len(text)-2]%3](v)
	}
	rare := func(v amqpjms.View) error {
		switch textIn(v) {
		case "200/":
			return panics(v)
		case "201/":
			return givesUp(v)
		case "0/", "255/":
			return errors.New("poison")
		}
		return down(v)
	}
	// Stacks and refused attaches make a test slow. If every failure were logged, each row would exceed the limit.
	many, some := testsize.Short(48, heldByDefault), testsize.Short(24, 40)
	downButLast := func(v amqpjms.View) error {
		if textIn(v) == fmt.Sprint(some-1, "/") {
			return nil
		}
		return down(v)
	}
	all := []string{"database down", "no database", "cannot move"}
	type row struct {
		consumer         failingConsumer
		fail             func(amqpjms.View) error
		causes           []string
		messages, groups int // how many fail, and how many the log must name
	}
	withRigs(t, map[string]row{
		"errors":                            {failInConsume, down, all[:1], many, many},
		"panics":                            {failInConsume, panics, all[1:2], some, some},
		"panics in Workers":                 {failInWorkers, panics, all[1:2], some, some},
		"batches":                           {failInPairs, down, all[:1], many, many / 2}, // a line names the batch's first group
		"ConsumeTx":                         {failInConsumeTx, down, all[:1], many, many},
		"no dead-letter queue":              {failInConsume, givesUp, all[2:], some, some},
		"no dead-letter queue in ConsumeTx": {failInConsumeTx, givesUp, all[2:], many, many},
		"a refused commit among errors":     {failInRefusedCommits, downButLast, all[:1], some, some - 1},
		"uncounted commits":                 {failInOutputs, nil, []string{"without counting"}, some, some},
		"all kinds at once":                 {failInConsume, mixed, all, many, many},
		"rare kinds among errors":           {failInConsume, rare, all, heldByDefault, heldByDefault},
	}, func(t *testing.T, g *rig, r row) {
		g.dialWithoutDeadLetterQueue()
		g.publishGroups(r.messages)
		r.consumer(g, r.fail)
		time.Sleep(2 * time.Minute)
		var logged string
		for minute := range 10 {
			lines := g.loggedIn(time.Minute)
			for _, cause := range r.causes {
				require.True(t, strings.Contains(lines, cause), "no %q in minute %d", cause, minute+3)
			}
			logged += lines
		}
		require.LessOrEqual(t, strings.Count(logged, "\n"), 1200)
		groups := map[string]bool{}
		for _, group := range regexp.MustCompile(` group=\S+`).FindAllString(logged, -1) {
			groups[group] = true
		}
		require.GreaterOrEqual(t, len(groups), r.groups)
	})
}

func TestOutageLogsFirstFailuresAndTheRestAtDebugLevel(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Logger = slog.New(slog.NewTextHandler(&g.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
		g.dial()
		g.publishGroups(300)
		failInConsume(g, func(amqpjms.View) error { return errors.New("database down") })
		time.Sleep(time.Minute)
		logged := g.logs.String()
		require.Equal(t, 4*heldByDefault, len(regexp.MustCompile(`level=WARN .* attempt=[1-4] `).FindAllString(logged, -1)))
		require.EqualValues(t, g.Status().Consumers[0].Retried, strings.Count(logged, "handler failed, will retry"))
		require.Greater(t, strings.Count(logged, "level=DEBUG"), 4*heldByDefault)
	})
}

func TestLonePoisonMessageLogsEveryFailure(t *testing.T) {
	withRigs(t, map[string]failingConsumer{
		"Consume": failInConsume, "ConsumeTx": failInConsumeTx, "ConsumeBatches": failInPairs, "Workers": failInWorkers,
	}, func(t *testing.T, g *rig, consumer failingConsumer) {
		g.dial()
		g.publish("q", "poison")
		var calls atomic.Int32
		consumer(g, func(amqpjms.View) error {
			calls.Add(1)
			panic("unexpected order")
		})
		synctest.Sleep(20 * time.Minute)
		require.Greater(t, calls.Load(), int32(120))
		require.EqualValues(t, calls.Load(), strings.Count(g.logs.String(), "unexpected order"))
	})
}

func TestLonePoisonMessageLogsEveryFailureOfItsBatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publishGroups(100)
		failures := 0
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Attempts: 10, Held: 100, Limit: 100}, func(texts []string) error {
			if texts[0] != "0/" {
				return nil
			}
			failures++
			return errors.New("unexpected order")
		}))
		require.Greater(t, failures, 50)
		require.Equal(t, failures, strings.Count(g.logs.String(), "unexpected order"))
	})
}

func TestOutageLogsEachLostDeadLetter(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		const messages = 20
		g.answer("missing", amqptest.Answer{Blocked: true})
		g.dial()
		g.publishGroups(messages)
		from, o := fromQueue("q"), withMissingDeadLetters()
		from.PreSettled, o.Handlers = true, messages
		g.consume(from, o, func(context.Context, amqpjms.View) error { return amqpjms.ErrPermanent })
		time.Sleep(200 * time.Second) // into the seventh try of each copy
		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Equal(t, messages, strings.Count(g.logs.String(), "the message is lost"))
	})
}

func TestOutageLogsUnreadableInputOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dialWithoutDeadLetterQueue()
		g.broker.Publish("q", []byte("not AMQP"))
		failInConsumeTx(g, nil)
		time.Sleep(time.Minute)
		require.Equal(t, 1, strings.Count(g.logs.String(), "message given up"))
	})
}

// The messages fail for a minute first, so the log has no room for further retries.
func TestOutageLogsTheFateOfEachMessage(t *testing.T) {
	const messages = 100
	permanent := amqpjms.Permanent(errors.New("bad data"))
	type row struct {
		consumer failingConsumer
		err      error
		line     string
		repeats  bool
	}
	withRigs(t, map[string]row{
		"handed back":           {failInConsume, amqpjms.ErrRedeliver, `WARN msg="amqpjms: message handed back`, true},
		"rejected":              {failInPairs, permanent, `ERROR msg="amqpjms: message given up and rejected`, false},
		"not dead-lettered":     {failInConsume, permanent, `ERROR msg="amqpjms: cannot move`, true},
		"given up in ConsumeTx": {failInConsumeTx, permanent, `ERROR msg="amqpjms: message given up`, false},
	}, func(t *testing.T, g *rig, r row) {
		g.dialWithoutDeadLetterQueue()
		g.publishGroups(messages)
		start := time.Now()
		r.consumer(g, func(amqpjms.View) error {
			if time.Since(start) < time.Minute {
				return errors.New("database down")
			}
			return r.err
		})
		logged := g.loggedIn(75 * time.Second)
		lines := map[string]int{}
		for _, match := range regexp.MustCompile(r.line+`.* group=(\S+)`).FindAllStringSubmatch(logged, -1) {
			lines[match[1]]++
			require.True(t, r.repeats || lines[match[1]] == 1, "a second line: %s", match[0])
		}
		require.Len(t, lines, messages)
		require.False(t, strings.Contains(logged, "moves it") || strings.Contains(logged, "moved to"), "nothing has moved")
	})
}

func TestRejectionByUnknownBrokerSaysHowToKeepTheMessage(t *testing.T) {
	type row struct {
		options amqpjms.ConsumeOptions
		err     error
		advised bool
	}
	withRigs(t, map[string]row{
		"Permanent":       {amqpjms.ConsumeOptions{}, amqpjms.ErrPermanent, true},
		"Attempts":        {amqpjms.ConsumeOptions{Attempts: 2}, errors.New("database down"), true},
		"with DeadLetter": {amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, amqpjms.ErrPermanent, false},
	}, func(t *testing.T, g *rig, r row) {
		g.broker.Product = ""
		g.dial()
		g.publish("q", "a")
		r.options.Limit = 1
		require.NoError(t, <-g.consume(fromQueue("q"), &r.options, failFor("a", r.err)))
		line := regexp.MustCompile(`ERROR msg="amqpjms: message given up and rejected" .* advice=".*can delete.*ConsumeOptions.DeadLetter`)
		require.Equal(t, r.advised, line.MatchString(g.logs.String()), g.logs.String())
	})
}

func TestRetryLogSaysOnceThatRetriesHaveNoLimit(t *testing.T) {
	failing := func(context.Context, amqpjms.View) error { return errors.New("bad data") }
	browser := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Browse: true}
	type row struct {
		start   func(*rig)
		peer    amqpjms.Peer
		advised int
	}
	withRigs(t, map[string]row{
		"Consume": {start: func(g *rig) { g.consume(fromQueue("q"), nil, failing) }, advised: 1},
		"ConsumeTx": {start: func(g *rig) {
			g.consumeTx(amqpjms.ConsumeOptions{}, func(ctx context.Context, _ *amqpjms.Tx, v amqpjms.View) error { return failing(ctx, v) })
		}, advised: 1},
		"Attempts":                       {start: func(g *rig) { g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 100}, failing) }},
		"a browser has no DeadLetter":    {start: func(g *rig) { g.consume(browser, nil, failing) }},
		"Service Bus counts ended locks": {start: func(g *rig) { g.consume(fromQueue("q"), nil, failing) }, peer: amqpjms.ServiceBus()},
	}, func(t *testing.T, g *rig, r row) {
		g.standFor(r.peer)
		g.dial()
		g.publish("q", "a")
		r.start(g)
		time.Sleep(time.Minute)
		logs := g.logs.String()
		require.Greater(t, strings.Count(logs, "handler failed, will retry"), 4)
		require.Equal(t, r.advised, strings.Count(logs, "advice="), logs)
		line := regexp.MustCompile(`WARN msg="amqpjms: handler failed, will retry" .* advice="retries have no limit, and do not raise DeliveryCount: .*Permanent`)
		require.Len(t, line.FindAllString(logs, -1), r.advised, logs)
		require.NotContains(t, logs, "Attempts")
	})
}

// ReplaceAttr is that of log/slog's example, which takes any value with the key "source" for a *slog.Source.
func TestLogsSuitSlogsExampleLogger(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		shorten := func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.SourceKey {
				source := a.Value.Any().(*slog.Source)
				source.File = filepath.Base(source.File)
			}
			return a
		}
		g.options.Logger = slog.New(slog.NewJSONHandler(&g.logs, &slog.HandlerOptions{AddSource: true, Level: slog.LevelDebug, ReplaceAttr: shorten}))
		g.answer("dead", amqptest.Answer{Blocked: true})
		g.dial()
		o := &amqpjms.ConsumeOptions{Handlers: 2, Held: 2, Attempts: 2, Limit: 2, DeadLetter: amqpjms.Queue.Named("dead")}
		ended := g.consume(fromQueue("q"), o, failFor("a/1", io.EOF))
		g.publish("q", "a/1", "a/2")
		time.Sleep(time.Minute)
		g.broker.Cut()
		time.Sleep(time.Minute)
		g.broker.Unblock("dead")
		require.NoError(t, <-ended)

		for _, want := range []string{"handler failed", "consumer stalled", "cannot move a message", "connection lost", "given up", `"from":"queue q"`} {
			require.Contains(t, g.logs.String(), want)
		}
		for _, line := range g.logs.entries {
			d := json.NewDecoder(strings.NewReader(line))
			must(d.Token()) // the opening brace
			var keys []json.Token
			for d.More() {
				key := must(d.Token())
				require.NotContains(t, keys, key, line)
				keys = append(keys, key)
				require.NoError(t, d.Decode(new(json.RawMessage)))
			}
		}
	})
}
