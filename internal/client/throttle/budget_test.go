package throttle

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A claimant is a call of Claim that may still wait.
type claimant struct {
	*Claim
	err error
}

// claiming starts a claim, and returns a function for its state so far.
func claiming(ctx context.Context, b *Budget, use Use, sessions int) func() claimant {
	result := make(chan claimant, 1)
	go func() {
		c, err := b.Claim(ctx, use, sessions)
		result <- claimant{c, err}
	}()
	synctest.Wait()
	var state claimant
	return func() claimant {
		synctest.Wait()
		if len(result) > 0 {
			state = <-result
		}
		return state
	}
}

func TestBudgetReusesLowLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(9, 4)
		next := func() *Claim { return claiming(t.Context(), b, Transaction, 1)().Claim }
		one, two, three := next(), next(), next()
		require.Equal(t, []int{1, 2, 3}, []int{one.Lane, two.Lane, three.Lane})
		one.Free()
		three.Free()
		require.Equal(t, []int{1, 3, 4}, []int{next().Lane, next().Lane, next().Lane})
		require.Nil(t, next())
	})
}

func TestBudgetAdmitsTransactionsInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(4, 4)
		first, wide, small := claiming(t.Context(), b, Transaction, 1), claiming(t.Context(), b, Transaction, 4), claiming(t.Context(), b, Transaction, 1)
		require.Zero(t, wide())
		require.Zero(t, small(), "it fits, but must not overtake")
		first().Free()
		require.Zero(t, small())
		wide().Free()
		require.Equal(t, 1, small().Lane)
	})
}

func TestBudgetRunsASoleTransactionByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(9, 9)
		first, sole, last := claiming(t.Context(), b, Transaction, 1), claiming(t.Context(), b, SoleTransaction, 1), claiming(t.Context(), b, Transaction, 1)
		require.Zero(t, sole())
		first().Free()
		require.Zero(t, last())
		sole().Free()
		require.Equal(t, 1, last().Lane)
	})
}

func TestBudgetCancelledClaimMakesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(4, 4)
		ctx, cancel := context.WithCancel(t.Context())
		_, wide, small := claiming(ctx, b, Transaction, 1), claiming(ctx, b, Transaction, 4), claiming(t.Context(), b, Transaction, 1)
		cancel()
		require.ErrorIs(t, wide().err, context.Canceled)
		require.Equal(t, 2, small().Lane)
		for range 100 { // each is admitted and cancelled at once
			if c, err := b.Claim(ctx, Transaction, 1); err == nil {
				c.Free()
			}
		}
		require.Equal(t, 3, claiming(t.Context(), b, Transaction, 2)().Lane)
	})
}

func TestBudgetTransactionWaitsForRequestsButNotForConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(4, 4)
		request := claiming(t.Context(), b, Request, 1)
		wide := claiming(t.Context(), b, Transaction, 4)
		later := claiming(t.Context(), b, Request, 1)
		require.Zero(t, wide())
		require.Zero(t, later(), "it would keep the transaction waiting")
		request().Free()
		require.Zero(t, later())
		wide().Free()

		wide = claiming(t.Context(), b, Transaction, 4)
		require.NotNil(t, later().Claim)
		require.Zero(t, wide())
		claiming(t.Context(), b, Consumer, 1)
		require.ErrorIs(t, wide().err, ErrTooWide)
	})
}

func TestBudgetLeavesSessionsForSending(t *testing.T) {
	for _, tt := range []struct {
		use                     Use
		size, transaction, want int
	}{
		{Consumer, 1, 0, 1},
		{Consumer, 16, 0, 15},
		{Consumer, 16, 3, 15},
		{Request, 16, 0, 15},
		{Request, 16, 3, 7},
		{Request, 16, 16, 7},
		{Request, 2, 2, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBudget(tt.size, tt.size)
			if tt.transaction > 0 {
				claiming(t.Context(), b, Transaction, tt.transaction)().Free()
			}
			for range 20 {
				claiming(t.Context(), b, tt.use, 1)
			}
			require.Equal(t, tt.want, tt.size-b.Senders(), "%+v", tt)
		})
	}
}
