//go:build interop

package interop

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// This file has the census's questions about a message that has arrived once: does it come again after a
// consumer has handed it back, and is it still there after the broker was killed?

// A forecast is what Check says of a message's redelivery, and of a restart.
type forecast struct {
	redelivery, restart treatment
	effects             []string // in Check's words
	invalid             bool     // the message violates AMQP
	stopsBroker         bool     // after a restart
}

func (b broker) forecast(message []byte) forecast {
	f := forecast{redelivery: treatedWell, restart: treatedWell}
	for _, p := range amqpjms.Check(message, b.peer) {
		says := func(words string) bool { return p.Who == b.product && strings.Contains(p.What, words) }
		lost, damaged, notAgain := says("non-persistent"), says("a redelivery has"), says("not delivered again")
		f.invalid = f.invalid || p.Who == "AMQP 1.0"
		stops := says("the broker shuts down")
		f.stopsBroker = f.stopsBroker || stops
		if lost {
			f.restart = vanishes
		}
		if notAgain {
			f.redelivery = withheld
		} else if damaged && f.redelivery == treatedWell {
			f.redelivery = altered
		}
		if lost || damaged || notAgain || stops {
			f.effects = append(f.effects, p.What)
		}
	}
	return f
}

// examineLater hands a message back, and keeps it for the kill. It returns what Check says of both.
//
// Classic decodes and encodes a message to redeliver it, and fails on most that only a hand-built encoding
// produces. Check need not say so of those.
func (s *station) examineLater(c *specimen, tr trial, message []byte) (effects []string) {
	want := s.broker.forecast(message)
	s.attach(s.selector) // under which such a message has just arrived
	first, again, err := s.redeliver(tr, message)
	got := treatedWell
	switch {
	case err != nil:
		got = vanishes
	case again == nil:
		got = withheld
	case !isWhole(again, first):
		got = altered
	}
	excused := want.redelivery == treatedWell && (c.handBuilt || want.invalid) && s.broker.product == activeMQ().product
	if got != want.redelivery && !excused {
		s.t.Errorf("%s, handed back: %s, but Check says %s (%v)\nfirst %.400x\nagain %.400x", tr.name, got, want.redelivery, err, first, again)
	}
	if again == nil {
		s.leave() // the next consumer would get the message
	}
	if !want.stopsBroker { // which would hide the fate of all other messages
		s.arrived = append(s.arrived, stored{trial: tr, message: message, first: first, want: want.restart})
	}
	return want.effects
}

// redeliver sends a message and hands it back. It returns both deliveries, or nil for one that has not come.
//
// It needs no timer to know that. If the follower comes first, it is handed back too. Once the follower has
// returned, the broker has seen both outcomes, so a second follower is behind the message.
func (s *station) redeliver(tr trial, message []byte) (first, again []byte, _ error) {
	accepted, err := s.sender.send(message)
	require.NoError(s.t, err, tr.name)
	require.True(s.t, accepted, tr.name)
	first, id, err := s.receiver.take(3 * patience)
	require.NoError(s.t, err, tr.name)
	require.True(s.t, bytes.Contains(first, []byte(tr.mark)), "%s: another message has arrived: %.300x", tr.name, first)
	require.NoError(s.t, s.receiver.handBack(id), tr.name)
	require.NoError(s.t, s.follow(), tr.name)
	for followers := 0; ; {
		next, id, err := s.receiver.take(3 * patience)
		if err != nil {
			return first, nil, err
		}
		if !bytes.Contains(next, []byte(censusFollower)) {
			again = next // which may have lost its mark
			require.NoError(s.t, s.receiver.accept(id), tr.name)
			continue
		}
		followers++
		if again == nil && followers == 1 {
			require.NoError(s.t, s.receiver.handBack(id), tr.name)
			continue
		}
		require.NoError(s.t, s.receiver.accept(id), tr.name)
		if again != nil || followers == 3 {
			return first, again, nil
		}
		require.NoError(s.t, s.follow(), tr.name)
	}
}

// A stored is a message that is left in a queue while the broker is killed.
type stored struct {
	trial
	message []byte
	first   []byte // as the broker has delivered it before
	want    treatment
}

