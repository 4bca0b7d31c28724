//go:build interop

package interop

import (
	"context"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The outputs of a few dozen inputs fill the queue before they are committed, although its consumer
// keeps it empty.
//
// If a destination is full, one input of ConsumeTx fails, and the others are delayed. A program's own open transactions can
// fill a small queue, so it must limit how many run at once. On Artemis and Classic, other processes' uncommitted messages
// can do that too, until a healthy input has used up its Attempts.
func TestConsumeTxIntoSmallQueue(t *testing.T) {
	const inputs = 600
	padding := strings.Repeat(" ", 4000)
	want := make([]int, inputs)
	for n := range want {
		want[n] = n
	}
	on(t, func(t *testing.T, s *site) {
		log, other, in, dead, small := new(frameLog), s.service(t), s.node(t, "in"), s.node(t, "dead"), s.queue(t, "block."+s.name)
		c, _ := s.serviceBehind(t, log.taps)
		outputs := other.mailbox(t, small.consumer())
		o := &amqpjms.ConsumeOptions{Attempts: 5, DeadLetter: dead.destination, Limit: inputs}
		output := func(v amqpjms.View) *amqpjms.Message { return amqpjms.NewText(textIn(v) + padding) }
		timed := func(consume func(context.Context) error) (took time.Duration, arrived []int) {
			s.backlog(t, in, inputs)
			start := time.Now()
			require.NoError(t, consume(limitedTo(t, time.Minute)))
			took = time.Since(start)
			require.Empty(t, other.takeTexts(t, dead), "dead letters")
			require.Zero(t, len(other.takeTexts(t, in)), "inputs left after %v", took)
			for range inputs {
				arrived = append(arrived, must(strconv.Atoi(strings.TrimSpace(textIn(outputs.next(t))))))
			}
			return took, arrived
		}
		plain, arrived := timed(func(ctx context.Context) error {
			return c.Consume(ctx, in.consumer(), o, func(ctx context.Context, v amqpjms.View) error {
				_, err := c.Send(ctx, small.producer(), output(v))
				return err
			})
		})
		require.Equal(t, want, arrived, "outputs of Consume")
		transacted, arrived := timed(func(ctx context.Context) error {
			return c.ConsumeTx(ctx, in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				_, err := tx.Send(small.producer(), output(v))
				return err
			})
		})
		sent, txOf := log.transactedNumbers()
		require.Equal(t, want, sent, "outputs as sent")
		if s.broker.product == activeMQ().product {
			// Classic lets a message overtake one that waits for room (see TestSettingsForBacklogsAtClassic).
			// The transactions themselves must still arrive in order.
			for place, n := range arrived {
				require.Equal(t, txOf[place], txOf[n], "output %d arrived in place of %d", n, place)
			}
			slices.Sort(arrived)
		}
		require.Equal(t, want, arrived, "outputs of ConsumeTx")
		t.Logf("Consume with Send took %v, and ConsumeTx %v", plain, transacted)
		assert.LessOrEqual(t, transacted, 3*plain)
	}, javaBrokers()...)
}

// transactedNumbers returns the numbers that the client has sent in transactions, as texts padded with spaces,
// and the transaction of each. A number that was sent again after a rollback counts only the last time.
func (l *frameLog) transactedNumbers() (numbers []int, txOf map[int]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	txOf = map[int]string{}
	// This matches a transfer with a transactional state, a header, and a long string as its value.
	text := regexp.MustCompile(`^client: 005314(?:..)*?005334((?:..)*?)005370(?:..)*?005377b1.{8}((?:3\d)+)20`)
	for _, line := range l.lines {
		if match := text.FindStringSubmatch(line); match != nil {
			n := must(strconv.Atoi(string(must(hex.DecodeString(match[2])))))
			numbers = slices.DeleteFunc(numbers, func(earlier int) bool { return earlier == n })
			numbers = append(numbers, n)
			txOf[n] = match[1]
		}
	}
	return numbers, txOf
}

// The queue is full most of the time, but never for long. ActiveMQ Classic then rejects sends of a
// transaction, which is no fault of their inputs. Each input is alone in its transaction.
func TestConsumeTxIntoSmallQueueWithSlowConsumer(t *testing.T) {
	t.Parallel()
	const inputs = 12
	padding := strings.Repeat(" ", 20_000)
	on(t, func(t *testing.T, s *site) {
		c, other, in, dead, small := s.service(t), s.service(t), s.node(t, "in"), s.node(t, "dead"), s.queue(t, "block."+s.name)
		outputs := other.start(t, small.consumer(), amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			time.Sleep(500 * time.Millisecond)
			return nil
		})
		s.backlog(t, in, inputs)
		o := &amqpjms.ConsumeOptions{Held: 1, Attempts: 1, DeadLetter: dead.destination, Limit: inputs}
		require.NoError(t, c.ConsumeTx(limitedTo(t, 2*time.Minute), in.consumer(), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return sendingTo(textIn(v)+padding, small)(tx)
		}))
		require.Empty(t, other.takeTexts(t, dead), "dead letters")
		for n := range inputs {
			require.Equal(t, strconv.Itoa(n), strings.TrimSpace(textIn(outputs.next(t))))
		}
	}, installedActiveMQ())
}
