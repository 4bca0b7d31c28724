//go:build interop

package interop

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestClusterDelayClassic(t *testing.T)     { delayAcross(t, startClassicNetwork(t)) }
func TestClusterLongDelayArtemis(t *testing.T) { delayAcross(t, startArtemisCluster(t)) }

// hopDelay is long enough to tell a busy machine from a second broker that serves the delay again.
const hopDelay = 6 * time.Second

// hopFields holds the fields that a message must keep on its way, as JMS reads them.
type hopFields struct{ MessageID, CorrelationID, DeliveryMode, DeliveryTime string }

func hopFieldsOf(v view) hopFields {
	return hopFields{v.JMSMessageID.String(), v.JMSCorrelationID.String(), v.JMSDeliveryMode.String(), v.JMSDeliveryTime.String()}
}

func newHopFields(id, correlation amqpjms.ID, mode amqpjms.DeliveryMode, due int64) hopFields {
	return hopFieldsOf(view{
		JMSMessageID: jms(id.JMSMessageID()), JMSCorrelationID: jms(correlation.JMSCorrelationID()),
		JMSDeliveryMode: jms(int32(mode)), JMSDeliveryTime: jms(due),
	})
}

// delayAcross sends delayed messages to one broker and receives them from the other (AMQ-8320). The
// Client is at the first broker and the JMS application at the second, and each sends to the other.
//
// A delay does not restart when its message moves between the brokers of a cluster. The message keeps its JMSDeliveryTime,
// ids and delivery mode.
func delayAcross(t *testing.T, c cluster) {
	first := c.dial(t, c.servers[0].hostPort)
	goSide, jmsSide := first.service(t), startApp(t, c.dial(t, c.servers[1].hostPort).url())
	toGo, toJMS := first.queue(t, "to.go"), first.queue(t, "to.jms")

	// Messages without a delay show that each broker knows of the other's consumer.
	jmsSide.must(t, command{Op: "subscribe", Consumer: "c", Destination: &toJMS.jms})
	receive := func(limit time.Duration) *view {
		return jmsSide.must(t, command{Op: "receive", Consumer: "c", Timeout: new(limit.Milliseconds())}).Message
	}
	goSide.sendTexts(t, toJMS, "at once")
	require.NotNil(t, receive(2*patience))
	in := goSide.start(t, toGo.consumer(), amqpjms.ConsumeOptions{}, func(_ context.Context, v amqpjms.View) error {
		if textIn(v) != "at once" {
			assertDue(t, textIn(v), must(v.DeliveryTime()))
		}
		return nil
	}).attached(t, 1)
	jmsSide.send(t, toGo.jms, message{Body: new(jms("at once"))})
	in.expect(t, "at once")

	// These maps have an entry for the text of each message.
	sent, got, due := map[string]hopFields{}, map[string]hopFields{}, map[string]int64{}
	for _, mode := range []amqpjms.DeliveryMode{amqpjms.Persistent, amqpjms.NonPersistent} {
		for _, form := range []string{"ID:text-%d", "ID:AMQP_ULONG:%d", "ID:AMQP_BINARY:CAFE0%d", "ID:AMQP_UUID:0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f%d"} {
			name := fmt.Sprintf(form, int(mode))
			id := must(amqpjms.ParseID(name))
			m := amqpjms.NewText("to JMS: " + name)
			m.MessageID, m.CorrelationID = id, id
			stamp := goSide.send(t, amqpjms.Producer{Destination: toJMS.destination, Mode: mode, DeliveryDelay: hopDelay}, m)
			require.Equal(t, stamp.Timestamp+hopDelay.Milliseconds(), stamp.DeliveryTime)
			sent["to JMS: "+name], due["to JMS: "+name] = newHopFields(id, id, mode, stamp.DeliveryTime), stamp.DeliveryTime

			sent["to Go: "+name] = hopFieldsOf(jmsSide.send(t, toGo.jms, message{
				Body: new(jms("to Go: " + name)), Headers: map[string]value{"JMSCorrelationID": jms(name)},
				DeliveryMode: int(mode), DeliveryDelay: hopDelay.Milliseconds(),
			}))
		}
	}
	for range len(due) {
		v := receive(2*hopDelay + patience)
		require.NotNil(t, v, "the JMS application received only %v", got)
		name := unquote(v.Body.V)
		assertDue(t, name, due[name])
		got[name] = hopFieldsOf(*v)
	}
	for range len(due) {
		v := in.next(t)
		got[textIn(v)] = newHopFields(must(v.MessageID()), must(v.CorrelationID()), v.DeliveryMode(), must(v.DeliveryTime()))
	}
	assert.Equal(t, sent, got)

	assert.Nil(t, receive(hopDelay+time.Second), "a second copy for the JMS application")
	assert.Empty(t, in.views, "second copies for the Client")
}

// assertDue checks that a message which arrives now has waited for its delay, and only once.
func assertDue(t *testing.T, name string, deliveryTime int64) {
	t.Helper()
	late := time.Since(time.UnixMilli(deliveryTime))
	assert.GreaterOrEqual(t, late, time.Duration(0), "%s came early", name)
	assert.Less(t, late, hopDelay-time.Second, "%s was delayed twice", name)
}
