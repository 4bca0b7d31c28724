//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A safetyRabbit is a RabbitMQ with the users, policies and virtual host of testdata/rabbitmq-safety.json.
type safetyRabbit struct{ configured }

func TestSafetyCopyOnRabbitMQ(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := "load_definitions = " + must(filepath.Abs("testdata/rabbitmq-safety.json")) + "\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600))
	r := safetyRabbit{installedRabbitMQ().startConfigured(t, rabbitFrom(t, filepath.Join(cache(t), "rabbitmq"), dir), "")}

	t.Run("permissions by a prefix", r.testPrefix)
	t.Run("missing permissions", r.testMissingPermissions)
	t.Run("a reader with a dead-letter exchange", r.testReaderWithExchange)
	t.Run("dead-lettering by an argument", r.testArgument)
	t.Run("dead-lettering by a policy", r.testPolicy)
	t.Run("a policy's retry loop", r.testRetryLoop)
	t.Run("a forwarded letter", r.testForwardedLetter)
	t.Run("half are poison", r.testHalfArePoison)
	t.Run("a deleted safety queue", r.testDeletedSafetyQueue)
	t.Run("a virtual host", r.testVirtualHost)
	t.Run("odd names", r.testOddNames)
	t.Run("a memory alarm", r.testMemoryAlarm)
}

func (r safetyRabbit) as(t *testing.T, user string) service {
	return dialService(t, "amqp://"+user+":secret@"+r.hostPort, amqpjms.ClientOptions{})
}

func (r safetyRabbit) declare(t *testing.T, name string, arguments map[string]any) node {
	require.NoError(t, r.management.declare(patiently(t), url.PathEscape(name), arguments))
	return declaredQueue(name)
}

// retryingSoon spares a test the default backoff, which grows to 10 s while an operator repairs the broker.
func retryingSoon() amqpjms.ConsumeOptions {
	return amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return 300 * time.Millisecond }}
}

// refusePayments sends a message of each mode, and starts a consumer that gives up on them.
func refusePayments(t *testing.T, admin, consumer service, q node) *paymentBook {
	b := newPaymentBook(rand.Text())
	b.post(t, admin, q, eachMode()...)
	consumer.start(t, q.consumer(), retryingSoon(), refuseAll)
	return b
}

// requireAdvice requires that the service's copies fail, that its log says what to do, and that it still holds the messages.
func (s service) requireAdvice(t *testing.T, safety node) {
	t.Helper()
	s.awaitLog(t, "cannot move a message")
	for line := range strings.Lines(s.log.tail()) {
		if strings.Contains(line, "cannot move a message") {
			t.Log(line)
			assert.Regexp(t, `the durable queue \W*`+safety.destination.Name+`\W* exists.*ConsumeOptions.DeadLetter, or NoSafetyCopy`, line)
			break
		}
	}
	assert.Zero(t, s.Status().Consumers[0].GivenUp)
}

func (r safetyRabbit) requireNoQueue(t *testing.T, q node) {
	t.Helper()
	require.ErrorContains(t, r.service(t).Consume(patiently(t), q.consumer(), nil, acceptAll), "amqp:not-found")
}

func (r safetyRabbit) testPrefix(t *testing.T) {
	c, q := r.as(t, "prefix"), r.queue(t, "prefix.orders")
	b := refusePayments(t, r.service(t), c, q)
	c.awaitGivenUp(t, len(b.sent))
	assert.ErrorContains(t, r.as(t, "other").Consume(patiently(t), safetyQueueOf(q).consumer(), nil, acceptAll), "amqp:unauthorized-access")
	b.requireIn(t, c, safetyQueueOf(q))
}

// The user "strict" lacks only amq.default, "writer" may not declare queues, and "reader" lacks both.
func (r safetyRabbit) testMissingPermissions(t *testing.T) {
	admin := r.service(t)
	var repairs []func()
	for _, user := range []string{"strict", "writer", "reader"} {
		c, q := r.as(t, user), r.queue(t, user+".orders")
		b := refusePayments(t, admin, c, q)
		c.requireAdvice(t, safetyQueueOf(q))
		safety := r.queue(t, safetyQueueOf(q).destination.Name) // before the permissions, with which the Client could declare it first
		repairs = append(repairs, func() {
			c.awaitGivenUp(t, len(b.sent))
			b.requireIn(t, admin, safety)
			assert.Zero(t, c.Status().Reconnects, user)
		})
	}
	r.server.shell(t, `rabbitmqctl set_permissions strict '^strict\.' '^strict\.|^amq\.default$' '^strict\.'
		rabbitmqctl set_permissions reader '^$' '^amq\.default$' '^reader\.'`)
	for _, repair := range repairs {
		repair()
	}
}

