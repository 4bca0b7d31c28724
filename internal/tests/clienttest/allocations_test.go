package clienttest

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// allocationsByStack returns how many objects each call stack has allocated so far.
func allocationsByStack() map[[32]uintptr]int64 {
	runtime.GC() // which brings the profile up to date
	n, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, n+1000)
	n, _ = runtime.MemProfile(records, true)
	counts := map[[32]uintptr]int64{}
	for _, r := range records[:n] {
		counts[r.Stack0] += r.AllocObjects
	}
	return counts
}

// isOfClient reports whether a stack is the library's or that of countedSteps, and not the broker's. The caller's share
// matters, because the caller allocates an argument that escapes.
func isOfClient(stack []uintptr) bool {
	var functions string
	for frames, more := runtime.CallersFrames(stack), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		functions += f.Function + " "
	}
	has := func(name string) bool { return strings.Contains(functions, name) }
	return (has("/amqpjms.") || has("/internal/client/") || has(".countedSteps")) && !has("/amqptest")
}

// countedSteps returns steps that send one message. The message is a local variable, so it is allocated if it escapes.
func countedSteps(g *rig) map[string]func() error {
	const long = "not-a-tiny-object" // the profile counts several objects below 16 bytes as one
	ctx, to, v := g.t.Context(), toQueue("out"), viewAsReceived(&amqp.Message{Value: "hello", Properties: &amqp.MessageProperties{MessageID: long, ReplyTo: new(long)}})
	body := amqpjms.NewText("hello").Body
	return map[string]func() error{
		"Send": func() error {
			_, err := g.Send(ctx, to, &amqpjms.Message{Body: body})
			return err
		},
		"SendAll": func() error {
			_, err := g.SendAll(ctx, to, []*amqpjms.Message{{Body: body}})
			return err
		},
		"Resend":  func() error { return g.Resend(ctx, to.Destination, v, &amqpjms.ResendOptions{}) },
		"Forward": func() error { return g.Forward(ctx, to.Destination, v) },
		"Reply":   func() error { return g.Reply(ctx, v, &amqpjms.Message{Body: body}) },
	}
}

// No count is above that of release 214725d2, which had no ClientOptions.Observe. The profile belongs to the whole process, so this
// test must not be parallel.
func TestAllocationsWithoutHook(t *testing.T) {
	if build, _ := debug.ReadBuildInfo(); slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector adds allocations")
	}
	const steps = 100
	rate := runtime.MemProfileRate
	defer func() { runtime.MemProfileRate = rate }()
	withRigs(t, map[string]int64{"Send": 5, "SendAll": 9, "Resend": 5, "Forward": 5, "Reply": 7, "Consume": 12}, func(t *testing.T, g *rig, want int64) {
		g.dial()
		_, name, _ := strings.Cut(t.Name(), "/")
		step := countedSteps(g)[name]
		if name == "Consume" {
			inBackground(func() error { return g.Consume(g.within(time.Hour), fromQueue("q"), nil, accept) })
			step = func() error { g.publish("q", "hello"); return nil }
		}
		run := func() {
			for range steps {
				require.NoError(t, step())
				synctest.Wait()
			}
		}
		run()
		before := allocationsByStack()
		runtime.MemProfileRate = 1
		run()
		runtime.MemProfileRate = rate
		var got int64
		for stack, n := range allocationsByStack() {
			if n > before[stack] && isOfClient(stack[:]) {
				got += n - before[stack]
			}
		}
		require.NotZero(t, got/steps, "the profile must show the Client")
		require.LessOrEqual(t, got/steps, want, "%d allocations in %d steps", got, steps)
	})
}
