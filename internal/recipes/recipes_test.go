package recipes

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A site is a broker in memory, and its Client.
type site struct {
	*amqpjms.Client
	broker *amqpjmstest.Broker
}

func newSite(t *testing.T) site {
	broker := amqpjmstest.NewBroker()
	options := broker.Options()
	options.Logger = slog.New(slog.DiscardHandler)
	client, err := amqpjms.Dial(t.Context(), "amqp://test", options)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, client.Close(context.Background()))
		broker.Close()
	})
	return site{client, broker}
}

func queue(name string) amqpjms.Destination { return amqpjms.Queue.Named(name) }
func from(name string) amqpjms.Consumer     { return amqpjms.Consumer{Destination: queue(name)} }

// send sends a text with an id for duplicate detection, which must not cost a later copy.
func (s site) send(t *testing.T, to, text string, ttl time.Duration, more ...amqpjms.Entry) {
	m := amqpjms.NewText(text)
	m.Properties = append(more, amqpjms.Entry{Name: "_AMQ_DUPL_ID", Value: text})
	_, err := s.Send(t.Context(), amqpjms.Producer{Destination: queue(to), TimeToLive: ttl}, m)
	require.NoError(t, err)
}

// texts returns what a queue holds an hour later.
func (s site) texts(t *testing.T, name string) (texts []string) {
	time.Sleep(time.Hour)
	for _, v := range s.broker.Messages(queue(name)) {
		body, err := v.Payload()
		require.NoError(t, err)
		texts = append(texts, string(body))
	}
	return texts
}

func TestRetryLater(t *testing.T) {
	for name, row := range map[string]struct {
		ttl     time.Duration
		seconds []float64
		reason  string
	}{
		"the fifth failure gives the message up": {0, []float64{0, 1, 3, 7, 15}, "out of stock"},
		"so does a retry past its expiration":    {5 * time.Second, []float64{0, 1, 3}, "would expire before it is due"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, start := newSite(t), time.Now()
				s.send(t, "orders", "apples", row.ttl)
				var seconds []float64
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				require.NoError(t, s.Consume(ctx, from("orders"), &amqpjms.ConsumeOptions{DeadLetter: queue("dead")}, func(ctx context.Context, v amqpjms.View) error {
					seconds = append(seconds, time.Since(start).Seconds())
					return RetryLater(ctx, s.Client, queue("orders"), v, errors.New("out of stock"))
				}))
				assert.Equal(t, row.seconds, seconds)
				require.Equal(t, []string{"apples"}, s.texts(t, "dead"))
				assert.Contains(t, text(s.broker.Messages(queue("dead"))[0].Property("DeadLetterReason")), row.reason)
			})
		})
	}
}

func TestReplayEndsAlthoughALetterStillFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, source := range []string{"orders", "broken", "news"} {
			s.send(t, "dead", "from "+source, 0, amqpjms.Entry{Name: "DeadLetterSource", Value: source})
		}
		go s.Consume(t.Context(), from("broken"), &amqpjms.ConsumeOptions{DeadLetter: queue("dead")}, func(context.Context, amqpjms.View) error {
			return amqpjms.Permanent(errors.New("still broken"))
		})
		require.NoError(t, Replay(t.Context(), s.Client, queue("dead"), queue("parked"), "orders", "broken"))
		assert.Equal(t, []string{"from orders"}, s.texts(t, "orders"))
		assert.Equal(t, []string{"from news", "from broken"}, s.texts(t, "parked"))

		require.NoError(t, Replay(t.Context(), s.Client, queue("parked"), queue("dead"), "news"))
		assert.Equal(t, []string{"from news"}, s.texts(t, "news"), "a parked letter keeps its origin")
	})
}

func TestReplayKeepsTheOriginOfARefusedLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.send(t, "dead", "apples", 0, amqpjms.Entry{Name: "DeadLetterSource", Value: "orders"})
		repair := s.broker.Fail(queue("orders"), amqpjmstest.Missing)
		require.NoError(t, Replay(t.Context(), s.Client, queue("dead"), queue("parked"), "orders"))
		repair()
		require.NoError(t, Replay(t.Context(), s.Client, queue("parked"), queue("dead"), "orders"))
		assert.Equal(t, []string{"apples"}, s.texts(t, "orders"))
	})
}

func TestBridgeAsksOnceDespiteAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := newSite(t), newSite(t)
		time.AfterFunc(45*time.Second, far.broker.Outage())
		synctest.Wait()
		go Bridge(t.Context(), near.Client, far.Client, queue("prices"), queue("dead"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := near.Request(ctx, amqpjms.Producer{Destination: queue("prices")}, amqpjms.NewText("unanswered"))
		require.ErrorIs(t, err, amqpjms.ErrOutcomeUnknown)
		assert.Equal(t, []string{"unanswered"}, far.texts(t, "prices"))
		assert.Equal(t, []string{"unanswered"}, near.texts(t, "dead"))
	})
}

func TestSplitDeliversEachPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.send(t, "orders", "apples\npears\nplums", 0)
		go s.ConsumeTx(t.Context(), from("orders"), nil, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
			return Split(tx, queue("items"), v)
		})
		assert.Equal(t, []string{"apples", "pears", "plums"}, s.texts(t, "items"))
	})
}

func TestForClassicKeepsAnExpirationThatCountsFromReceipt(t *testing.T) {
	var raw amqpjms.RawMessage
	require.NoError(t, raw.Parse(amqpjms.Header{TTL: amqpjms.Some[uint32](1000)}.AppendTo(nil)))
	v, err := ForClassic(newSite(t).Client, queue("orders"), amqpjms.Consumer{}.ViewRaw(&raw, time.UnixMilli(5000)))
	require.NoError(t, err)
	expiration, err := v.Expiration()
	require.NoError(t, err)
	assert.EqualValues(t, 6000, expiration)
}