// The user "auditor" may only read, which is enough to look the source up.
func (r safetyRabbit) testReaderWithExchange(t *testing.T) {
	letters := r.queue(t, "letters.reader")
	q := r.declare(t, "auditor.orders", map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": letters.destination.Name})
	admin := r.service(t)
	refusePayments(t, admin, r.as(t, "auditor"), q).requireIn(t, admin, letters)
}

func (r safetyRabbit) testArgument(t *testing.T) {
	for _, queueType := range []string{"classic", "quorum"} {
		c, letters := r.service(t), r.queue(t, "letters.argument")
		q := r.declare(t, "argument."+queueType, map[string]any{
			"x-queue-type": queueType, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": letters.destination.Name,
		})
		refusePayments(t, c, c, q).requireIn(t, c, letters)
		r.requireNoQueue(t, safetyQueueOf(q))
	}
}

// The policy "wide" also matches the safety queue, so it could make a second letter of a copy that is rejected there.
func (r safetyRabbit) testPolicy(t *testing.T) {
	for _, policy := range []string{"narrow", "wide"} {
		for _, queueType := range []string{"classic", "quorum"} {
			t.Run(policy+" "+queueType, func(t *testing.T) {
				admin, c, letters := r.service(t), r.service(t), r.queue(t, "letters."+policy)
				q := r.declare(t, policy+"."+queueType, map[string]any{"x-queue-type": queueType})
				b := refusePayments(t, admin, c, q)
				c.awaitGivenUp(t, len(b.sent))
				o := &amqpjms.ConsumeOptions{NoSafetyCopy: true, Limit: len(b.sent)}
				require.NoError(t, admin.Consume(patiently(t), safetyQueueOf(q).consumer(), o, refuseAll))
				admin.requireOnly(t, safetyQueueOf(q))
				b.requireIn(t, admin, letters)
			})
		}
	}
}

// The policies named "loop" move a rejected message to a retry queue, from which it soon returns.
func (r safetyRabbit) testRetryLoop(t *testing.T) {
	for _, queueType := range []string{"classic", "quorum"} {
		t.Run(queueType, func(t *testing.T) {
			c, q, tries := r.service(t), r.declare(t, "loop."+queueType, map[string]any{"x-queue-type": queueType}), 0
			r.declare(t, "retry."+queueType, map[string]any{"x-message-ttl": int64(10), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": q.destination.Name})
			c.sendTexts(t, q, "payment")
			require.NoError(t, c.Consume(patiently(t), q.consumer(), &amqpjms.ConsumeOptions{Limit: 31}, func(ctx context.Context, v amqpjms.View) error {
				tries++
				if tries < 31 {
					return refuseAll(ctx, v)
				}
				return nil
			}))
			assert.Equal(t, []string{"payment"}, c.textsIn(t, safetyQueueOf(q).destination.Name))
		})
	}
}

// A copy has no x-last-death-reason, so its reason must be found among the notes of its two deaths.
func (r safetyRabbit) testForwardedLetter(t *testing.T) {
	leadingTo := func(next string) map[string]any {
		return map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": next}
	}
	c, parked, dead := r.service(t), r.queue(t, "sorted.parked"), r.queue(t, "sorted.dead")
	work, waiting := r.declare(t, "sorted.work", leadingTo("sorted.dead")), leadingTo("sorted.work")
	waiting["x-message-ttl"] = int64(10)
	c.sendTexts(t, r.declare(t, "sorted.waiting", waiting), "payment")
	one := &amqpjms.ConsumeOptions{Limit: 1}
	require.NoError(t, c.Consume(patiently(t), work.consumer(), one, refuseAll))
	require.NoError(t, c.Consume(patiently(t), dead.consumer(), one, func(ctx context.Context, v amqpjms.View) error {
		return c.Forward(ctx, parked.destination, v)
	}))
	var notes []string
	require.NoError(t, c.DeadLetters(patiently(t), parked.destination, func(l amqpjms.Letter) error {
		notes = append(notes, l.Source, l.Reason)
		return nil
	}))
	assert.Equal(t, []string{"sorted.work", "rejected"}, notes)
}

// poisonAmong sends messages, and returns the texts of the healthy ones and of the poison.
func poisonAmong(t *testing.T, c service, q node, total, every int) (healthy, poison []string) {
	var ms []*amqpjms.Message
	for n := range total {
		text := serial(n).text()
		if n%every == 0 {
			poison = append(poison, text)
		} else {
			healthy = append(healthy, text)
		}
		ms = append(ms, amqpjms.NewText(text))
	}
	c.sendAll(t, q, ms)
	return healthy, poison
}

// requireHandled starts a consumer that gives up on all but the healthy messages, and requires that it handles those.
func (s service) requireHandled(t *testing.T, q node, healthy []string) {
	t.Helper()
	var mu sync.Mutex
	var handled []string
	s.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(_ context.Context, v amqpjms.View) error {
		if !slices.Contains(healthy, textIn(v)) {
			return amqpjms.Permanent(errors.New("poison"))
		}
		mu.Lock()
		defer mu.Unlock()
		handled = append(handled, textIn(v))
		return nil
	})
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, len(healthy), len(handled))
	}, 6*patience, 10*time.Millisecond)
	mu.Lock()
	defer mu.Unlock()
	require.ElementsMatch(t, healthy, handled)
}

