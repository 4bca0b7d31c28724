package clienttest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// relativeDelay is the part of a scheduler that the Client's probe needs.
func relativeDelay(encoded []byte) time.Duration {
	var m amqp.Message
	millis, _ := must(&m, m.UnmarshalBinary(encoded)).Annotations["x-opt-delivery-delay"].(int64)
	return time.Duration(millis) * time.Millisecond
}

// viewOfSent returns a message of the application as its consumer sees it.
func viewOfSent(m *amqpjms.Message) amqpjms.View {
	var received amqp.Message
	encoded := must(amqpjms.Editor{}.Append(nil, amqpjms.Stamp{}, m))
	return viewAsReceived(must(&received, received.UnmarshalBinary(encoded)))
}

func TestClientServesOrRefusesDelay(t *testing.T) {
	type row struct {
		product           string
		schedules, assume bool
		probe             amqptest.Answer
		transfers         int
		want              string
	}
	withRigs(t, map[string]row{
		"scheduler runs":      {product: "ActiveMQ", schedules: true, transfers: 4},
		"no scheduler":        {product: "ActiveMQ", transfers: 2, want: "schedulerSupport"},
		"probe not permitted": {product: "ActiveMQ", probe: amqptest.Answer{Refuse: "amqp:unauthorized-access"}, want: "AssumeScheduler"},
		"scheduler assumed":   {product: "ActiveMQ", assume: true, transfers: 2},
		"no probe at Artemis": {product: "apache-activemq-artemis", transfers: 2},
		"unknown broker":      {want: "delay"},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler = row.product, row.assume
		g.answer("", row.probe)
		if row.schedules {
			g.broker.Delay = relativeDelay
		}
		g.dial()
		delayed := &amqp.Message{Value: "1", Annotations: amqp.Annotations{"x-opt-delivery-time": time.Now().Add(time.Hour).UnixMilli()}}
		_, err := g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), DeliveryDelay: time.Hour}, amqpjms.NewText("1"))
		for _, err := range []error{err, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(delayed))} {
			if row.want == "" {
				require.NoError(t, err)
				continue
			}
			requireFate(t, err, amqpjms.ErrNotSent)
			require.ErrorContains(t, err, row.want)
			require.Equal(t, row.probe.Refuse == "", errors.Is(err, amqpjms.ErrUnsupported), "%v", err)
			require.Equal(t, row.probe.Refuse == "", errors.Is(err, errors.ErrUnsupported), "%v", err)
		}
		require.Equal(t, row.transfers, g.frames("transfer", ""))
		require.NoError(t, g.sendText("q", "not delayed"))
		start := time.Now()
		require.NoError(t, g.Close(t.Context()))
		require.Equal(t, row.schedules, time.Since(start) >= 1500*time.Millisecond, "Close waits until the delayed probe is due")
	})
}

func TestFailedSchedulerProbeIsNotUnsupported(t *testing.T) {
	type row struct {
		outcome []byte
		want    string
		expires bool
	}
	withRigs(t, map[string]row{
		"rejected":   {outcome: amqptest.RejectedWith("amqp:resource-limit-exceeded"), want: "amqp:resource-limit-exceeded"},
		"unanswered": {outcome: amqptest.NoAnswer(), want: context.DeadlineExceeded.Error(), expires: true},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.broker.Delay = classicProduct, relativeDelay
		g.outcomeAt("temp-queue-1", row.outcome)
		g.dial()
		p := toQueue("q")
		p.DeliveryDelay = time.Hour
		_, err := g.Send(g.within(time.Second), p, amqpjms.NewText("1"))
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, row.want)
		require.NotErrorIs(t, err, amqpjms.ErrUnsupported)
		require.Equal(t, row.expires, errors.Is(err, context.DeadlineExceeded), "%v", err)
		require.Equal(t, !row.expires, strings.Contains(err.Error(), "AssumeScheduler"), "%v", err)
		require.Equal(t, 1, g.frames("transfer", ""))
	})
}

