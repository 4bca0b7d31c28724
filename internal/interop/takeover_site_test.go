//go:build interop

package interop

import (
	"cmp"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A javaSubscriber holds the settings of a Java service with a durable subscription.
type javaSubscriber struct {
	topic              string // "" for a new one
	id, name, selector string
	shared, noLocal    bool
	transacted         bool
	anySelector        bool // Consume refuses the selector without AnySelector
}

// A takeover is a Java service's subscription, on a topic of its own.
type takeover struct {
	nativePair
	java  javaSubscriber
	sales node
}

// newTakeover has Java subscribe and stop, and publishes "old 1" and "old 2".
// It replaces each * in the id and name with a string that no other test uses.
func newTakeover(t *testing.T, a *app, r route, java javaSubscriber) takeover {
	t.Helper()
	c, unique := r.broker.dial(t, r.hostPort), rand.Text()
	java.id, java.name = strings.ReplaceAll(java.id, "*", unique), strings.ReplaceAll(java.name, "*", unique)
	o := takeover{nativePair{c, a, r.appURL}, java, c.topic(t, cmp.Or(java.topic, "sales."+unique))}
	o.startJava(t)
	o.stopJava(t)
	o.publish(t, "old 1", "old 2")
	return o
}

func (o takeover) startJava(t *testing.T) {
	t.Helper()
	ack := "auto"
	if o.java.transacted {
		ack = "transacted"
	}
	o.app.must(t, command{Op: "connect", URL: o.appURL, ClientID: o.java.id})
	o.app.must(t, command{Op: "subscribe", Consumer: "service", Destination: &o.sales.jms, Ack: ack,
		Subscription: o.java.name, Durable: true, Shared: o.java.shared, Selector: o.java.selector, NoLocal: o.java.noLocal})
}

func (o takeover) stopJava(t *testing.T) {
	t.Helper()
	o.app.must(t, command{Op: "close"})
}

// runGo consumes, publishes "new", and stops the service. It requires that exactly these texts arrive before "new".
func (o takeover) runGo(t *testing.T, s service, from amqpjms.Consumer, before ...string) {
	t.Helper()
	in := s.mailbox(t, from)
	if o.java.noLocal {
		s.sendTexts(t, o.sales, "its own")
	}
	o.publish(t, "new")
	in.expect(t, before...).expect(t, "new").stop()
	s.close(t)
}

// rollBack publishes "between", starts Java, and publishes "last". It requires that exactly these texts arrive before "last".
func (o takeover) rollBack(t *testing.T, before ...string) {
	t.Helper()
	o.publish(t, "between")
	o.startJava(t)
	defer o.stopJava(t)
	o.publish(t, "last")
	for _, text := range append(before, "last") {
		got := o.app.must(t, command{Op: "receive", Consumer: "service"}).Message
		require.NotNil(t, got, "Java did not receive %q", text)
		require.Equal(t, jms(text).String(), got.Body.String())
	}
}

// publish sends messages that the subscription selects. If it has a selector, a message that does not match comes first.
func (o takeover) publish(t *testing.T, texts ...string) {
	t.Helper()
	publisher := o.service(t)
	send := func(text, region, group string) {
		m := amqpjms.NewText(text)
		m.Properties = []amqpjms.Entry{{Name: "region", Value: region}, {Name: "n", Value: int32(1)}}
		if group != "" {
			m.GroupID = amqpjms.Some(group)
		}
		publisher.send(t, o.sales.producer(), m)
	}
	if o.java.selector != "" {
		send("not selected", "south", "g")
	}
	for _, text := range texts {
		send(text, "north", "")
	}
}

// withSameSettings returns a Go service and a Consumer that have the Java service's settings.
func (o takeover) withSameSettings(t *testing.T) (service, amqpjms.Consumer) {
	t.Helper()
	return o.serviceWith(t, amqpjms.ClientOptions{ClientID: o.java.id}), amqpjms.Consumer{Destination: o.sales.destination,
		Subscription: o.java.name, Durable: true, Shared: o.java.shared, Selector: o.java.selector, AnySelector: o.java.anySelector, NoLocal: o.java.noLocal}
}

// byQueue returns a Consumer of one of the topic's queues on Artemis.
func (o takeover) byQueue(name string) amqpjms.Consumer {
	return amqpjms.Consumer{Destination: amqpjms.Topic.Named(o.sales.destination.Name + "::" + name)}
}

// onlyQueue requires that the topic has one queue on Artemis, and returns its name.
func (o takeover) onlyQueue(t *testing.T) string {
	t.Helper()
	queues := o.queues(t)
	require.Len(t, queues, 1)
	return queues[0]
}

// queues returns the names of the topic's queues, as Artemis's console lists them.
func (o takeover) queues(t *testing.T) []string {
	t.Helper()
	var results [1][]string
	mustUnmarshal([]byte(administerArtemis(t, o.client).call("address."+o.sales.destination.Name, "getQueueNames").(string)), &results)
	return results[0]
}
