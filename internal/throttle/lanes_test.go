package throttle

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// claiming starts a claim in a room of 4. Its result is the number, or 0 after an error.
func claiming(ctx context.Context, l *Lanes, weight int) <-chan int {
	result := make(chan int, 1)
	go func() {
		number, _ := l.Claim(ctx, weight, 4)
		result <- number
	}()
	synctest.Wait()
	return result
}

func TestLanesReuseLowNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lanes
		next := func() int { return <-claiming(t.Context(), &l, 1) }
		require.Equal(t, []int{1, 2, 3}, []int{next(), next(), next()})
		l.Free(1)
		l.Free(3)
		require.Equal(t, []int{1, 3, 4}, []int{next(), next(), next()})
		require.Empty(t, claiming(t.Context(), &l, 1))
	})
}

func TestLanesAdmitInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lanes
		first, oversized, small := claiming(t.Context(), &l, 1), claiming(t.Context(), &l, 9), claiming(t.Context(), &l, 1)
		require.Empty(t, oversized)
		require.Empty(t, small, "it fits, but must not overtake")
		l.Free(<-first)
		synctest.Wait()
		require.Empty(t, small)
		l.Free(<-oversized)
		require.Equal(t, 1, <-small)
	})
}

func TestLanesCancelledClaimMakesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lanes
		ctx, cancel := context.WithCancel(t.Context())
		_, large, small := claiming(ctx, &l, 1), claiming(ctx, &l, 4), claiming(t.Context(), &l, 1)
		cancel()
		require.Equal(t, []int{0, 2}, []int{<-large, <-small})
		for range 100 { // each is admitted and cancelled at once
			if number, err := l.Claim(ctx, 1, 4); err == nil {
				l.Free(number)
			}
		}
		require.Equal(t, 3, <-claiming(t.Context(), &l, 2))
	})
}
