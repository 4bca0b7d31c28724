package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
)

var (
	seeds   = flag.Int("seeds", 0, "how many seeds to run; 0 leaves that to the size of the test")
	first   = flag.Int("first", 1, "the first seed")
	verbose = flag.Bool("events", false, "print every event and frame")
)

func TestSimulation(t *testing.T) {
	count := cmp.Or(*seeds, testsize.Pick(testsize.Short(40, fullSeeds), 10*fullSeeds))
	var started atomic.Int64
	var workers sync.WaitGroup
	var exceptions tally
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for n := int(started.Add(1)); n <= count; n = int(started.Add(1)) {
				seed := *first + n - 1
				t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { simulate(t, seed, &exceptions) })
			}
		})
	}
	workers.Wait()
	for _, e := range slices.Sorted(maps.Keys(exceptions.seeds)) {
		t.Logf("%d seeds have needed the exception %q", exceptions.seeds[e], e)
	}
}

// A tally counts the seeds that have needed each exception.
type tally struct {
	mu    sync.Mutex
	seeds map[exception]int
}

func (t *tally) add(allowed map[exception]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seeds == nil {
		t.seeds = map[exception]int{}
	}
	for e := range allowed {
		t.seeds[e]++
	}
}

func simulate(t *testing.T, seed int, exceptions *tally) {
	defer func() {
		if p := recover(); p != nil { // synctest's, for goroutines that are blocked for ever
			t.Errorf("seed %d, rule %s: %v", seed, workEnds, p)
			if *verbose {
				stacks := make([]byte, 1<<20)
				t.Logf("%s", stacks[:runtime.Stack(stacks, true)])
			}
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		w := run(choose(seed), *verbose)
		w.locked(func() {
			exceptions.add(w.allowed)
			if report := w.report(); report != "" {
				t.Errorf("seed %d %s\nTo see all of it: make simulate SEED=%d TRACE=1", seed, report, seed)
			}
		})
	})
}
