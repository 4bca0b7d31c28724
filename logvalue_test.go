package amqpjms

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// textLog returns the attributes as slog's text handler writes them.
func textLog(args ...any) string {
	var b strings.Builder
	slog.New(slog.NewTextHandler(&b, nil)).Info("x", args...)
	_, attrs, _ := strings.Cut(b.String(), "msg=x ")
	return strings.TrimSuffix(attrs, "\n")
}

func TestViewLogValue(t *testing.T) {
	const defaults = " m.mode=NON_PERSISTENT m.priority=4 m.delivery_count=1"
	sent := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	for name, c := range map[string]struct {
		header *amqp.MessageHeader
		fields amqp.MessageProperties
		want   string
	}{
		"absent fields": {want: defaults},
		"all fields": {
			&amqp.MessageHeader{Durable: true, Priority: 9, DeliveryCount: 2, TTL: time.Second},
			amqp.MessageProperties{MessageID: uint64(7), CorrelationID: "c", To: Some("a").pointer(), ReplyTo: Some("b").pointer(),
				Subject: Some("order").pointer(), CreationTime: &sent, GroupID: Some("secret").pointer(), UserID: []byte("secret")},
			` m.id=ID:AMQP_ULONG:7 m.correlation_id=c m.destination="queue a" m.reply_to="queue b" m.type=order` +
				` m.timestamp=2026-01-02T03:04:05.006Z m.expiration=2026-01-02T03:04:06.006Z m.mode=PERSISTENT m.priority=9 m.delivery_count=3`},
		"malformed id":       {nil, amqp.MessageProperties{MessageID: true}, " m.id=(unreadable)" + defaults},
		"control characters": {nil, amqp.MessageProperties{CorrelationID: "\x1b\n"}, ` m.correlation_id="\x1b\n"` + defaults},
		"long text": {nil, amqp.MessageProperties{CorrelationID: strings.Repeat("€", 1000)},
			" m.correlation_id=" + strings.Repeat("€", 256/3) + "…" + defaults},
	} {
		m := &amqp.Message{Header: c.header, Properties: &c.fields, Value: "secret",
			ApplicationProperties: map[string]any{"p": "secret"}, Annotations: amqp.Annotations{"x-a": "secret"}}
		encoded, err := m.MarshalBinary()
		require.NoError(t, err)
		var raw RawMessage
		require.NoError(t, raw.Parse(encoded))
		assert.Equal(t, "m.kind=TextMessage"+c.want, textLog("m", Consumer{}.View(m, sent)), name)
		assert.Equal(t, "m.kind=TextMessage"+c.want, textLog("m", Consumer{}.ViewRaw(&raw, sent)), name)
	}
	assert.Contains(t, textLog("m", View{}), defaults)
}

func TestSettingsLogByName(t *testing.T) {
	assert.Equal(t, `mode=PERSISTENT kind=topic to="topic news" priority=9`,
		textLog("mode", Persistent, "kind", Topic, "to", Topic.Named("news"), "priority", Some(9)))
}
