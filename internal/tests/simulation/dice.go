package simulation

import (
	"math"
	"math/rand/v2"
	"time"
)

// dice make the random choices of a seed.
type dice struct{ *rand.Rand }

func newDice(seed int) dice { return dice{rand.New(rand.NewPCG(uint64(seed), 1))} }

// newSideDice returns a seed's second series of choices. Drawing from it changes nothing that newDice decides.
func newSideDice(seed int) dice { return dice{rand.New(rand.NewPCG(uint64(seed), 2))} }

// oneIn reports true in one of n calls.
func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// between returns a number from low to high. Each order of magnitude is equally likely.
func (d dice) between(low, high int) int { return int(d.spread(float64(low), float64(high)+1)) }

// during is like between for a time.
func (d dice) during(low, high time.Duration) time.Duration {
	return time.Duration(d.spread(float64(low), float64(high))).Round(time.Microsecond)
}

func (d dice) spread(low, high float64) float64 { return low * math.Pow(high/low, d.Float64()) }

// within returns a time below limit, evenly spread.
func (d dice) within(limit time.Duration) time.Duration {
	return time.Duration(d.Float64() * float64(limit)).Round(time.Microsecond)
}

func pick[T comparable](d dice, from ...T) T { return from[d.IntN(len(from))] }
