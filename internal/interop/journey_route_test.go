//go:build interop

package interop

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// journeyNever is a delay that outlasts the test, however slow the machine is.
	journeyNever = 3 * time.Hour
	// journeyPatience is how long a broker may take to deliver a message that is due.
	journeyPatience = 6 * patience
	// journeyEnd is the name of the last message of a route.
	journeyEnd = "end"
)

// A journeyReader is the consumer at the end of a route. Each step has a route to each.
type journeyReader string

const (
	goReader  journeyReader = "Go"
	jmsReader journeyReader = "JMS"
)

func journeyReaders() []journeyReader { return []journeyReader{goReader, jmsReader} }

// A journeyRoute is a destination with a consumer, and the messages that must arrive there.
type journeyRoute struct {
	place    journeyPlace
	reader   journeyReader
	way      journeyWay // if messages are passed on
	to, from node
	raw      rawSender
	sender   service // for the ways that use a Client
	expected map[string]traveler
	lastSent time.Time
	readings chan journeyReading // of a Go consumer
	stop     func()
}

// route returns a route to a new destination. Its consumer has not started.
func (v *journeyVisit) route(t *testing.T, place journeyPlace, name string, reader journeyReader) *journeyRoute {
	t.Helper()
	to, from := v.place(t, place, name+"."+string(reader))
	return v.routeVia(place, to, from, reader)
}

func (v *journeyVisit) routeVia(place journeyPlace, to, from node, reader journeyReader) *journeyRoute {
	return &journeyRoute{
		place: place, reader: reader, to: to, from: from,
		raw: rawSender{site: v.site, to: to}, sender: v.service, expected: map[string]traveler{},
	}
}

// expect notes a message that has been sent.
func (r *journeyRoute) expect(tr traveler) {
	r.expected[tr.name], r.lastSent = tr, time.Now()
}

// listen starts the consumer of a route.
func (v *journeyVisit) listen(t *testing.T, r *journeyRoute) {
	t.Helper()
	if r.reader == goReader {
		v.listenInGo(t, r, func(string) error { return nil })
		return
	}
	v.must(t, command{Op: "subscribe", Consumer: r.from.jms.Name, Destination: &r.from.jms})
	r.stop = func() { v.must(t, command{Op: "unsubscribe", Consumer: r.from.jms.Name}) }
}

// listenInGo starts a Go consumer. A delivery counts as an arrival if handle returns nil for its name.
func (v *journeyVisit) listenInGo(t *testing.T, r *journeyRoute, handle func(name string) error) {
	t.Helper()
	r.readings = make(chan journeyReading, 5000)
	o := amqpjms.ConsumeOptions{Backoff: func(int) time.Duration { return time.Millisecond }}
	r.stop = v.service.start(t, r.from.consumer(), o, func(_ context.Context, m amqpjms.View) error {
		got, err := readInGo(m)
		assert.NoError(t, err, "reading from %v", r.from.destination)
		if err := handle(got.name); err != nil {
			return err
		}
		r.readings <- got
		return nil
	}).attached(t, 1).stop
}

// next returns the next message of a route, or false at the deadline.
func (v *journeyVisit) next(t *testing.T, r *journeyRoute, deadline time.Time) (journeyReading, bool) {
	t.Helper()
	limit := max(time.Until(deadline), time.Millisecond)
	if r.reader == jmsReader {
		m := v.must(t, command{Op: "receive", Consumer: r.from.jms.Name, Timeout: new(limit.Milliseconds())}).Message
		if m == nil {
			return journeyReading{}, false
		}
		return readInJMS(*m), true
	}
	select {
	case got := <-r.readings:
		return got, true
	case <-time.After(limit):
		return journeyReading{}, false
	}
}

// finish reads a route to its end, stops its consumer, and judges what has arrived. It returns what Go has
// received. A message counts as lost only if a last message, sent long after it was due, has overtaken it.
func (v *journeyVisit) finish(t *testing.T, r *journeyRoute) (arrived []arrivedTraveler) {
	t.Helper()
	awaited, latest := map[string]bool{}, r.lastSent.UnixMilli()
	for name, tr := range r.expected {
		if !tr.mayVanish && !tr.isEndless() {
			awaited[name], latest = true, max(latest, tr.deliveryTime.to)
		}
	}
	seen := map[string]bool{}
	judge := func(got journeyReading) {
		tr, expected := r.expected[got.name]
		wrong := tr.differences(got)
		switch {
		case !expected:
			wrong = []string{"arrived, but was not sent"}
		case seen[got.name] && !tr.mayRepeat:
			wrong = []string{"arrived twice"}
		case len(wrong) == 0 && r.reader == goReader:
			arrived = append(arrived, tr.arrivedAs(got, v.broker.peer))
		}
		for _, what := range wrong {
			t.Errorf("%v: %s: %s", r.to.destination, got.name, what)
		}
		seen[got.name] = true
		delete(awaited, got.name)
	}

	for len(awaited) > 0 {
		got, ok := v.next(t, r, time.UnixMilli(latest).Add(journeyPatience))
		if !ok {
			break
		}
		judge(got)
	}
	end := amqpjms.NewText(journeyEnd)
	end.Properties = []amqpjms.Entry{{Name: "name", Value: journeyEnd}, {Name: "number", Value: int32(0)}}
	v.service.send(t, amqpjms.Producer{Destination: r.to.destination, Priority: amqpjms.Some[uint8](0)}, end)
	for {
		got, ok := v.next(t, r, time.Now().Add(journeyPatience))
		require.True(t, ok, "%v: the last message did not arrive", r.to.destination)
		if got.name == journeyEnd {
			break
		}
		judge(got)
	}
	r.stop()
	for _, name := range slices.Sorted(maps.Keys(awaited)) {
		t.Errorf("%v: %s: lost", r.to.destination, name)
	}
	return arrived
}
