package amqpjms

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestGroupPropertyCheckDoesNotAllocate(t *testing.T) {
	group := "billing"
	for name, m := range map[string]*amqp.Message{
		"no group":              {ApplicationProperties: map[string]any{"customer": "Alice"}},
		"group-id and property": {Properties: &amqp.MessageProperties{GroupID: &group}, ApplicationProperties: map[string]any{"JMSXGroupID": group}},
	} {
		t.Run(name, func(t *testing.T) {
			m.Value = "text"
			encoded, err := m.MarshalBinary()
			require.NoError(t, err)
			var raw RawMessage
			require.NoError(t, raw.Parse(encoded))
			v := Consumer{}.ViewRaw(&raw, time.Now())
			s := &consumption{consumeCall: &consumeCall{options: &ConsumeOptions{}}}
			require.Zero(t, testing.AllocsPerRun(100, func() { s.warnOfGroupProperty(v) }))
		})
	}
}
