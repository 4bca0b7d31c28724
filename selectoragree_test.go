package amqpjms

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/require"
)

// Evaluate gives the result and the error of EvaluateFunc(v.Property), for every peer and both kinds of
// View, whatever other selectors have read before.
func TestEvaluateAgreesWithProperty(t *testing.T) {
	properties := []string{"a", "b", "longer_than_eight", "größe", "JMSXOwn", "JMSType", "JMS_AMQP_TYPED_ENCODING", "AMQ_SCHEDULED_DELAY"}
	names := slices.Repeat(properties, 2)
	for _, f := range jmsFields {
		if _, err := ParseSelector(f.name); err == nil {
			names = append(names, f.name)
		}
	}
	w := wireMaker{rand.New(rand.NewPCG(3, 4))}
	selectors := make([]Selector, 300)
	for i := range selectors {
		conditions := make([]string, 1+w.IntN(2)*w.IntN(12))
		for j := range conditions {
			conditions[j] = w.pick(names...) + w.pick("", " IS NULL", " = 1", " < 0", " > 0.0", " + 2147483647 > 0", " = 'x'",
				" IN ('', 'ID:x')", " LIKE '%0_'", " <> "+w.pick(names...))
		}
		selectors[i] = parseSelector(t, strings.Join(conditions, w.pick(" OR ", " AND NOT ")))
	}
	peers := []Peer{{}, Artemis(), ActiveMQ(), BrokerJ(), RabbitMQ(), RabbitMQ3(), ServiceBus(), {Delay: DelayProperty}}
	outcomes := map[string]bool{}
	for i := range testsize.Pick(2000, 300_000) {
		msg, c := w.message(properties...), Consumer{Peer: peers[i%len(peers)]}
		var raw RawMessage
		if raw.Parse(msg) != nil {
			continue
		}
		views := []View{c.ViewRaw(&raw, time.Time{})}
		if m := new(amqp.Message); goAMQPDecodes(msg) && m.UnmarshalBinary(msg) == nil {
			views = append(views, c.View(m, time.Time{}))
		}
		for _, v := range slices.Repeat(views, 12) {
			s := selectors[w.IntN(len(selectors))]
			got, err := s.Evaluate(v)
			want, wantErr := s.EvaluateFunc(v.Property)
			if got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) || s.Matches(v) != want.Or(false) {
				t.Fatalf("%q of %x (encoded: %v): got %v, %v, want %v, %v", s, msg, v.raw != nil, got, err, want, wantErr)
			}
			outcomes[fmt.Sprint(truth(got), err != nil)] = true
		}
	}
	require.Len(t, outcomes, 4, "want true, false, unknown and an error")
}

func TestSelectorsReadLikeProperty(t *testing.T) {
	const delayed = `00 53 74 c1 18 02 a1 13 "AMQ_SCHEDULED_DELAY" 54 01`
	for _, row := range []struct {
		peer          Peer
		selector, msg string
	}{
		{Peer{}, "JMS_AMQP_TYPED_ENCODING = TRUE", `00 53 77 54 01`},
		{Peer{}, "JMS_AMQP_TYPED_ENCODING IS NULL", `00 53 77 a1 00`},
		{Peer{}, "p = 1", `00 53 74 c1 06 02 a3 01 "p" 54 01`},
		{Peer{}, "AMQ_SCHEDULED_DELAY = 1", delayed},
		{Peer{Delay: DelayProperty}, "AMQ_SCHEDULED_DELAY IS NULL", delayed},
	} {
		v := Consumer{Peer: row.peer}.ViewRaw(parseRaw(t, encoded(t, row.msg)), time.Time{})
		require.True(t, parseSelector(t, row.selector).Matches(v), row.selector)
	}
}

func TestSelectorFollowsNewParse(t *testing.T) {
	s, msg := parseSelector(t, "n = 2"), encoded(t, `00 53 74 c1 06 02 a1 01 "n" 54 02`)
	raw := parseRaw(t, msg)
	v := Consumer{}.ViewRaw(raw, time.Time{})
	for n := byte(2); n <= 5; n++ {
		for range 3 {
			require.Equal(t, n == 2, s.Matches(v), "n = %d", n)
		}
		msg[len(msg)-1]++
		require.NoError(t, raw.Parse(msg))
	}
}
