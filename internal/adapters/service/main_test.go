// Windows cannot send SIGTERM.
//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/require"
)

// The variable SERVICE names a build of the program to use instead of this one; see .ci/pinned.
func TestServiceReportsTracesMetricsAndHealth(t *testing.T) {
	program := os.Getenv("SERVICE")
	if program == "" {
		program = filepath.Join(t.TempDir(), "service")
		output, err := exec.Command("go", "build", "-o", program).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	broker := amqpjmstest.NewBroker()
	t.Cleanup(broker.Close)
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
	require.NoError(t, err)
	order := amqpjms.NewText("3 apples")
	order.Properties = []amqpjms.Entry{{Name: "traceparent", Value: "00-" + traceID + "-00f067aa0ba902b7-01"}}
	_, err = client.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("orders")}, order)
	require.NoError(t, err)
	require.NoError(t, client.Close(t.Context()))

	var exported bytes.Buffer // the exporter makes one request at a time
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&exported, r.Body) }))
	defer collector.Close()
	address := listenOnLoopback(t)
	require.NoError(t, address.Close()) // frees the port for the program
	service := exec.CommandContext(t.Context(), program)
	service.Env = append(os.Environ(), "AMQP_URL="+relayTo(t, broker), "METRICS_ADDR="+address.Addr().String(),
		"OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL, "OTEL_SERVICE_NAME=billing")
	service.Stderr = t.Output()
	require.NoError(t, service.Start())
	wait := sync.OnceValue(service.Wait)
	t.Cleanup(func() { _ = wait() }) // the end of the test's context kills the program

	awaitLine := func(pattern string) {
		line := regexp.MustCompile("(?m)^" + pattern + "$")
		require.Eventually(t, func() bool {
			response, err := http.Get("http://" + address.Addr().String() + "/metrics")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			page, _ := io.ReadAll(response.Body)
			return line.Match(page)
		}, time.Minute, 10*time.Millisecond, pattern)
	}
	awaitLine(`amqpjms_consumer_handled_total\{messaging_destination_name="orders",.*\} 1`)
	awaitLine(`amqpjms_client_healthy\{.*\} 1`)
	for _, name := range metricsOfTheManual(t) {
		if name != "amqpjms_consumer_stuck_total" { // that takes two minutes of failures
			awaitLine(name + `(_count)?\{.*`)
		}
	}
	end := broker.Outage()
	awaitLine(`amqpjms_client_healthy\{.*\} 0`)
	end()
	awaitLine(`amqpjms_client_healthy\{.*\} 1`)

	require.NoError(t, service.Process.Signal(syscall.SIGTERM))
	require.NoError(t, wait())
	collector.Close()
	require.Contains(t, broker.Messages(amqpjms.Queue.Named("invoices"))[0].Carrier().Get("traceparent"), traceID)
	binaryID, err := hex.DecodeString(traceID)
	require.NoError(t, err)
	for _, part := range []string{"billing", "process orders", "send invoices", string(binaryID)} {
		require.True(t, strings.Contains(exported.String(), part), "the collector has not got %q", part)
	}
}

// metricsOfTheManual returns each name of a Prometheus metric that the manual or its rules have.
func metricsOfTheManual(t *testing.T) []string {
	text := read(t, "docs/operations.md") + read(t, "amqpjmsotel/alerts.yml")
	names := regexp.MustCompile(`\b(amqpjms|messaging)_(client|consumer|process)_\w+`).FindAllString(text, -1)
	require.Greater(t, len(names), 10)
	return names
}

// make test-alerts runs those files.
func TestPromtoolHasTheManualsRuleAndQueries(t *testing.T) {
	printed := func(language string) string {
		_, rest, _ := strings.Cut(read(t, "docs/operations.md"), "```"+language+"\n")
		block, _, found := strings.Cut(rest, "```")
		require.True(t, found, language)
		return block
	}
	require.Equal(t, read(t, "amqpjmsotel/testdata/no_target.yml"), printed("yaml"))
	for line := range strings.Lines(printed("promql")) {
		if !strings.HasPrefix(line, "#") {
			require.Contains(t, read(t, "amqpjmsotel/testdata/manual_test.yml"), line)
		}
	}
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(filepath.Join("../../..", path))
	require.NoError(t, err)
	return string(text)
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
		for front, err := l.Accept(); err == nil; front, err = l.Accept() {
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