func TestDelayedSendStopsWaitingForAnUnansweredProbe(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = classicProduct
		g.outcomeAt("temp-queue-1", amqptest.NoAnswer())
		g.dial()
		p := toQueue("q")
		p.DeliveryDelay = time.Hour
		ctx := g.within(time.Minute)
		_, err := g.Send(ctx, p, amqpjms.NewText("1"))
		require.NoError(t, ctx.Err())
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, "AssumeScheduler")
	})
}

// Only ActiveMQ Classic can reject a commit for its schedule after storing it.
func TestRejectedCommitOfAScheduleIsNotSentAtOtherBrokers(t *testing.T) {
	withTxRigs(t, map[string]string{"Artemis": artemisProduct, "Broker-J": brokerJProduct}, func(t *testing.T, g *rig, product string) {
		g.broker.Product = product
		g.broker.Commit = func([][]byte) []byte { return amqptest.RejectedWith("amqp:internal-error") }
		g.dial()
		scheduled := viewOfSent(&amqpjms.Message{Properties: []amqpjms.Entry{{Name: "AMQ_SCHEDULED_CRON", Value: "0 3 * * *"}}})
		err := g.transact(func(tx *amqpjms.Tx) error { return tx.Forward(amqpjms.Queue.Named("q"), scheduled) })
		require.ErrorContains(t, err, "amqp:internal-error")
		requireFate(t, err, amqpjms.ErrNotSent)
	})
}

// The products as brokers announce them.
const classicProduct, artemisProduct, brokerJProduct = "ActiveMQ", "apache-activemq-artemis", "Apache Qpid Broker-J Core"

