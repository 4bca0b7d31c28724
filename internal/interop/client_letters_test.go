//go:build interop

package interop

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (s service) letters(t *testing.T, dead node) (letters []amqpjms.Letter) {
	t.Helper()
	require.NoError(t, s.DeadLetters(patiently(t), dead.destination, func(l amqpjms.Letter) error {
		letters = append(letters, l)
		return nil
	}))
	return letters
}

func (s service) letterTexts(t *testing.T, dead node) (texts []string) {
	t.Helper()
	for _, l := range s.letters(t, dead) {
		texts = append(texts, textIn(l.View))
	}
	return texts
}

// strictQuorumQueue returns a quorum queue that deletes a message at its second return.
func (s *site) strictQuorumQueue(t *testing.T) node {
	name := s.name + "-strict"
	require.NoError(t, s.management.declare(patiently(t), name, map[string]any{"x-queue-type": "quorum", "x-delivery-limit": int64(1)}))
	return s.broker.node(t, "queue", amqpjms.Queue.Named(name))
}

// onDeadLetterQueues runs a test on each installed broker, and on a quorum queue with a delivery limit of 1.
func onDeadLetterQueues(t *testing.T, test func(t *testing.T, s *site, dead node)) {
	on(t, func(t *testing.T, s *site) { test(t, s, s.node(t, "dead")) }, installed()...)
	t.Run("quorum", func(t *testing.T) {
		t.Parallel()
		s := installedRabbitMQ().site(t)
		test(t, s, s.strictQuorumQueue(t))
	})
}

func TestClientListsAndReplaysDeadLetters(t *testing.T) {
	onDeadLetterQueues(t, func(t *testing.T, s *site, dead node) {
		c, q, began := s.service(t), s.node(t, "queue"), time.Now().Truncate(time.Millisecond)
		var texts []string
		for i := range 20 {
			texts = append(texts, strconv.Itoa(i))
		}
		c.sendTexts(t, q, texts...)
		require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: len(texts), DeadLetter: dead.destination}, refuseAll))
		for range 3 {
			require.Equal(t, texts, c.letterTexts(t, dead))
		}

		n, err := c.Replay(patiently(t), dead.destination, func(l amqpjms.Letter) (to amqpjms.Destination) {
			assert.Equal(t, "no such account", l.Reason)
			assert.WithinRange(t, l.Time, began, time.Now())
			if textIn(l.View) == "1" {
				return l.Origin
			}
			return to
		})
		require.NoError(t, err)
		require.Equal(t, 1, n)
		rest := append([]string{"0"}, texts[2:]...)
		require.Equal(t, rest, c.letterTexts(t, dead))

		require.Equal(t, len(rest), must(c.Replay(patiently(t), dead.destination, nil)))
		require.Empty(t, c.letters(t, dead))
		c.requireOnly(t, q, append([]string{"1"}, rest...)...)
	})
}

// A third of the letters is to be replayed, a third to be dropped, and a third to stay. Each of the first tries is
// interrupted once it has received some of them in its second pass.
func TestInterruptedReplayAndDropLoseNothing(t *testing.T) {
	t.Parallel()
	const letters = 300
	test := func(b broker, queueType string, kills bool) func(*testing.T) {
		return func(t *testing.T) {
			t.Parallel()
			var server *server
			var s *site
			if kills {
				server = b.own(t)
				s = &site{client: b.dial(t, server.hostPort), name: "kills"}
			} else {
				s = b.site(t)
			}
			q, dead := s.node(t, "queue"), s.typed(t, "dead", queueType)
			var budget atomic.Int64 // bytes until the next fault, while it is above 0
			faults := make(chan struct{}, 1)
			c, proxy := s.serviceBehind(t, func() proxyTaps {
				return proxyTaps{toClient: func(b []byte) {
					if left := budget.Add(-int64(len(b))); left <= 0 && left+int64(len(b)) > 0 {
						faults <- struct{}{}
						time.Sleep(50 * time.Millisecond) // so that the fault comes before these bytes
					}
				}}
			})
			var all []*amqpjms.Message
			var want [3][]string
			for i := range letters {
				all, want[i%3] = append(all, amqpjms.NewText(strconv.Itoa(i))), append(want[i%3], strconv.Itoa(i))
			}
			must(c.SendAll(limitedTo(t, startLimit), dead.producer(), all))
			if kills {
				time.Sleep(quorumQueueSaved)
			}

			try := func(drops bool, faultAfter int64) (err error) {
				third := func(l amqpjms.Letter) int {
					budget.Store(faultAfter)
					return must(strconv.Atoi(textIn(l.View))) % 3
				}
				if drops {
					_, err = c.DropLetters(limitedTo(t, startLimit), dead.destination, letters, func(l amqpjms.Letter) bool { return third(l) == 1 })
					return err
				}
				_, err = c.Replay(limitedTo(t, startLimit), dead.destination, func(l amqpjms.Letter) amqpjms.Destination {
					return [3]amqpjms.Destination{q.destination}[third(l)]
				})
				return err
			}
			// The broker can still hold letters for a lost connection, so the next try may fail early, or miss some.
			for interrupted, tries := 0, 0; interrupted < 4; tries++ {
				require.Less(t, tries, 20)
				ended := make(chan error, 1)
				go func() { ended <- try(interrupted%2 == 1, 14_000+int64(interrupted)*500) }()
				select {
				case <-ended:
				case <-faults:
					if kills {
						server.restart(t)
					}
					proxy.cut()
					<-ended
					interrupted++
				}
				budget.Store(0)
			}
			distinct := func(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }
			var left []string
			for tries := 0; tries < 10 && !slices.Equal(left, distinct(want[2])); tries++ {
				if errors.Join(try(false, 0), try(true, 0)) == nil {
					left = distinct(c.letterTexts(t, dead))
				}
			}
			require.Equal(t, distinct(want[2]), left)
			require.Equal(t, distinct(want[0]), distinct(c.takeTexts(t, q)))
		}
	}
	for _, kills := range []bool{false, true}[:testsize.Pick(1, 2)] {
		for _, b := range installed() {
			t.Run(fmt.Sprint(b.name, ",kills=", kills), test(b, "", kills))
		}
		t.Run(fmt.Sprint("quorum,kills=", kills), test(installedRabbitMQ(), "quorum", kills))
	}
}

