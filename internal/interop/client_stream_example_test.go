//go:build interop

package interop

import (
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// buildStreamExample compiles the example as pkg.go.dev shows it. The program takes its addresses from the environment,
// and its database refuses the event that FAILING names.
func buildStreamExample(t *testing.T) (program string) {
	files := token.NewFileSet()
	examples := doc.Examples(must(parser.ParseFile(files, "../../example_rabbitmq_test.go", nil, parser.ParseComments)))
	i := slices.IndexFunc(examples, func(e *doc.Example) bool { return e.Name == "Client_Consume_stream" })
	require.NotEqual(t, -1, i, "the example is missing")
	var shown strings.Builder
	require.NoError(t, format.Node(&shown, files, examples[i].Play))
	source := replacedIn(t, shown.String(), map[string]string{
		`"amqp://127.0.0.1"`: `os.Getenv("BROKER")`,
		`"events"`:           `os.Getenv("STREAM")`,
		"fmt.Println(":       "store(",
	}) + `
func store(event string) (int, error) {
	if event == os.Getenv("FAILING") {
		return 0, errors.New("the database is down")
	}
	return fmt.Println(event)
}`
	program = filepath.Join(t.TempDir(), "example")
	require.NoError(t, os.WriteFile(program+".go", []byte(source), 0o600))
	outputOf(t, exec.Command("go", "build", "-o", program, program+".go"))
	return program
}

func TestStreamExampleResumesAfterRestartDuringRetry(t *testing.T) {
	onRabbitMQ(t, func(t *testing.T, s *site) {
		program := buildStreamExample(t)
		for _, tt := range []struct {
			name, failing string
			signal        os.Signal
		}{
			{"shutdown-at-first-event", "a", os.Interrupt},
			{"shutdown", "c", os.Interrupt},
			{"crash", "c", os.Kill},
		} {
			t.Run(tt.name, func(t *testing.T) {
				sender, stream, dir, stored := s.service(t), s.typed(t, tt.name, "stream"), t.TempDir(), newPeerLog()
				start := func(failing string) (*peer, *os.Process) {
					cmd := exec.Command(program)
					cmd.Dir, cmd.Stdout = dir, stored
					cmd.Env = append(os.Environ(), "BROKER="+s.broker.urlAt("amqp", s.hostPort), "STREAM="+stream.destination.Name, "FAILING="+failing)
					p := startPeer(t, "the stream example", cmd)
					return p, cmd.Process
				}
				sender.sendTexts(t, stream, "a", "b", "c", "d", "e")
				first, process := start(tt.failing)
				first.waitFor(t, "attempt=4", 2*patience) // later events have had the chance to overtake
				require.NoError(t, process.Signal(tt.signal))
				require.Eventually(t, func() bool { return process.Signal(syscall.Signal(0)) != nil }, 2*patience, time.Millisecond, "exit")
				require.NoError(t, first.kill())

				sender.sendTexts(t, stream, "last")
				start("")
				require.Eventually(t, func() bool { return stored.contains("last") }, 2*patience, time.Millisecond)
				require.Equal(t, []string{"a", "b", "c", "d", "e", "last"}, strings.Fields(stored.tail()))
			})
		}
	})
}
