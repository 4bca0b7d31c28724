//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A journeyWay is a way to pass a received message on.
type journeyWay string

const (
	byResend           journeyWay = "Resend"
	byClientForward    journeyWay = "Forward"
	byForwarderAppend  journeyWay = "ForwarderAppend"
	byForwarderForward journeyWay = "ForwarderForward"
	byPartsAndSend     journeyWay = "PartsAndSend"
	byComplete         journeyWay = "Complete"
)

func journeyWays() []journeyWay {
	return []journeyWay{byResend, byClientForward, byForwarderAppend, byForwarderForward, byPartsAndSend, byComplete}
}

func (w journeyWay) usesClient() bool {
	return w == byResend || w == byClientForward || w == byPartsAndSend
}

// passAll passes each message on in each way to each kind of destination, and returns what Go has received.
func (v *journeyVisit) passAll(t *testing.T, messages []arrivedTraveler) (arrived []arrivedTraveler) {
	var routes []*journeyRoute
	for _, place := range v.places() {
		routes = append(routes, v.wayRoutes(t, place)...)
	}
	for _, r := range routes {
		v.listen(t, r)
	}
	v.passEach(t, messages, routes)
	for _, r := range routes {
		arrived = append(arrived, v.finish(t, r)...)
	}
	if v.broker.product == brokerJ().product {
		return arrived
	}
	for _, m := range arrived { // Only Broker-J needs a timestamp. Other readers may expect the mapping's long.
		var decoded amqp.Message
		require.NoError(t, decoded.UnmarshalBinary(m.view.Encoded()))
		assert.IsNotType(t, time.Time{}, decoded.Annotations["x-opt-delivery-time"], m.name)
	}
	return arrived
}

// wayRoutes returns a route to Go and a route to JMS for each way.
func (v *journeyVisit) wayRoutes(t *testing.T, place journeyPlace) (routes []*journeyRoute) {
	for _, way := range journeyWays() {
		for _, reader := range journeyReaders() {
			r := v.route(t, place, string(way), reader)
			r.way = way
			routes = append(routes, r)
		}
	}
	return routes
}

// passEach passes each message on to one route of each pair from wayRoutes. The readers take turns.
func (v *journeyVisit) passEach(t *testing.T, messages []arrivedTraveler, routes []*journeyRoute) {
	for pair := range len(routes) / 2 {
		for i, m := range pickEach(t, messages, v.index+pair) {
			r := routes[2*pair+(pair+i+i/3)%2]
			v.passOn(t, r.way, m, r)
		}
	}
}

// pickEach returns one copy of each message, where several have arrived on different journeys. Another turn
// picks other copies.
func pickEach(t *testing.T, messages []arrivedTraveler, turn int) (picked []arrivedTraveler) {
	t.Helper()
	require.NotEmpty(t, messages, "an earlier step has left no messages")
	copies := map[string][]arrivedTraveler{}
	for _, m := range messages {
		key := fmt.Sprint(m.number, m.isEndless())
		copies[key] = append(copies[key], m)
	}
	for i, key := range slices.Sorted(maps.Keys(copies)) {
		picked = append(picked, copies[key][(turn+i)%len(copies[key])])
	}
	return picked
}

// errJourneyRejected marks a message that has left on the test's own link, and that the broker has not accepted.
var errJourneyRejected = errors.New("the broker has not accepted it")