// Classic is left out, because a listing of its shared ActiveMQ.DLQ would hold the letters of other tests.
func TestClientReadsBrokersOwnLetters(t *testing.T) {
	on(t, func(t *testing.T, s *site) {
		q, dead := s.withDeadLetters(t, s.name, "classic")
		c := s.service(t)
		c.sendTexts(t, q, s.name)
		c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		var own amqpjms.Letter
		for deadline := time.Now().Add(patience); own.Source == "" && time.Now().Before(deadline); {
			for _, l := range c.letters(t, dead) {
				if textIn(l.View) == s.name {
					own = l
				}
			}
		}
		require.Equal(t, q.destination, own.Origin)
		if s.broker.product == rabbit {
			require.Equal(t, "rejected", own.Reason)
			require.NotZero(t, own.Time)
		}
	}, installedArtemis(), installedBrokerJ(), installedRabbitMQ())
}

// Before RabbitMQ 4.3, a letter with a data body and no to or subject looks as if it came from AMQP 0-9-1, so the listing
// stops there too.
func TestListingOfQuorumQueueLosesNothing(t *testing.T) {
	t.Parallel()
	t.Run("user-id, routing keys and priorities", func(t *testing.T) {
		s := installedRabbitMQ().site(t)
		c, dead, other := s.service(t), s.strictQuorumQueue(t), s.node(t, "other")
		s.transmit(t, dead.destination, &amqp.Message{Value: "user", Properties: &amqp.MessageProperties{UserID: []byte("guest")}})
		s.transmit(t, dead.destination, &amqp.Message{Value: "cc", Annotations: amqp.Annotations{"x-cc": []any{other.destination.Name}}})
		s.transmit(t, dead.destination, &amqp.Message{Data: [][]byte{[]byte("data")}, Properties: &amqp.MessageProperties{Subject: new("not from AMQP 0-9-1")}})
		s.transmit(t, dead.destination, &amqp.Message{Value: "urgent", Header: &amqp.MessageHeader{Priority: 9}})
		for range 3 {
			require.Len(t, c.letters(t, dead), 4)
		}
		for _, l := range c.letters(t, dead) {
			switch textIn(l.View) {
			case "user":
				assert.Equal(t, []byte("guest"), must(l.Annotation("x-opt-amqpjms-user-id").Raw()))
			case "cc":
				assert.Equal(t, []any{other.destination.Name}, must(l.Annotation("x-opt-amqpjms-cc").Raw()))
			}
		}
		c.requireOnly(t, other, "cc")
	})
	t.Run("nested headers", func(t *testing.T) {
		s := installedRabbitMQ().site(t)
		c, dead := s.service(t), s.strictQuorumQueue(t)
		run := func(action string) string {
			_, port, _ := net.SplitHostPort(s.hostPort)
			var out bytes.Buffer
			cmd := exec.Command(pika(t), filepath.Join("python", "nested.py"), port, dead.destination.Name, action)
			cmd.Stdout = &out
			require.NoError(t, startPeer(t, "the AMQP 0-9-1 client", cmd).finish(3*patience))
			return out.String()
		}
		run("publish")
		require.ErrorContains(t, c.DeadLetters(patiently(t), dead.destination, func(amqpjms.Letter) error { return nil }), "nested AMQP 0-9-1 headers")
		require.Contains(t, run("get"), `"order": {"id": 7}`)
	})
}
