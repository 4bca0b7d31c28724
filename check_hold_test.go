package amqpjms

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The expected results come from the live tests of delays and schedules.
func TestCheckAndCompleteAgreeOnWhatIsHeld(t *testing.T) {
	type properties = map[string]any
	const hour, cron = int64(3_600_000), "0 3 * * *"
	const at, in, delay = AnnotationDeliveryTime, AnnotationDeliveryDelay, propertyScheduledDelay
	for _, c := range []struct {
		name        string
		peer        Peer
		annotations amqp.Annotations
		properties  properties
		early       bool
	}{
		{"delay beside another broker's", Artemis(), amqp.Annotations{at: sent + hour, "x-delay": hour}, nil, false},
		{"delay beside a name that is no delay", ActiveMQ(), amqp.Annotations{at: sent + hour}, properties{"ScheduledEnqueueTimeUtc": hour}, false},
		{"schedule beside another broker's", ActiveMQ(), amqp.Annotations{"x-delay": hour}, properties{"AMQ_SCHEDULED_CRON": cron}, false},
		{"Classic's delay beside Broker-J's time", BrokerJ(), amqp.Annotations{annotationNotBefore: sent + hour}, properties{delay: hour}, false},
		{"Classic's delay beside Broker-J's past time", BrokerJ(), amqp.Annotations{annotationNotBefore: int64(5)}, properties{delay: hour}, true},
		{"Classic's delay beside Broker-J's time as a timestamp", BrokerJ(), amqp.Annotations{annotationNotBefore: *afterSend(hour)}, properties{delay: hour}, true},
		{"Classic's delay alone", BrokerJ(), nil, properties{delay: hour}, true},
		{"Classic's delay as text", Artemis(), nil, properties{delay: "3600000"}, true},
		{"Classic's delay beside a supported one", Artemis(), amqp.Annotations{at: sent + hour}, properties{delay: hour}, false},
		{"ignored form beside a supported one", BrokerJ(), amqp.Annotations{at: sent + hour, in: hour}, nil, false},
		{"wrong type beside a delay that is as long", Artemis(), amqp.Annotations{at: *afterSend(hour), in: hour}, nil, false},
		{"wrong type beside a shorter delay", Artemis(), amqp.Annotations{at: *afterSend(hour), in: int64(1000)}, nil, true},
		{"two readings of the clock", ServiceBus(), amqp.Annotations{AnnotationEnqueueTime: *afterSend(hour), at: sent + hour + 1}, nil, false},
		{"two forms a second apart", ServiceBus(), amqp.Annotations{AnnotationEnqueueTime: *afterSend(hour), at: sent + hour + 1000}, nil, false},
		{"wrong type beside a delay that is a second shorter", Artemis(), amqp.Annotations{at: *afterSend(hour), in: hour - 1000}, nil, false},
		{"wrong type beside a delay that is over a second shorter", Artemis(), amqp.Annotations{at: *afterSend(hour), in: hour - 1001}, nil, true},
		{"supported form that the Peer does not name", Peer{Product: productArtemis, Delay: DelayEnqueueTime}, amqp.Annotations{in: hour}, nil, false},
		{"ignored form that is over", BrokerJ(), amqp.Annotations{in: int64(0)}, nil, false},
	} {
		m := &amqp.Message{Annotations: c.annotations, ApplicationProperties: c.properties, Value: "x",
			Properties: &amqp.MessageProperties{CreationTime: afterSend(0)}}
		problems := fmt.Sprint(must(CheckMessage(m, c.peer)))
		assert.Equal(t, c.early, strings.Contains(problems, "delivered at once"), "%s: %s", c.name, problems)
		_, _, err := completed(t, Producer{Peer: c.peer}, m)
		assert.Equal(t, c.early, err != nil, "%s: %v", c.name, err)
		assert.Equal(t, c.early, errors.Is(err, ErrUnsupported), "%s: %v", c.name, err)
	}
}

func TestCheckReportsClassicsScheduleAtOtherPeers(t *testing.T) {
	m := &amqp.Message{ApplicationProperties: map[string]any{"AMQ_SCHEDULED_CRON": "0 3 * * *"}, Data: [][]byte{{}}}
	for _, peer := range []Peer{ServiceBus(), delaying(DelayAbsolute)} {
		assert.Contains(t, fmt.Sprint(must(CheckMessage(m, peer))), `"AMQ_SCHEDULED_CRON": `+cmp.Or(peer.Product, "the peer")+": "+notADelay)
	}
}

func TestCompleteTrustsTheFormThatThePeerNames(t *testing.T) {
	p := Producer{Peer: RabbitMQ(), DeliveryDelay: time.Hour}
	p.Peer.Delay = DelayAbsolute
	_, _, err := completed(t, p, &amqp.Message{ApplicationProperties: map[string]any{"AMQ_SCHEDULED_CRON": "0 3 * * *"}})
	assert.NoError(t, err)
}

// Brokers read x-opt-delivery-time only if it is a number.
func TestCompleteRefusesATimestampAsDeliveryTime(t *testing.T) {
	named, supported := RabbitMQ(), Artemis()
	named.Delay, supported.Delay = DelayAbsolute, DelayRelative
	for name, peer := range map[string]Peer{"form that only the Peer names": named, "form that only the product supports": supported} {
		_, _, err := completed(t, Producer{Peer: peer}, &amqp.Message{Annotations: amqp.Annotations{AnnotationDeliveryTime: *afterSend(3_600_000)}})
		assert.ErrorIs(t, err, ErrUnsupported, name)
	}
}

func TestCompleteLeavesDelayToRabbitMQsPlugin(t *testing.T) {
	m := &amqp.Message{Annotations: amqp.Annotations{"x-delay": 5000}, ApplicationProperties: map[string]any{propertyScheduledDelay: 5000}}
	got, s, err := completed(t, Producer{Peer: RabbitMQ()}, m)
	require.NoError(t, err)
	assert.Zero(t, s.DeliveryDelay, "JMS reads no delay")
	assert.Equal(t, m.ApplicationProperties, got.ApplicationProperties)
	assert.Equal(t, 5000, got.Annotations["x-delay"])

	m.Annotations[AnnotationDeliveryTime] = int64(sent + 5000) // which a Producer would not write for RabbitMQ
	_, _, err = completed(t, Producer{Peer: RabbitMQ()}, m)
	assert.ErrorIs(t, err, ErrUnsupported)
}

func TestCompleteDropsNoDelayOfTheProducerForASchedule(t *testing.T) {
	m := &amqp.Message{Annotations: amqp.Annotations{annotationNotBefore: int64(sent + 1000)}, ApplicationProperties: map[string]any{propertyScheduledDelay: 5000}}
	_, _, err := completed(t, Producer{Peer: BrokerJ(), DeliveryDelay: time.Hour}, m)
	assert.ErrorIs(t, err, ErrUnsupported)
}

func BenchmarkHoldAt(b *testing.B) {
	m, peer := ordinaryForTable(b), ActiveMQ()
	b.ReportAllocs()
	for b.Loop() {
		m.holdAt(&peer, 1)
	}
}