// kill sends all messages that have arrived once more, kills the broker, and compares what is left with what
// Check has said.
func (c census) kill(t *testing.T) {
	b, messages := c.broker, slices.Concat(c.arrived...)
	address := b.address(t, c.store)
	sender, err := b.bareSender(c.server.hostPort, address)
	require.NoError(t, err)
	defer sender.close()
	for _, m := range messages {
		accepted, err := sender.send(m.message)
		require.NoError(t, err, m.name)
		require.True(t, accepted, m.name)
	}
	c.server.restart(t)
	left := c.remains(t, address, messages)
	for _, m := range messages {
		got := treatedWell
		if left[m.mark] == nil {
			got = vanishes
		} else if !isWhole(left[m.mark], m.first) {
			got = altered
		}
		if got != m.want {
			t.Errorf("%s, after a kill: %s, but Check says %s\nfirst %.400x\nagain %.400x", m.name, got, m.want, m.first, left[m.mark])
		}
	}
	t.Logf("%d of %d messages have survived the kill", len(left), len(messages))
}

// remains returns the messages of a queue by their marks. It receives until a follower, and then only waits for
// those that the scheduler passes on.
func (c census) remains(t *testing.T, address string, messages []stored) map[string][]byte {
	sender, err := c.broker.bareSender(c.server.hostPort, address)
	require.NoError(t, err)
	defer sender.close()
	require.NoError(t, sender.follow())
	receiver, err := c.broker.bareReceiver(c.server.hostPort, address, "")
	require.NoError(t, err)
	defer receiver.close()

	left := map[string][]byte{}
	isAwaited := func(m stored) bool { return m.late && m.want == treatedWell && left[m.mark] == nil }
	for followed := false; !followed || slices.ContainsFunc(messages, isAwaited); {
		message, err := receiver.receive(6 * patience)
		if err != nil {
			t.Errorf("after a kill: %v", err)
			break
		}
		i := slices.IndexFunc(messages, func(m stored) bool { return bytes.Contains(message, []byte(m.mark)) })
		switch {
		case bytes.Contains(message, []byte(censusFollower)):
			followed = true
		case i < 0:
			t.Errorf("after a kill: an unknown message: %.400x", message)
		default:
			left[messages[i].mark] = message
		}
	}
	return left
}

// isWhole reports whether a later delivery has the mode and the values of the first, in any encoding.
func isWhole(later, first []byte) bool {
	var a, b amqpjms.RawMessage
	if a.Parse(later) != nil || b.Parse(first) != nil {
		return false
	}
	same := func(a, b []byte) bool { return bytes.Equal(a, b) || spell(a) == spell(b) }
	annotations := func(m *amqpjms.RawMessage) map[string]string {
		r := wire.NewReader(m.MessageAnnotations)
		r.Descriptor()
		entries := spellEntries(&r)
		delete(entries, spell(encSymbol("x-routing-key"))) // RabbitMQ's name of the queue
		return entries
	}
	for f := range amqpjms.FieldReplyToGroupID + 1 {
		x, _ := a.Property(f) // a malformed field counts as absent
		y, _ := b.Property(f)
		if !same(x, y) {
			return false
		}
	}
	return a.Header.Mode == b.Header.Mode && same(a.ApplicationProperties, b.ApplicationProperties) && same(a.Body, b.Body) &&
		maps.Equal(annotations(&a), annotations(&b))
}

// spell returns encoded values as a text that does not depend on their encoding, or on the order of a map.
func spell(encoded []byte) string {
	var text strings.Builder
	for r := wire.NewReader(encoded); r.Len() > 0 && r.Err() == nil; {
		text.WriteString(spellValue(r.Value()))
	}
	return text.String()
}

// spellValue spells one value, or returns its bytes if it is malformed.
func spellValue(value []byte) string {
	r := wire.NewReader(value)
	t := r.Next()
	var items []string
	switch t {
	case wire.List:
		for _, n := r.List(); n > 0 && r.Err() == nil; n-- {
			items = append(items, spellValue(r.Value()))
		}
	case wire.Map:
		for k, v := range spellEntries(&r) {
			items = append(items, k+v)
		}
		slices.Sort(items)
	case wire.Array:
		for _, constructor, n := r.Array(); n > 0 && r.Err() == nil; n-- {
			element := r.Element(constructor)
			items = append(items, spellValue(element.Remaining()))
		}
	case wire.Described:
		code, symbol := r.Descriptor()
		items = append(items, fmt.Sprint(code, symbol), spellValue(r.Value()))
	default:
		_, bits, data := r.Scalar()
		items = append(items, fmt.Sprintf("%x %x", bits, data))
	}
	if r.Err() != nil {
		return fmt.Sprintf("%x", value)
	}
	return fmt.Sprint(t, items)
}

// spellEntries reads a map. The last value of a duplicate key counts, as in Java and Go.
func spellEntries(r *wire.Reader) map[string]string {
	entries := map[string]string{}
	for _, n := r.Map(); n > 0 && r.Err() == nil; n-- {
		key := spellValue(r.Value())
		entries[key] = spellValue(r.Value())
	}
	return entries
}
