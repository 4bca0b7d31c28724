package amqpjms

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The rows follow rabbit_amqp_session.erl and rabbit_stream_queue.erl of each version.
func TestRabbitSourceKind(t *testing.T) {
	filters := []string{"AMQP_FILTEX_PROP_V1_0"}
	for _, row := range []struct {
		version, mode string
		capabilities  []string
		want          sourceKind
	}{
		{"", "", nil, sourceEither},
		{"3.13.7", "", nil, sourceEither},
		{"4.0.9", "", nil, sourceEither},
		{"4.1.0", "", nil, sourceQueue},
		{"4.1.0", "", filters, sourceStream},
		{"4.3.0", "move", nil, sourceQueue},
		{"4.3.0", "copy", nil, sourceStream},
	} {
		assert.Equal(t, row.want, rabbitSourceKind(announcedVersion(map[string]any{"version": row.version}), row.mode, row.capabilities), "%+v", row)
	}
}