func TestClientRefusesIgnoredSchedule(t *testing.T) {
	type entries = []amqpjms.Entry
	entry := func(name string, value any) entries { return entries{{Name: name, Value: value}} }
	cron, cronAnnotation := entry("AMQ_SCHEDULED_CRON", "0 3 * * *"), entry("x-opt-delivery-cron", "0 3 * * *")
	delay, job := entry("AMQ_SCHEDULED_DELAY", 5000), entry("scheduledJobId", "7")
	later := entry("_AMQ_SCHED_DELIVERY", int64(1)<<42)
	type row struct {
		product                 string
		assume                  bool
		delay                   time.Duration
		form                    amqpjms.DelayForm
		properties, annotations entries
		want                    string
	}
	withRigs(t, map[string]row{
		"cron":                      {product: artemisProduct, properties: cron, want: `property "AMQ_SCHEDULED_CRON"`},
		"cron annotation":           {product: brokerJProduct, annotations: cronAnnotation, want: `annotation "x-opt-delivery-cron"`},
		"delay as text":             {product: artemisProduct, properties: entry("AMQ_SCHEDULED_DELAY", "5000"), want: "Producer.DeliveryDelay"},
		"Artemis's time":            {product: artemisProduct, properties: later, want: "_AMQ_SCHED_DELIVERY"},
		"no scheduler":              {product: classicProduct, properties: cron, want: "schedulerSupport"},
		"wrong section":             {product: classicProduct, assume: true, annotations: cron, want: `annotation "AMQ_SCHEDULED_CRON"`},
		"served":                    {product: classicProduct, assume: true, properties: cron},
		"one of two is served":      {product: classicProduct, assume: true, properties: later, annotations: cronAnnotation},
		"with the producer's delay": {product: artemisProduct, properties: later, delay: time.Hour},
		"past time":                 {product: artemisProduct, properties: entry("_AMQ_SCHED_DELIVERY", 5)},
		"delay of 0":                {product: artemisProduct, properties: entry("AMQ_SCHEDULED_DELAY", "0")},
		"empty cron":                {product: artemisProduct, properties: entry("AMQ_SCHEDULED_CRON", "")},
		"null":                      {product: artemisProduct, properties: entry("AMQ_SCHEDULED_CRON", nil)},
		"schedule that has run":     {product: artemisProduct, properties: entry("scheduledJobId", "ID:1"), annotations: cronAnnotation},
		"a plugin's delay":          {product: artemisProduct, annotations: entry("x-delay", 5000)},
		"with a plugin's delay":     {product: "RabbitMQ", properties: cron, annotations: entry("x-delay", 5000)},
		"with that as a property":   {product: "RabbitMQ", properties: entry("x-delay", amqpjms.ValueOf("", 5000)), annotations: cronAnnotation},
		"with a plugin's 0":         {product: "RabbitMQ", properties: cron, annotations: entry("x-delay", 0), want: "CRON"},
		"with another's plugin":     {product: artemisProduct, properties: cron, annotations: entry("x-delay", 5000), want: "CRON"},
		"with Broker-J's time":      {product: brokerJProduct, properties: cron, annotations: entry("x-qpid-not-valid-before", int64(1)<<42)},
		"with Broker-J's past time": {product: brokerJProduct, properties: cron, annotations: entry("x-qpid-not-valid-before", 5), want: "CRON"},
		"unknown broker":            {properties: cron},
		"count of repeats alone":    {product: artemisProduct, properties: entry("AMQ_SCHEDULED_REPEAT", 3)},

		"the peer's form, served":       {product: classicProduct, assume: true, form: amqpjms.DelayProperty, properties: delay},
		"the peer's form, no scheduler": {product: classicProduct, form: amqpjms.DelayProperty, properties: delay, want: "schedulerSupport"},
		"the peer's form, ignored":      {product: artemisProduct, form: amqpjms.DelayProperty, properties: delay, want: "AMQ_SCHEDULED_DELAY"},
		"with an ignored annotation":    {product: brokerJProduct, form: amqpjms.DelayRelative, delay: time.Hour, properties: cron, want: "CRON"},
		"with an ignored property":      {product: artemisProduct, form: amqpjms.DelayProperty, delay: time.Hour, properties: cron, want: "CRON"},
		"with a plugin's form":          {product: brokerJProduct, assume: true, form: amqpjms.DelayRelative, delay: time.Hour, properties: cron},
		"due, with an ignored form":     {product: artemisProduct, form: amqpjms.DelayProperty, delay: time.Hour, properties: entry("_AMQ_SCHED_DELIVERY", 5), want: "AssumeScheduler"},
		"a plugin's property":           {product: artemisProduct, assume: true, form: amqpjms.DelayProperty, delay: time.Hour},
		"application's job id":          {product: classicProduct, assume: true, properties: slices.Concat(cron, job), want: "scheduledJobId"},
		"command to the scheduler":      {product: classicProduct, assume: true, properties: slices.Concat(cron, job, entry("AMQ_SCHEDULER_ACTION", "REMOVE"))},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler, g.options.Peer.Delay = row.product, row.assume, row.form
		g.options.Peer.TemporaryQueues = row.form != amqpjms.DelayUnset // for the test of the scheduler
		if row.product == "RabbitMQ" {                                  // which is not detected without a version
			g.options.Peer = amqpjms.RabbitMQ()
		}
		g.dial()
		p, m := toQueue("q"), &amqpjms.Message{Properties: row.properties, Annotations: row.annotations}
		p.DeliveryDelay = row.delay
		_, err := g.Send(t.Context(), p, m)
		if row.product != "RabbitMQ" { // which has no transactions
			inTx := g.transact(func(tx *amqpjms.Tx) error {
				_, err := tx.Send(p, m)
				return err
			})
			require.Equal(t, err, inTx, "Tx.Send has the checks of Send")
		}
		if row.want == "" {
			require.NoError(t, err)
			if row.form == amqpjms.DelayProperty {
				require.Contains(t, g.stored("q")[0].ApplicationProperties, "AMQ_SCHEDULED_DELAY")
			}
			return
		}
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorIs(t, err, amqpjms.ErrUnsupported)
		require.ErrorContains(t, err, row.want)
		require.Empty(t, g.stored("q"))

		if row.form != amqpjms.DelayUnset { // Forward checks the peer's own form as a delay
			return
		}
		require.NoError(t, g.Forward(t.Context(), p.Destination, viewOfSent(m)), "Forward passes a schedule on")
	})
}

