//go:build interop

package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A caller is a process of the program in caller/.
type caller struct {
	*os.Process
	calls   io.Writer
	results *bufio.Scanner
}

func startCaller(t *testing.T, cmd *exec.Cmd) caller {
	calls, err := cmd.StdinPipe()
	require.NoError(t, err)
	results, err := cmd.StdoutPipe()
	require.NoError(t, err)
	startPeer(t, "caller", cmd)
	return caller{cmd.Process, calls, bufio.NewScanner(results)}
}

// callAfter freezes the process for a time, and has it find a call as it thaws. It returns the line of the result.
func (c caller) callAfter(t *testing.T, freeze time.Duration, call string) string {
	assert.NoError(t, c.Signal(syscall.SIGSTOP))
	time.Sleep(freeze)
	_, err := fmt.Fprintln(c.calls, call)
	assert.NoError(t, err)
	assert.NoError(t, c.Signal(syscall.SIGCONT))
	assert.True(t, c.results.Scan(), "the result of %s", call)
	return c.results.Text()
}

// After a freeze, the first call and the Client's reader start together, and the reader's deadline has passed.
// The test does not run beside others, which could hold up many readers at once.
//
// Platforms such as AWS Lambda (untested) freeze a process between calls. If a freeze outlasts IdleTimeout, the next call
// checks whether the connection has dropped, and consumers treat the drop like any other. Rarely, a call still fails, and
// can be retried on the same Client as its error allows. That happens if a proxy or the broker dropped the connection before
// IdleTimeout elapsed, so keep IdleTimeout well below their timeouts, for example at half. It also happens if the whole
// machine was asleep, if DialContext wraps the socket in a type without a SyscallConn method, if the call was in flight when
// the freeze began, or if it starts just before the Client learns of the drop, as on a very busy machine.
//
// If DialContext returns a type that has a SyscallConn method but ignores read deadlines, a silence of IdleTimeout looks
// like a freeze. The next call then waits 200 ms, and fails if its context ends sooner. That type can embed a net.Conn
// instead of a *net.TCPConn, or IdleTimeout can be -1. With either workaround, the first call after a real freeze can fail.
//
// A program should keep one Client across freezes, because a call that finds the connection dropped waits for a new one.
func TestClientCallsAfterFreeze(t *testing.T) {
	const processes, freezes, idle, freeze = 20, 6, 3 * time.Second, 4 * time.Second
	program := buildProgram(t, "caller")
	onAllAtOnce(t, func(t *testing.T, s *site) {
		q, responder := s.node(t, "queue"), s.service(t)
		in := responder.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
			if !strings.HasPrefix(textIn(v), "Request") {
				return nil
			}
			return responder.Reply(ctx, v, amqpjms.NewText("done"))
		}).attached(t, 1)

		var mu sync.Mutex
		succeeded := map[string]bool{} // by call
		var failures []string
		call := func(c caller, text string) {
			result := c.callAfter(t, freeze, text)
			mu.Lock()
			defer mu.Unlock()
			succeeded[text] = result == text+": <nil>"
			if !succeeded[text] {
				failures = append(failures, result)
			}
		}
		var running sync.WaitGroup
		for p := range processes {
			name := fmt.Sprint([]string{"Send ", "SendAll ", "Request ", "Transact "}[p%4], p)
			c := startCaller(t, exec.Command(program, "-url", s.broker.urlAt("amqp", s.hostPort), "-queue", q.destination.Name, "-idle", idle.String()))
			require.Equal(t, name+": <nil>", c.callAfter(t, 0, name))
			running.Go(func() {
				for n := range freezes {
					call(c, fmt.Sprint(name, " after freeze ", n))
				}
			})
		}
		running.Wait()
		t.Logf("%d of %d calls after a freeze have failed: %q", len(failures), processes*freezes, failures)
		assert.LessOrEqual(t, len(failures), 2, "on a busy machine, a reader can be later than a call waits")

		responder.send(t, amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}, amqpjms.NewText("end")) // like the others, so that it stays behind them
		arrivals := map[string]int{}
		for text := textIn(in.next(t)); text != "end"; text = textIn(in.next(t)) {
			arrivals[text]++
		}
		for text, ok := range succeeded {
			assert.True(t, arrivals[text] == 1 || arrivals[text] == 0 && !ok, "%s has arrived %d times", text, arrivals[text])
		}
	}, installedArtemis(), installedActiveMQ())
}
