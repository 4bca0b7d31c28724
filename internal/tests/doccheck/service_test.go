// Windows cannot send SIGTERM.
//go:build unix

// A test of the program that opens docs/services.md.

package doccheck

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

func TestCompleteServiceRunsAsPrinted(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	t.Chdir(root)
	broker := amqpjmstest.NewBroker()
	t.Cleanup(broker.Close)
	client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close(context.Background()) })
	orders, invoices := amqpjms.Queue.Named("orders"), amqpjms.Queue.Named("invoices")
	notText, err := amqpjms.MapBody(map[string]any{"article": "plums"})
	require.NoError(t, err)
	_, err = client.Send(t.Context(), amqpjms.Producer{Destination: orders}, &amqpjms.Message{Body: notText})
	require.NoError(t, err)
	_, err = client.Send(t.Context(), amqpjms.Producer{Destination: orders}, amqpjms.NewText("3 apples"))
	require.NoError(t, err)

	health := listenOnLoopback(t)
	require.NoError(t, health.Close()) // frees the port for the program
	service := exec.CommandContext(t.Context(), build(t, firstProgram(t, "docs/services.md")))
	service.Env = append(os.Environ(), "AMQP_URL="+relayTo(t, broker), "HEALTH_ADDR="+health.Addr().String())
	service.Stderr = t.Output()
	require.NoError(t, service.Start())
	wait := sync.OnceValue(service.Wait)
	t.Cleanup(func() { _ = wait() }) // the end of the test's context kills the program

	eventually := func(what string, condition func() bool) {
		require.Eventually(t, condition, time.Minute, 10*time.Millisecond, what)
	}
	answers := func(status int) func() bool {
		return func() bool {
			response, err := http.Get("http://" + health.Addr().String() + "/ready")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			return response.StatusCode == status
		}
	}
	eventually("both orders are finished", func() bool { return len(broker.Messages(invoices)) == 1 && len(broker.Messages(orders)) == 0 })
	require.Len(t, broker.Messages(amqpjms.Queue.Named("dead.orders")), 1)
	eventually("ready", answers(http.StatusOK))

	end := broker.Outage()
	eventually("unready in an outage", answers(http.StatusServiceUnavailable))
	end()
	eventually("ready after the outage", answers(http.StatusOK))

	// The signal comes during a backlog. Each order then either has its invoice, or is still queued.
	want := []string{"invoice for 3 apples"}
	var backlog []*amqpjms.Message
	for i := range 1000 {
		backlog, want = append(backlog, amqpjms.NewText(fmt.Sprint(i, " figs"))), append(want, fmt.Sprint("invoice for ", i, " figs"))
	}
	_, err = client.SendAll(t.Context(), amqpjms.Producer{Destination: orders}, backlog)
	require.NoError(t, err)
	eventually("the backlog has begun", func() bool { return len(broker.Messages(invoices)) > 1 })
	require.NoError(t, service.Process.Signal(syscall.SIGTERM))
	require.NoError(t, wait())

	var got []string
	for queue, prefix := range map[amqpjms.Destination]string{invoices: "", orders: "invoice for "} {
		for _, v := range broker.Messages(queue) {
			body, err := v.Payload()
			require.NoError(t, err)
			got = append(got, prefix+string(body))
		}
	}
	require.ElementsMatch(t, want, got)
}

// The program ends with its address as an error, so that the test opens no port.
func TestCompleteServiceListensOnLoopbackByDefault(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	t.Chdir(root)
	before, after, found := strings.Cut(firstProgram(t, "docs/services.md"), "http.ListenAndServe")
	require.True(t, found)
	program := build(t, before+`func(address string, _ http.Handler) error { return errors.New("listens on <" + address + ">") }`+after)
	broker := amqpjmstest.NewBroker()
	t.Cleanup(broker.Close)
	for given, want := range map[string]string{"": "127.0.0.1:8080", ":9090": ":9090"} {
		service := exec.CommandContext(t.Context(), program)
		service.Env = append(os.Environ(), "AMQP_URL="+relayTo(t, broker), "HEALTH_ADDR="+given)
		output, err := service.CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(output), "listens on <"+want+">")
	}
}

// firstProgram returns the first Go block of a page.
func firstProgram(t *testing.T, page string) string {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(text), "```go")
	source, _, _ := strings.Cut(rest, "```")
	return source
}

// build compiles a program, and returns its path.
func build(t *testing.T, source string) string {
	program := filepath.Join(t.TempDir(), "service")
	require.NoError(t, os.WriteFile(program+".go", []byte(source), 0o600))
	output, err := exec.Command("go", "build", "-o", program, program+".go").CombinedOutput()
	require.NoError(t, err, "%s", output)
	return program
}

func listenOnLoopback(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

// relayTo returns a URL by which another process reaches the broker.
func relayTo(t *testing.T, broker *amqpjmstest.Broker) string {
	l := listenOnLoopback(t)
	t.Cleanup(func() { l.Close() })
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for {
			front, err := l.Accept()
			if err != nil {
				return
			}
			back, err := broker.Options().DialContext(context.Background(), "tcp", "test")
			if err != nil { // an outage
				front.Close()
				continue
			}
			go relay(front, back)
			go relay(back, front)
		}
	}()
	return "amqp://" + l.Addr().String() + "?amqp.idleTimeout=0" // the broker sends no heartbeats
}
