//go:build interop

package interop

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A frameLog has a line for each frame through a proxy: its sender, and its body in hex.
type frameLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *frameLog) tap(sender string) func([]byte) {
	var rest []byte
	return func(b []byte) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for rest = append(rest, b...); len(rest) >= 8; {
			switch size := int(binary.BigEndian.Uint32(rest)); {
			case bytes.HasPrefix(rest, []byte("AMQP")):
				rest = rest[8:]
			case size > len(rest):
				return
			default:
				l.lines, rest = append(l.lines, fmt.Sprintf("%s: %x", sender, rest[4*int(rest[4]):size])), rest[size:]
			}
		}
	}
}

// next returns the first line that matches, and forgets all up to it.
func (l *frameLog) next(t *testing.T, pattern string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.lines, regexp.MustCompile(pattern).MatchString)
	require.NotEqual(t, -1, i, "no frame matches %s in %q", pattern, l.lines)
	line := l.lines[i]
	l.lines = l.lines[i+1:]
	return line
}

// Qpid JMS commits a send, and rolls back a receive. With RECORD=1, the frames replace the fixtures in
// testdata/transactions.
func TestFramesOfQpidTransactions(t *testing.T) {
	const declare, declared, answer = "005314.*005377005331", "005315.*005333", "005315.*005324"
	for file, b := range map[string]broker{"artemis": artemis(), "classic": activeMQ(), "broker-j": brokerJ()} {
		t.Run(b.name, func(t *testing.T) {
			c, log := b.dial(t, b.start(t)), new(frameLog)
			q := c.queue(t, "recorded.transactions").jms
			c.hostPort = startFaultProxy(t, c.hostPort, func() proxyTaps { return proxyTaps{log.tap("client"), log.tap("broker")} }).hostPort
			a, m := startApp(t, c.url()), message{Transacted: true}
			if b.onlyMode == amqpjms.NonPersistent {
				m.DeliveryMode = 1
			}
			a.send(t, q, m)
			a.must(t, command{Op: "subscribe", Consumer: "c", Destination: &q, Ack: "transacted"})
			require.NotNil(t, a.must(t, command{Op: "receive", Consumer: "c", Then: "rollback"}).Message)

			fixture := fmt.Sprintf("peer: %s %s\n", b.product, b.version)
			for _, step := range []struct{ name, client, broker string }{
				{"send-attach", "005312.*005330", "005312.*005330"},
				{"send-declare", declare, declared},
				{"send-transfer", "005314.*005334", answer},
				{"send-discharge", "005314.*005377005332.*42$", answer},
				{"receive-attach", "005312.*005330", "005312.*005330"},
				{"receive-declare", declare, declared},
				{"receive-disposition", "005315.*005334", ""},
				{"receive-discharge", "005314.*005377005332.*41$", "005315(c0.{4}|d0.{16})41.*005324"},
			} {
				fixture += fmt.Sprintf("\nname: %s\n%s\n", step.name, log.next(t, "client: "+step.client))
				if step.broker != "" {
					fixture += log.next(t, "broker: "+step.broker) + "\n"
				}
			}
			if os.Getenv("RECORD") != "" {
				require.NoError(t, os.WriteFile("../../testdata/transactions/"+file+".txt", []byte(fixture), 0o644))
			}
		})
	}
}
