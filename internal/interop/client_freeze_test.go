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
func TestClientCallsAfterFreeze(t *testing.T) {
	t.Parallel()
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

		var calls []string
		var running sync.WaitGroup
		for p := range processes {
			name := []string{"Send", "SendAll", "Request", "Transact"}[p%4]
			for n := range 1 + freezes {
				calls = append(calls, fmt.Sprintf("%s %d.%d", name, p, n))
			}
			own := calls[len(calls)-1-freezes:]
			c := startCaller(t, exec.Command(program, "-url", s.broker.urlAt("amqp", s.hostPort), "-queue", q.destination.Name, "-idle", idle.String()))
			require.Equal(t, own[0]+": <nil>", c.callAfter(t, 0, own[0]))
			running.Go(func() {
				for _, call := range own[1:] {
					assert.Equal(t, call+": <nil>", c.callAfter(t, freeze, call))
				}
			})
		}
		running.Wait()

		responder.sendTexts(t, q, "end")
		var arrived []string
		for len(arrived) <= len(calls) {
			arrived = append(arrived, textIn(in.next(t)))
		}
		require.ElementsMatch(t, append(calls, "end"), arrived)
	}, installedArtemis(), installedActiveMQ())
}
