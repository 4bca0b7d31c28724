//go:build interop

package interop

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// checkFeatures returns rows that prove problems reported by Check, if no other row does.
func checkFeatures() []feature {
	return []feature{
		{name: "absolute-expiry-time alone: Go to Go", run: expiryAlone},
		{name: "delivery times of other types: Go to Go", run: delayTypes},
		{name: "other brokers' delays: Go to Go", run: othersDelays},
		{name: "x-opt-jms-msg-type as a ubyte: Go to JMS", run: ubyteKind},
		{name: "group closed by JMSXGroupSeq -1", run: func(t *testing.T, s *site) diff { return groupClosed(t, s, -1) }},
		{name: "group closed by JMSXGroupSeq -2", run: func(t *testing.T, s *site) diff { return groupClosed(t, s, -2) }},
		{name: "bare address: anonymous Go to Go", run: bareAddress},
	}
}

// expiryAlone sends a message with absolute-expiry-time but no ttl.
func expiryAlone(t *testing.T, s *site) diff {
	q := s.node(t, "queue")
	m := text("expired")
	prepare(t, s.producer(q), m)
	at := time.Now().Add(short)
	m.Properties.AbsoluteExpiryTime = &at
	s.transmit(t, q.destination, m)
	return expired(t, s, q)
}

// arrivesAtOnce sends a message with a delay, and reports whether it arrives early.
func arrivesAtOnce(t *testing.T, s *site, name string, ask func(m *amqp.Message, at time.Time)) bool {
	q := s.node(t, name)
	r := s.open(t, q)
	m := text("")
	prepare(t, s.producer(q), m)
	if m.Annotations == nil {
		m.Annotations = amqp.Annotations{}
	}
	at := dueIn(delay)
	ask(m, at)
	s.transmit(t, q.destination, m)
	r.next(t)
	return time.Now().Before(at)
}

// delayTypes sends x-opt-delivery-time with types other than long.
func delayTypes(t *testing.T, s *site) (d diff) {
	for i, row := range []struct {
		name  string
		value func(ms int64) any
	}{
		{"long", func(ms int64) any { return ms }},
		{"timestamp", func(ms int64) any { return time.UnixMilli(ms) }},
		{"double", func(ms int64) any { return float64(ms) }},
		{"symbol", func(ms int64) any { return amqp.Symbol(fmt.Sprint(ms)) }},
		{"string", func(ms int64) any { return fmt.Sprint(ms) }},
	} {
		if arrivesAtOnce(t, s, fmt.Sprint(i), func(m *amqp.Message, at time.Time) {
			m.Annotations["x-opt-delivery-time"] = row.value(at.UnixMilli())
		}) {
			d.note("a %s comes at once", row.name)
		}
	}
	return d
}

// othersDelays requests delays in the forms of other brokers and clients.
func othersDelays(t *testing.T, s *site) (d diff) {
	for i, row := range []struct {
		name string
		ask  func(m *amqp.Message, at time.Time)
	}{
		{"_AMQ_SCHED_DELIVERY", func(m *amqp.Message, at time.Time) {
			m.ApplicationProperties = map[string]any{"_AMQ_SCHED_DELIVERY": at.UnixMilli()}
		}},
		{"ScheduledEnqueueTimeUtc", func(m *amqp.Message, at time.Time) {
			m.ApplicationProperties = map[string]any{"ScheduledEnqueueTimeUtc": at}
		}},
		{"x-opt-delivery-time as a property", func(m *amqp.Message, at time.Time) {
			m.ApplicationProperties = map[string]any{"x-opt-delivery-time": at.UnixMilli()}
		}},
		{"x-delay", func(m *amqp.Message, _ time.Time) { m.Annotations["x-delay"] = int32(delay.Milliseconds()) }},
	} {
		if arrivesAtOnce(t, s, fmt.Sprint(i), row.ask) {
			d.note("%s comes at once", row.name)
		}
	}
	return d
}

// ubyteKind sends x-opt-jms-msg-type as a ubyte, as go-amqp encodes Go's byte, and then a valid
// message.
func ubyteKind(t *testing.T, s *site) (d diff) {
	q := s.node(t, "queue")
	m := text("ubyte")
	prepare(t, s.producer(q), m)
	m.Annotations["x-opt-jms-msg-type"] = uint8(5)
	if err := s.try(t, q.destination, m); err != nil {
		d.refused("the message", err)
	}
	s.client.send(t, s.producer(q), text("good"))
	var got []string
	for range 2 {
		limit := time.Second
		if !slices.Contains(got, jms("good").String()) { // the last that was sent
			limit = s.patienceFor(true, "nor what is behind it", limit)
		}
		v := s.must(t, command{Op: "receive", Destination: &q.jms, Timeout: new(limit.Milliseconds())}).Message
		if v == nil {
			break
		}
		got = append(got, v.Body.String())
	}
	if !slices.Contains(got, jms("ubyte").String()) {
		d.note("the application never gets it")
	}
	if !slices.Contains(got, jms("good").String()) {
		d.note("nor what is behind it")
	}
	return d
}

// bareAddress sends from an anonymous sender to the name of a queue, which some brokers do not
// accept as an address.
func bareAddress(t *testing.T, s *site) (d diff) {
	q := s.node(t, "queue")
	r := s.open(t, q)
	m := text("")
	prepare(t, s.producer(q), m)
	name := q.destination.Name
	m.Properties.To = &name
	sender, err := s.session.NewSender(t.Context(), "", nil)
	require.NoError(t, err)
	defer sender.Close(t.Context())
	if err := amqpjms.Send(t.Context(), sender, m); err != nil {
		d.refused("a bare name", err)
		return d
	}
	r.next(t)
	return d
}

// groupClosed sends a message with a JMSXGroupSeq to the owner of a group, which then has no
// credit, and checks whether another consumer gets the next message.
func groupClosed(t *testing.T, s *site, seq int32) (d diff) {
	q := s.queue(t, fmt.Sprint("group.assigned.closed", seq))
	manual := func(credit uint32) *receiver {
		r, err := s.tryOpen(t, q, amqp.ReceiverOptions{Credit: -1})
		require.NoError(t, err)
		require.NoError(t, r.IssueCredit(credit))
		return r
	}
	send := func(seq amqpjms.Opt[int32]) {
		m := text("")
		require.NoError(t, s.writer().SetGroup(m, amqpjms.Some("g"), seq))
		s.client.send(t, s.producer(q), m)
	}
	owner := manual(2)
	send(amqpjms.Opt[int32]{})
	owner.accept(t, owner.next(t))
	send(amqpjms.Some(seq))
	owner.accept(t, owner.next(t))
	other := manual(1)
	send(amqpjms.Opt[int32]{})
	if m := other.take(t, s.patienceFor(false, "another consumer gets the next message", time.Second)); m.Message != nil {
		other.accept(t, m)
		d.note("another consumer gets the next message")
	}
	return d
}
