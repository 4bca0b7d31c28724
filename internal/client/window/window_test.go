package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// internal/tests/clienttest tests the window through the Client. These cases would be expensive to test there.
func TestSize(t *testing.T) {
	const ms, mib = time.Millisecond, 1 << 20
	quorum := Link{Reorders: true, CountsReleases: true}
	for _, row := range []struct {
		name    string
		link    Link
		arrival Arrival
		took    time.Duration
		load    Load
		want    int
	}{
		{"the reserve covers a round trip", Link{RoundTrip: 50 * ms}, Arrival{Delivery: 1}, 10 * ms, Load{}, 1 + 15},
		{"a slow handler far away has one spare", Link{RoundTrip: 100 * ms}, Arrival{Delivery: 1}, 500 * ms, Load{}, 2},
		{"finished messages take room", Link{}, Arrival{Delivery: 1}, time.Second, Load{Held: 9, Active: 9, Finished: 9}, 2},
		{"unless they are overdue", Link{}, Arrival{Delivery: 1}, time.Second, Load{Held: 9, Active: 9, Finished: 9, Overdue: true}, 9 + 1},
		{"64 MiB", Link{}, Arrival{Delivery: 1, Bytes: 4 * mib}, 0, Load{}, 16},
		{"held bytes count", Link{}, Arrival{Delivery: 1, Bytes: mib}, 0, Load{Held: 1, Bytes: 60 * mib}, 1 + 4},
		{"a handler gets a message of any size", Link{}, Arrival{Delivery: 1, Bytes: 200 * mib}, 0, Load{}, 1},
		{"returned groups are all taken", quorum, Arrival{Delivery: 15, Grouped: true}, time.Second, Load{}, 256},
		{"unless they have few deliveries left", quorum, Arrival{Delivery: 16, Grouped: true}, 0, Load{}, 1},
		{"or the broker keeps their places", Link{}, Arrival{Delivery: 2, Grouped: true}, time.Second, Load{}, 1},
		{"returned messages without a group", quorum, Arrival{Delivery: 2}, time.Second, Load{}, 1},
	} {
		w := New(1, 1, 256)
		w.Attached(row.link)
		w.EndSlowStart()
		for range 1000 {
			w.Arrived(row.arrival)
			w.Succeeded(row.took)
		}
		assert.Equal(t, row.want, w.Size(row.load), row.name)
	}
}

func TestTakeoverOfGroups(t *testing.T) {
	w := New(1, 1, 256)
	w.Attached(Link{Reorders: true, HidesReleases: true})
	arrive := func(n int) {
		for i := range n {
			w.Arrived(Arrival{Delivery: 1, Grouped: true, NewGroup: i == 0})
		}
	}
	arrive(256)
	w.CatchUp()
	assert.False(t, w.Behind(), "a full window has come since the last new group")
	assert.Equal(t, 1, w.Size(Load{}))

	arrive(255)
	assert.True(t, w.Behind())
	assert.Equal(t, 1, w.Size(Load{}), "the window stays small while the consumer runs")
	w.CatchUp()
	assert.Equal(t, 256, w.Size(Load{}))

	arrive(1)
	w.Lost(1)
	assert.True(t, w.Shuffled())
}

func TestTopsUp(t *testing.T) {
	for _, row := range []struct {
		name               string
		miscounts, grouped bool
		unused, held       int
		want               bool
	}{
		{"the broker counts right", false, true, 5, 9, true},
		{"no group", true, false, 5, 9, true},
		{"the first top-up", true, true, 0, 1, true},
		{"not while messages wait", true, true, 0, 9, false},
		{"no second one", true, true, 5, 1, false},
	} {
		w := New(1, 1, 256)
		w.Attached(Link{Miscounts: row.miscounts})
		w.Arrived(Arrival{Delivery: 1, Grouped: row.grouped})
		w.Arrived(Arrival{Delivery: 1})
		w.Issued(row.unused)
		assert.Equal(t, row.want, w.TopsUp(Load{Held: row.held, Active: 1}), row.name)
	}
}