// requireUnsupported requires that each call has refused a delay, and has advised AssumeScheduler.
func requireUnsupported(t *testing.T, errs map[string]error, advice string) {
	t.Helper()
	for call, err := range errs {
		require.ErrorIs(t, err, amqpjms.ErrUnsupported, call)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, advice, call)
		require.ErrorContains(t, err, "ClientOptions.AssumeScheduler", call)
	}
}

func TestClientRefusesDelayThatBrokerJWouldLose(t *testing.T) {
	queue, topic := amqpjms.Queue.Named("q"), amqpjms.Topic.Named("amq.topic/news")
	type row struct {
		to            amqpjms.Destination
		form          amqpjms.DelayForm
		holds, assume bool
		probes        int
		advice        string
	}
	withTxRigs(t, map[string]row{
		"topic":                 {to: topic, probes: 1, advice: "queue.holdOnPublishEnabled"},
		"broker that holds":     {to: topic, holds: true, probes: 1},
		"topic, assumed":        {to: topic, assume: true},
		"queue":                 {to: queue}, // which refuses the message itself
		"ignored form":          {to: queue, form: amqpjms.DelayRelative, advice: "x-opt-delivery-delay"},
		"ignored form, assumed": {to: queue, form: amqpjms.DelayRelative, assume: true},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.AssumeScheduler, g.options.Peer.Delay = brokerJProduct, row.assume, row.form
		if !row.holds {
			g.outcomeAt("temp-queue-1", amqptest.RejectedWith("amqp:precondition-failed"))
		}
		g.dial()
		errs := g.delayByEachCall(row.to)
		if row.form != amqpjms.DelayUnset { // Resend and Forward write an absolute time, which Broker-J supports
			errs = map[string]error{"Send": errs["Send"], "SendAll": errs["SendAll"]}
		}
		errs["Tx.Send"] = g.transact(func(tx *amqpjms.Tx) error {
			return errorOf(tx.Send(amqpjms.Producer{Destination: row.to, DeliveryDelay: time.Hour}, amqpjms.NewText("later")))
		})
		if row.advice != "" {
			requireUnsupported(t, errs, row.advice)
		} else {
			require.NoError(t, errors.Join(slices.Collect(maps.Values(errs))...))
		}
		require.Equal(t, row.probes, g.frames("transfer", "temp-queue-1"))
		must(g.Send(t.Context(), amqpjms.Producer{Destination: row.to}, amqpjms.NewText("not delayed")))
		require.NotContains(t, g.logs.String(), "WARN")
	})
}

// Broker-J takes any number in x-qpid-not-valid-before for a delay, whatever ClientOptions.Peer says.
func TestClientRefusesBrokerJsOwnTimeForATopic(t *testing.T) {
	type row struct {
		notBefore int64
		peer      amqpjms.Peer
	}
	withRigs(t, map[string]row{
		"future":               {notBefore: 1 << 42},
		"past":                 {notBefore: 5},
		"a Peer without Delay": {notBefore: 1 << 42, peer: amqpjms.Peer{TemporaryQueues: true}},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.Peer = brokerJProduct, row.peer
		g.outcomeAt("temp-queue-1", amqptest.RejectedWith("amqp:precondition-failed"))
		g.dial()
		to, m := amqpjms.Topic.Named("amq.topic/news"), amqpjms.NewText("1")
		due := &amqp.Message{Value: "1", Annotations: amqp.Annotations{"x-opt-delivery-time": int64(5)}}
		require.NoError(t, g.Forward(t.Context(), to, viewAsReceived(due)), "a delay that has elapsed")
		m.Annotations = []amqpjms.Entry{{Name: "x-qpid-not-valid-before", Value: row.notBefore}}
		requireUnsupported(t, map[string]error{
			"Send":    errorOf(g.Send(t.Context(), amqpjms.Producer{Destination: to}, m)),
			"Forward": g.Forward(t.Context(), to, viewOfSent(m)),
		}, "queue.holdOnPublishEnabled")
	})
}

