package amqpjms

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type settable interface {
	DeliveryMode | DestinationKind | Destination | Peer
}

// testSetting checks the spellings of values, and that other texts are refused. Every value must
// survive JSON.
func testSetting[T settable, P interface {
	*T
	UnmarshalText([]byte) error
	Set(string) error
}](t *testing.T, preset T, spellings map[T][]string, refused ...string) {
	t.Helper()
	for want, texts := range spellings {
		for _, text := range texts {
			fromText, fromJSON := preset, preset
			require.NoError(t, P(&fromText).UnmarshalText([]byte(text)))
			require.NoError(t, json.Unmarshal([]byte(strconv.Quote(text)), &fromJSON))
			assert.Equal(t, want, fromText, text)
			assert.Equal(t, want, fromJSON, text)
		}
		var got T
		require.NoError(t, json.Unmarshal([]byte(jsonOf(t, want)), &got))
		assert.Equal(t, want, got)
	}
	got := preset
	for _, text := range refused {
		assert.ErrorAs(t, P(&got).Set(text), new(*ValueError), text)
	}
	assert.Error(t, json.Unmarshal([]byte(`{"Name":"x","Product":"x","Kind":[],"Delay":[]}`), &got))
	assert.NoError(t, json.Unmarshal([]byte(`null`), &got))
	assert.Equal(t, preset, got, "errors and null change nothing")
}

func TestSetting(t *testing.T) {
	testSetting(t, Persistent, map[DeliveryMode][]string{
		ModeUnset:     {"", "unset", "0"},
		NonPersistent: {"non-persistent", "NON_PERSISTENT", "NonPersistent", "1"},
		Persistent:    {"persistent", "PERSISTENT", " Persistent\n", "2"},
		7:             nil,
	}, "durable", "3", "-1", "-")
	testSetting(t, Topic, map[DestinationKind][]string{
		UnknownKind:    {"", "unknown"},
		Queue:          {"queue", "QUEUE", "1"},
		Topic:          {"topic", "2"},
		TemporaryQueue: {"temporary-queue", "temporary queue", "3"},
		TemporaryTopic: {"temporary-topic", "TemporaryTopic", "4"},
	}, "temporary", "5")
	testSetting(t, Queue.Named("preset"), map[Destination][]string{
		{}:                                     {""},
		Topic.Named("News"):                    {"topic://News", "TOPIC://News"},
		Queue.Named("a-b c%20,topic://t"):      {"queue://a-b c%20,topic://t"},
		TemporaryQueue.Named("x"):              {"temporary-queue://x"},
		{Kind: Queue, Name: "a", Address: "b"}: nil,
		{Name: "no kind"}:                      nil,
	}, "orders", "topic", "topic:news", "topic://", "://x", "unknown://x", "amqp://host", "queue://\xff")
	testSetting(t, BrokerJ(), map[Peer][]string{
		{}:                        {""},
		Artemis():                 {"artemis", "ARTEMIS", "ActiveMQ Artemis"},
		ActiveMQ():                {"activemq", "Classic", "activemq-classic"},
		BrokerJ():                 {"broker-j", "BrokerJ", "Qpid Broker-J"},
		RabbitMQ():                {"rabbitmq", "RabbitMQ 4"},
		RabbitMQ3():               {"rabbitmq3", "RabbitMQ 3"},
		ServiceBus():              {"service-bus", "ServiceBus", "Azure Service Bus"},
		{Product: productArtemis}: nil,
	}, "kafka", "1")
}

func TestSettingOfAWrongJSONTypeListsTheWords(t *testing.T) {
	for text, want := range map[string]string{
		`{"Mode":true}`:         "want one of non-persistent, persistent",
		`{"Mode":-1}`:           "want one of non-persistent, persistent",
		`{"Peer":7}`:            "want one of artemis",
		`{"Destination":["a"]}`: "want queue://NAME",
	} {
		require.ErrorContains(t, json.Unmarshal([]byte(text), new(Producer)), want, text)
	}
}
