package amqpjms

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func mapOfSize(n int) map[string]any {
	m := map[string]any{}
	for i := range n {
		m["key-"+strconv.Itoa(i)] = true
	}
	return m
}

func BenchmarkEncodeMap(b *testing.B) {
	m, buffer := mapOfSize(20), make([]byte, 0, 1024)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := appendAny(buffer, "body", m, 0); err != nil {
			b.Fatal(err)
		}
	}
}

// These keys outgrow the buffer that they share.
func TestMapWithLongKeys(t *testing.T) {
	m := mapOfSize(3)
	for i := range 5 {
		m[string(make([]byte, 100<<i))] = int64(i)
	}
	encoded, err := appendAny(nil, "body", m, 0)
	require.NoError(t, err)
	decoded, err := RawValue(encoded).decode()
	require.NoError(t, err)
	assert.Equal(t, m, decoded)
}