func TestClientWarnsOfDoubtfulTimes(t *testing.T) {
	type row struct {
		ttl, delay time.Duration
		want       int // on two connections
	}
	withRigs(t, map[string]row{
		"delay of 1 s":         {delay: time.Second},
		"delay in nanoseconds": {delay: 30000, want: 2},
		"ttl of 1 ms":          {ttl: time.Millisecond},
	}, func(t *testing.T, g *rig, row row) {
		g.dial()
		for i := range 4 {
			if i == 2 {
				g.crash()
				g.down.Store(false)
			}
			must(g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), TimeToLive: row.ttl, DeliveryDelay: row.delay}, amqpjms.NewText("1")))
		}
		require.Equal(t, row.want, strings.Count(g.logs.String(), "nanoseconds"), g.logs.String())
	})
}

// A Peer that the user has chosen does not change what the broker makes of a message.
func TestClientForwardsPastTimeForTheDetectedBroker(t *testing.T) {
	type row struct {
		product   string
		chosen    amqpjms.Peer
		timestamp bool
	}
	withRigs(t, map[string]row{
		"Broker-J":                   {product: brokerJProduct, timestamp: true},
		"Broker-J without a product": {product: brokerJProduct, chosen: amqpjms.Peer{Delay: amqpjms.DelayAbsolute}, timestamp: true},
		"Artemis":                    {product: artemisProduct},
		"Artemis taken for Broker-J": {product: artemisProduct, chosen: amqpjms.BrokerJ()},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Product, g.options.Peer = row.product, row.chosen
		g.dial()
		past := &amqp.Message{Value: "1", Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryTime: int64(5)}}
		require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(past)))
		_, isTimestamp := g.stored("q")[0].Annotations[amqpjms.AnnotationDeliveryTime].(time.Time)
		require.Equal(t, row.timestamp, isTimestamp)
		require.NotContains(t, g.logs.String(), "WARN")
	})
}

func TestClientRefusesForwardedDelayThatNeedsAPlugin(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.announce(namedRabbit, "4.2.5")
		g.options.Peer.Delay = amqpjms.DelayAbsolute
		g.dial()
		delayed := &amqp.Message{Value: "1", Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryTime: time.Now().Add(time.Hour).UnixMilli()}}
		delayed.ApplicationProperties = map[string]any{"AMQ_SCHEDULED_CRON": "0 3 * * *"} // which Forward passes on
		require.ErrorIs(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(delayed)), amqpjms.ErrUnsupported)
	})
}

func TestClientRemovesAJobIDThatCancelsAForwardedDelay(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product, g.options.AssumeScheduler = classicProduct, true
		g.options.Peer.Delay = amqpjms.DelayAbsolute // without a Product, so only detection shows the quirk
		g.dial()
		delayed := &amqp.Message{Value: "1", Annotations: amqp.Annotations{amqpjms.AnnotationDeliveryTime: time.Now().Add(time.Hour).UnixMilli()},
			ApplicationProperties: map[string]any{"scheduledJobId": "7"}}
		require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), viewAsReceived(delayed)))
		require.Empty(t, g.stored("q")[0].ApplicationProperties)
		require.Contains(t, g.stored("q")[0].Annotations, amqpjms.AnnotationDeliveryTime)
	})
}

// Brokers read these names only as annotations, so escaping them or wrapping the value would deliver the message at once.
func TestPropertyNamedLikeADelayPointsToDeliveryDelay(t *testing.T) {
	withRigs(t, map[string]string{
		"absolute": "x-opt-delivery-time", "relative": "x-opt-delivery-delay", "Service Bus": "x-opt-scheduled-enqueue-time",
	}, func(t *testing.T, g *rig, name string) {
		g.dial()
		properties := []amqpjms.Entry{{Name: name, Value: int64(5000)}}
		_, sent := g.Send(t.Context(), toQueue("q"), &amqpjms.Message{Properties: properties})
		resent := g.Resend(t.Context(), amqpjms.Queue.Named("q"), viewOfSent(amqpjms.NewText("")), &amqpjms.ResendOptions{Properties: properties})
		for _, err := range []error{sent, resent, amqpjms.Editor{}.SetProperty(new(amqp.Message), name, int64(5000))} {
			require.ErrorContains(t, err, "DeliveryDelay")
			require.NotRegexp(t, "ValueOf|Escape", err.Error())
		}
	})
}
