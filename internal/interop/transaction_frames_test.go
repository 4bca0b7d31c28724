//go:build interop

package interop

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Patterns for the bodies of frames in a frameLog. The bound keeps them from searching whole messages, which takes seconds.
const (
	declareFrame   = "005314.{0,200}005377005331"
	dischargeFrame = "005314.{0,200}005377005332"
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

func (l *frameLog) taps() proxyTaps { return proxyTaps{l.tap("client"), l.tap("broker")} }

// count returns how many lines match.
func (l *frameLog) count(pattern string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	matches := regexp.MustCompile(pattern).MatchString
	for _, line := range l.lines {
		if matches(line) {
			n++
		}
	}
	return n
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
	const declared, answer = "005315.*005333", "005315.*005324"
	for file, b := range map[string]broker{"artemis": artemis(), "classic": activeMQ(), "broker-j": brokerJ()} {
		t.Run(b.name, func(t *testing.T) {
			c, log := b.dial(t, b.start(t)), new(frameLog)
			q := c.queue(t, "recorded.transactions").jms
			c.hostPort = startFaultProxy(t, c.hostPort, log.taps).hostPort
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
				{"send-declare", declareFrame, declared},
				{"send-transfer", "005314.*005334", answer},
				{"send-discharge", dischargeFrame + ".*42$", answer},
				{"receive-attach", "005312.*005330", "005312.*005330"},
				{"receive-declare", declareFrame, declared},
				{"receive-disposition", "005315.*005334", ""},
				{"receive-discharge", dischargeFrame + ".*41$", "005315(c0.{4}|d0.{16})41.*005324"},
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

// The Java brokers name the transaction when they accept a transfer in it. None answers with a plain
// accepted, as a peer does that has ignored the transaction.
func TestBrokersAcceptTransfersInTheirTransaction(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		log, q, topic := new(frameLog), s.node(t, "queue"), s.topic(t, s.name)
		c, _ := s.serviceBehind(t, log.taps)
		s.service(t).mailbox(t, topic.consumer())
		temporary, err := s.session.NewReceiver(patiently(t), "", &amqp.ReceiverOptions{DynamicAddress: true, SourceCapabilities: []string{"temporary-queue"}})
		require.NoError(t, err)
		for name, send := range map[string]struct {
			amqpjms.Producer
			size int
		}{
			"queue":           {Producer: s.producer(q)},
			"large":           {Producer: s.producer(q), size: 1 << 20},
			"non-persistent":  {Producer: amqpjms.Producer{Destination: q.destination, Mode: amqpjms.NonPersistent}},
			"expiring":        {Producer: amqpjms.Producer{Destination: q.destination, Mode: s.broker.onlyMode, TimeToLive: time.Millisecond}},
			"delayed":         {Producer: amqpjms.Producer{Destination: q.destination, Mode: s.broker.onlyMode, DeliveryDelay: time.Second}},
			"topic":           {Producer: s.producer(topic)},
			"unread topic":    {Producer: s.producer(s.topic(t, s.name+"-unread"))},
			"temporary queue": {Producer: s.producer(node{destination: amqpjms.Destination{Kind: amqpjms.TemporaryQueue, Address: temporary.Address()}})},
		} {
			if name == "delayed" && s.broker.name == installedBrokerJ().name { // its queues refuse delays
				continue
			}
			t.Run(name, func(t *testing.T) {
				require.NoError(t, c.Transact(patiently(t), func(tx *amqpjms.Tx) error {
					_, err := tx.Send(send.Producer, amqpjms.NewText(strings.Repeat("x", send.size)))
					return err
				}))
				log.next(t, "^client: 005314.*005334")
				// While a broker is slow to answer, the Client pings it, so the answers to those may come first.
				log.next(t, "^broker: 005315.*005334.*00532445$")
				log.next(t, "^client: "+dischargeFrame+".*42$")
			})
		}
	}, schedulingActiveMQ(), installedArtemis(), installedBrokerJ(), brokerJ())
}
