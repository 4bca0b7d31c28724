//go:build interop

package interop

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// TestTakeover runs "Taking over a durable subscription" in docs/java.md, and the mistakes that it warns of.
//
// A queue that is consumed as TOPIC::QUEUE keeps its selector. Replicas can share it if ClientOptions.ClientID is unset, but
// noLocal needs Java's id. With Subscription instead, Artemis silently makes a new queue if the subscription name or client
// id has a dot, or if there is no id. Java's client also rewrites some selectors, such as JMSXGroupID IS NULL, so Artemis
// takes the original text for a changed selector and deletes the backlog, and does so again at a switch back to Java. After
// a mistyped name, the extra queue gets only new messages while the old one keeps filling, and the old one later delivers
// those messages again.
func TestTakeover(t *testing.T) {
	t.Parallel()
	art, classic, bj := polyglotArtemis(), activeMQ(), installedBrokerJ()
	artAt, classicAt, bjAt := art.own(t).hostPort, classic.shared(t), bj.start(t)
	a := startApp(t, "amqp://"+artAt)
	for _, r := range []struct {
		name string
		route
		shares, byQueue bool
	}{
		{name: "Qpid JMS on Artemis", route: route{art, artAt, "amqp://" + artAt}, shares: true},
		{name: "Qpid JMS on Broker-J", route: route{bj, bjAt, "amqp://" + bjAt}, shares: true},
		{name: "Qpid JMS on Classic", route: route{classic, classicAt.hostPort, "amqp://" + classicAt.hostPort}},
		{name: "OpenWire on Classic", route: route{classic, classicAt.hostPort, "openwire://" + classicAt.openWire}},
		{name: "core on Artemis", route: route{art, artAt, "core://" + artAt}, shares: true, byQueue: true},
		{name: "OpenWire on Artemis", route: route{art, artAt, "openwire://" + artAt}, byQueue: true},
	} {
		for _, c := range takeoverCases(r.broker) {
			// With noLocal, Broker-J keeps no backlog.
			if c.java.shared && !r.shares || c.java.noLocal && r.broker.name == bj.name {
				continue
			}
			run := func(name string, test func(takeover, *testing.T)) {
				t.Run(r.name+"/"+c.name+"/"+name, func(t *testing.T) { test(newTakeover(t, a, r.route, c.java), t) })
			}
			if !r.byQueue {
				run("same settings", takeover.keepsBacklog)
				continue
			}
			run("same settings", c.afterNativeOnArtemis)
			run("by queue", takeover.keepsBacklogByQueue)
		}
		if r.byQueue {
			java := javaSubscriber{id: "billing*", name: springName, selector: "JMSXGroupID IS NULL"}
			t.Run(r.name+"/mistyped queue", func(t *testing.T) { newTakeover(t, a, r.route, java).survivesMistypedQueue(t) })
			t.Run(r.name+"/replicas", func(t *testing.T) { newTakeover(t, a, r.route, java).sharesQueue(t) })
		}
	}
	t.Run("the manual's example", func(t *testing.T) {
		name := regexp.MustCompile("Topic.Named\\(`(.*?)`\\)").FindSubmatch(must(os.ReadFile("../../docs/java.md")))
		require.NotNil(t, name)
		o := newTakeover(t, a, route{art, artAt, "core://" + artAt}, javaSubscriber{topic: "sales", id: "billing", name: springName})
		o.requireRoundTrip(t, o.service(t), amqpjms.Consumer{Destination: amqpjms.Topic.Named(string(name[1]))})
	})
}

const springName = "com.example.Billing.onSale"

type takeoverCase struct {
	name string
	java javaSubscriber
	// afterNativeOnArtemis checks what Java's settings do in Go, after a core or OpenWire client on Artemis.
	afterNativeOnArtemis func(takeover, *testing.T)
}

