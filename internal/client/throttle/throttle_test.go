package throttle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func blocked(ctx context.Context) Result {
	<-ctx.Done()
	return NotTaken
}

func answered() bool { return true }

func returning(r Result) func(context.Context) Result {
	return func(context.Context) Result { return r }
}

func TestBreakerCountsFromFirstFailure(t *testing.T) {
	const trial = time.Second
	for name, tt := range map[string]struct {
		first       Result
		after, want time.Duration
	}{
		"taken":     {Taken, 10 * time.Second, Patience},
		"untried":   {Untried, 10 * time.Second, Patience},
		"not taken": {NotTaken, 10 * time.Second, Patience - 10*time.Second},
		"stuck":     {Refused, Patience, trial},
		"quiet":     {NotTaken, time.Minute, Patience},
		"forgotten": {NotTaken, time.Hour, Patience},
	} {
		synctest.Test(t, func(t *testing.T) {
			var b Breaker[string]
			require.False(t, b.Do(t.Context(), "q", trial, answered, returning(tt.first)), name)
			require.Equal(t, tt.first >= NotTaken, len(b.circuits) > 0, name)
			time.Sleep(tt.after)
			start := time.Now()
			require.True(t, b.Do(t.Context(), "q", trial, answered, blocked), name)
			require.Equal(t, tt.want, time.Since(start), name)
		})
	}
}

func TestBreakerWaitsWhileOthersAreTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Breaker[string]
		start := time.Now()
		time.AfterFunc(20*time.Second, func() { b.Do(t.Context(), "q", 0, answered, returning(Taken)) })
		require.True(t, b.Do(t.Context(), "q", 0, answered, blocked))
		require.Equal(t, 20*time.Second+Patience, time.Since(start))
	})
}

func TestBreakerDoesNotCountAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Breaker[string]
		start := time.Now()
		stalled := func() bool {
			time.Sleep(time.Until(start.Add(time.Minute)))
			return true
		}
		impatient, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		defer cancel()
		require.False(t, b.Do(impatient, "q", 0, stalled, blocked))
		require.True(t, b.Do(t.Context(), "q", 0, stalled, blocked))
		require.Equal(t, time.Minute+lastCall, time.Since(start))
	})
}

func TestCooldownWaitsOnlyForWhatIsEnding(t *testing.T) {
	const limit = 5 * time.Second
	for _, takes := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var c Cooldown
			start := time.Now()
			wanted, cancel := context.WithCancel(t.Context())
			time.AfterFunc(takes, c.Enter(wanted, limit))
			c.Enter(t.Context(), limit)()
			require.Zero(t, time.Since(start))
			cancel()
			c.Enter(t.Context(), limit)()
			require.Equal(t, min(takes, limit), time.Since(start))
		})
	}
}
