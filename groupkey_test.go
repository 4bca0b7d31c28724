package amqpjms

import (
	"encoding/json"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSpellingsOfSharedGroups(t *testing.T) {
	for want, values := range map[bool][]any{
		true:  {json.Number("1"), json.Number("1.0"), "True", "TRUE", amqp.Symbol("True")},
		false: {json.Number("0"), json.Number("2"), json.Number(""), "False"},
	} {
		for _, v := range values {
			a, _, err := GroupArgumentsFrom(map[string]any{"qpid.group_header_key": "g", "qpid.shared_msg_group": v})
			require.NoError(t, err)
			assert.Equal(t, want, a.Shared, "%#v", v)
		}
	}
}