func takeoverCases(b broker) []takeoverCase {
	selecting := func(condition string, anySelector bool) javaSubscriber {
		return javaSubscriber{id: "billing*", name: "sales", selector: "region = 'north' AND " + condition, anySelector: anySelector}
	}
	return []takeoverCase{
		{"plain", javaSubscriber{id: "billing*", name: "sales"}, takeover.keepsBacklog},
		{"dots in the name", javaSubscriber{id: "billing*", name: springName}, takeover.missesBacklog},
		{"dot in the id", javaSubscriber{id: "billing.*", name: "sales"}, takeover.missesBacklog},
		{"noLocal", javaSubscriber{id: "billing*", name: "sales", noLocal: true}, takeover.keepsBacklog},
		{"shared with an id", javaSubscriber{id: "billing*", name: "sales", shared: true}, takeover.keepsBacklog},
		{"shared with an id and dots", javaSubscriber{id: "billing*", name: springName, shared: true}, takeover.missesBacklog},
		{"shared without an id", javaSubscriber{name: "sales*", shared: true}, takeover.missesBacklog},
		{"selector on properties", selecting("n = 1", false), takeover.keepsBacklog},
		{"selector on JMSXGroupID", selecting("JMSXGroupID IS NULL", b.product != activeMQ().product), takeover.deletesBacklog},
		{"AnySelector on properties", selecting("n % 2 = 1", true), takeover.keepsBacklog},
		// "OR n = 1" selects the messages even where Qpid JMS's selector cannot see these fields, as on Artemis topics.
		{"selector on JMSPriority", selecting("(JMSPriority = 4 OR n = 1)", b.product == artemis().product), takeover.deletesBacklog},
		{"AnySelector on JMSExpiration", selecting("(JMSExpiration = 0 OR n = 1)", true), takeover.deletesBacklog},
	}
}

// requireRoundTrip requires that Go and then Java each continue where the other stopped, which takes a single subscription.
func (o takeover) requireRoundTrip(t *testing.T, s service, from amqpjms.Consumer) {
	t.Helper()
	o.runGo(t, s, from, "old 1", "old 2")
	o.rollBack(t, "between")
	if o.broker.product == artemis().product {
		require.Len(t, o.queues(t), 1)
	}
}

func (o takeover) keepsBacklog(t *testing.T) {
	s, from := o.withSameSettings(t)
	if from.AnySelector {
		checked := from
		checked.AnySelector = false
		require.ErrorContains(t, s.Consume(patiently(t), checked, nil, acceptAll), "selector")
	}
	o.requireRoundTrip(t, s, from)
}

func (o takeover) keepsBacklogByQueue(t *testing.T) {
	var options amqpjms.ClientOptions
	if o.java.noLocal {
		options.ClientID = o.java.id
	}
	o.requireRoundTrip(t, o.serviceWith(t, options), o.byQueue(o.onlyQueue(t)))
}

func (o takeover) missesBacklog(t *testing.T) {
	s, from := o.withSameSettings(t)
	o.runGo(t, s, from)
	require.Len(t, o.queues(t), 2)
	o.rollBack(t, "old 1", "old 2", "new", "between")
}

// deletesBacklog also shows that Java deletes the backlog again when it returns.
func (o takeover) deletesBacklog(t *testing.T) {
	s, from := o.withSameSettings(t)
	o.runGo(t, s, from)
	require.Len(t, o.queues(t), 1)
	o.rollBack(t)
}

func (o takeover) survivesMistypedQueue(t *testing.T) {
	right := o.onlyQueue(t)
	for name, wrong := range map[string]string{"no backslashes": strings.ReplaceAll(right, `\`, ""), "subscription name": o.java.name} {
		t.Run(name, func(t *testing.T) {
			o.runGo(t, o.service(t), o.byQueue(wrong), "not selected")
			require.ElementsMatch(t, []string{right, wrong}, o.queues(t))
			administerArtemis(t, o.client).call("broker", "destroyQueue", wrong, true)
		})
	}
	o.service(t).mailbox(t, o.byQueue(right)).expect(t, "old 1", "old 2", "new", "new")
	require.Equal(t, right, o.onlyQueue(t))
}

func (o takeover) sharesQueue(t *testing.T) {
	from := o.byQueue(o.onlyQueue(t))
	first := o.service(t).mailbox(t, from).expect(t, "old 1", "old 2")
	second := o.service(t).mailbox(t, from)
	sent := []string{"a", "b", "c", "d"}
	o.publish(t, sent...)
	require.Eventually(t, func() bool { return len(first.views)+len(second.views) >= len(sent) }, 2*patience, time.Millisecond)
	first.stop()
	var got []string
	for _, in := range []*mailbox{first, second} {
		for len(in.views) > 0 {
			got = append(got, textIn(in.next(t)))
		}
	}
	require.ElementsMatch(t, sent, got)
	o.publish(t, "for the remaining replica")
	second.expect(t, "for the remaining replica").stop()
	o.rollBack(t, "between")
	require.Len(t, o.queues(t), 1)
}