// passOn passes a message on, checks the result of the call, and notes what must arrive.
//
// Only a delay that is not over excuses anything. RabbitMQ 4.2 cannot delay, so the library must refuse the
// message. On Broker-J a default queue rejects it, and a topic discards it, so the Client must refuse it.
func (v *journeyVisit) passOn(t *testing.T, way journeyWay, m arrivedTraveler, r *journeyRoute) {
	t.Helper()
	start := time.Now()
	tr, err := v.pass(t, way, m, r, start)
	due := m.deliveryTime.from
	mayWait, mustWait := start.UnixMilli() < due, time.Now().UnixMilli() < due
	atBrokerJ := v.broker.product == brokerJ().product

	refuses, refused := false, false
	switch {
	case v.broker.product == rabbit:
		refuses, refused = true, errors.Is(err, amqpjms.ErrUnsupported) && (errors.Is(err, amqpjms.ErrNotSent) || !way.usesClient())
	case atBrokerJ && r.place == plainQueue:
		refuses, refused = true, errors.Is(err, amqpjms.ErrNotSent) && errors.Is(err, amqpjms.ErrNotAccepted) || errors.Is(err, errJourneyRejected)
	case atBrokerJ && r.place == plainTopic && way.usesClient():
		refuses, refused = true, errors.Is(err, amqpjms.ErrUnsupported) && errors.Is(err, amqpjms.ErrNotSent)
	case atBrokerJ && r.place == plainTopic:
		tr.mayVanish = mayWait
	}
	switch {
	case refused && mayWait:
	case err != nil:
		t.Errorf("%v: %s: failed: %v", r.to.destination, m.name, err)
	case refuses && mustWait:
		t.Errorf("%v: %s: not refused", r.to.destination, m.name)
	default:
		r.expect(tr)
	}
}

// pass makes the calls of a way, and returns the message as their documentation says that it arrives.
func (v *journeyVisit) pass(t *testing.T, way journeyWay, m arrivedTraveler, r *journeyRoute, now time.Time) (traveler, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), journeyPatience)
	defer cancel()
	tr, f := m.traveler, amqpjms.Forwarder{From: m.from, To: v.broker.peer}
	decoded := new(amqp.Message)
	if err := decoded.UnmarshalBinary(m.view.Encoded()); err != nil {
		return tr, err
	}
	var encoded []byte
	var err error
	switch way {
	case byResend:
		return tr, r.sender.Resend(ctx, r.to.destination, m.view, nil)
	case byClientForward:
		return tr, r.sender.Forward(ctx, r.to.destination, m.view)
	case byPartsAndSend:
		return r.sendParts(ctx, m, now)
	case byForwarderAppend:
		encoded, err = f.Append(nil, m.view.Encoded(), now)
	case byForwarderForward:
		decoded, err = f.Forward(decoded, now)
	case byComplete:
		// Complete keeps the old address, and gives a message without a header the Producer's mode.
		decoded.Properties.To = nil
		_, err = amqpjms.Producer{Peer: v.broker.peer, Destination: r.to.destination, Mode: m.view.DeliveryMode()}.Complete(decoded, now)
		if tr.deliveryTime.from <= now.UnixMilli() { // Complete removes a delay that is over.
			tr.deliveryTime = tr.timestamp
		}
	}
	if err != nil {
		return tr, err
	}
	if encoded == nil {
		encoded = must(decoded.MarshalBinary())
	}
	if err := r.raw.send(t, encoded); err != nil {
		return tr, errors.Join(errJourneyRejected, err)
	}
	return tr, nil
}

// sendParts sends the parts of a message again, with what is left of its delay and time to live. That is a
// new send, so the message gets a new timestamp and delivery time.
func (r *journeyRoute) sendParts(ctx context.Context, m arrivedTraveler, now time.Time) (traveler, error) {
	tr := m.traveler
	stamp, parts, err := m.view.Parts()
	if err != nil {
		return tr, err
	}
	left := func(ms int64) time.Duration { return time.Duration(max(ms-now.UnixMilli(), 0)) * time.Millisecond }
	parts.MessageID = stamp.MessageID
	_, err = r.sender.Send(ctx, amqpjms.Producer{
		Destination: r.to.destination, Mode: stamp.Header.Mode, Priority: stamp.Header.Priority,
		DeliveryDelay: left(stamp.DeliveryTime), TimeToLive: left(stamp.Expiration),
	}, &parts)
	tr.timestamp = spanSince(now)
	tr.deliveryTime = tr.timestamp.plus(left(m.deliveryTime.from))
	return tr, err
}