func (r safetyRabbit) testHalfArePoison(t *testing.T) {
	for _, queueType := range []string{"classic", "quorum"} {
		admin, c, q := r.service(t), r.service(t), r.declare(t, "half."+queueType, map[string]any{"x-queue-type": queueType})
		healthy, poison := poisonAmong(t, admin, q, 600, 2)
		c.requireHandled(t, q, healthy)
		c.awaitGivenUp(t, len(poison))
		admin.requireOnly(t, safetyQueueOf(q), poison...)
	}
}

func (r safetyRabbit) testMemoryAlarm(t *testing.T) {
	admin, c, q := r.service(t), r.service(t), r.queue(t, "alarm")
	healthy, poison := poisonAmong(t, admin, q, 1000, 100)
	r.server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0")
	c.requireHandled(t, q, healthy)
	c.requireAdvice(t, safetyQueueOf(q))
	r.server.shell(t, "rabbitmqctl set_vm_memory_high_watermark 0.6")
	c.awaitGivenUp(t, len(poison))
	admin.requireOnly(t, safetyQueueOf(q), poison...)
}

// The second deletion comes soon after the first, and before a last delivery, whose copy has only one try.
func (r safetyRabbit) testDeletedSafetyQueue(t *testing.T) {
	admin, c, q := r.service(t), r.service(t), r.declare(t, "deleted", map[string]any{"x-queue-type": "quorum"})
	c.start(t, q.consumer(), amqpjms.ConsumeOptions{}, func(ctx context.Context, v amqpjms.View) error {
		if textIn(v) == "poison" {
			return refuseAll(ctx, v)
		}
		return amqpjms.ErrRedeliver
	})
	for n := range 2 {
		admin.sendTexts(t, q, "poison")
		c.awaitGivenUp(t, n+1)
		admin.requireOnly(t, safetyQueueOf(q), "poison")
		r.management.request(t, "DELETE", "/queues/"+safetyQueueOf(q).destination.Name, amqp.Null{})
	}
	b := newPaymentBook("deleted")
	b.post(t, admin, q, eachMode()...)
	b.search(t, admin, "safety queue", safetyQueueOf(q).consumer())
	b.requireFound(t, 1)
}

func (r safetyRabbit) testVirtualHost(t *testing.T) {
	c, q := dialService(t, "amqp://guest:guest@"+r.hostPort+"/shop", amqpjms.ClientOptions{}), declaredQueue("orders")
	b := refusePayments(t, c, c, q)
	c.awaitGivenUp(t, len(b.sent))
	b.requireIn(t, c, safetyQueueOf(q))
	r.requireNoQueue(t, safetyQueueOf(q))
}

func (r safetyRabbit) testOddNames(t *testing.T) {
	const odd = "a/b c%2F?é#+&=:😀"
	for name, byAddress := range map[string]bool{odd: false, odd + " by address": true} {
		admin, c, q := r.service(t), r.service(t), r.declare(t, name, map[string]any{})
		from := q
		if byAddress {
			from = declaredQueue(r.broker.address(t, q.destination))
		}
		b := refusePayments(t, admin, c, from)
		c.awaitGivenUp(t, len(b.sent))
		b.requireIn(t, admin, safetyQueueOf(q))
	}
}
