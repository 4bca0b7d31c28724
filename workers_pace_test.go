package amqpjms

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// An int would overflow here on a 32-bit system, and the handlers would wait for good.
func TestPaceCountsBeyond32Bits(t *testing.T) {
	q := &commitQueue{run: &workRun{workSetup: workSetup{Workers: &Workers{Grace: defaultGrace}, listener: func(View, error) {}}}}
	for _, calls := range []int64{math.MaxInt32, math.MaxInt32 + 1} {
		q.calls = calls
		require.False(t, q.listenerLags(), calls)
	}
}
