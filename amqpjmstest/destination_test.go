package amqpjmstest

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestAddressWithoutAKind(t *testing.T) {
	for name, row := range map[string]struct {
		address, capability string
		queueExists, topic  bool
	}{
		"only the topic exists":  {address: "sales", topic: true},
		"both exist":             {address: "sales", queueExists: true},
		"the prefix of a topic":  {address: "topic://sales", queueExists: true, topic: true},
		"the prefix of a queue":  {address: "queue://sales"},
		"the link wants a queue": {address: "sales", capability: "queue"},
		"the link wants a topic": {address: "sales", capability: "topic", queueExists: true, topic: true},
	} {
		for where, linkAddress := range map[string]string{"in the link": row.address, "in the message": ""} {
			t.Run(name+"/"+where, func(t *testing.T) {
				inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
					queue := amqpjms.Queue.Named("sales")
					consume(t, c, amqpjms.Consumer{Destination: amqpjms.Topic.Named("sales")}, nil, accept)
					if row.queueExists {
						require.NoError(t, c.Consume(t.Context(), amqpjms.Consumer{Destination: queue}, &amqpjms.ConsumeOptions{UntilEmpty: true}, accept))
					}
					synctest.Wait()
					sender, err := plainSession(t, b).NewSender(t.Context(), linkAddress, &amqp.SenderOptions{TargetCapabilities: strings.Fields(row.capability)})
					require.NoError(t, err)
					require.NoError(t, sender.Send(t.Context(), &amqp.Message{Properties: &amqp.MessageProperties{To: &row.address}, Value: "a"}, nil))
					synctest.Wait()
					require.Equal(t, row.topic, c.Status().Consumers[0].Handled == 1)
					require.Equal(t, row.topic, len(b.Messages(queue)) == 0)
				})
			})
		}
	}
}

func TestOnlyTheLastDuplicateIDsAreKept(t *testing.T) {
	inBubble(t, func(t *testing.T, b *Broker, c *amqpjms.Client) {
		withID := func(id any) *amqpjms.Message {
			return &amqpjms.Message{Properties: []amqpjms.Entry{{Name: "_AMQ_DUPL_ID", Value: id}}}
		}
		var messages []*amqpjms.Message
		for id := range 20_000 {
			messages = append(messages, withID(id))
		}
		messages = append(messages, withID(0), withID("new"), withID("new"), withID(1), withID(0))
		_, err := c.SendAll(t.Context(), amqpjms.Producer{Destination: orders()}, messages)
		require.NoError(t, err)
		require.Equal(t, 20_000+2, len(b.Messages(orders())), "new, and 0 once it is forgotten")
	})
}
