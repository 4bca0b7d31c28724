package transport

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// allocated returns how many bytes the program allocates while f runs.
func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// liveHeap returns how many bytes the program uses.
func liveHeap() int {
	runtime.GC() // two collections empty the pools
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// requireProportion fails if allocated exceeds perByte*input plus a fixed allowance. The allowance covers the scripted
// peer and the largest buffers these tests need.
func requireProportion(t *testing.T, allocated, input, perByte int) {
	t.Helper()
	const fixed = 128 << 10
	require.LessOrEqual(t, allocated, fixed+perByte*input, "bytes allocated for an input of %d bytes", input)
}

// perDecodedByte is the allocation allowed per byte that go-amqp decodes. A three-byte value can become a map.
const perDecodedByte = 256

// Wherever go-amqp decodes a peer's value, memory use is proportional to the value's size. The value is repeated in a
// list, so that a small excess adds up.
func FuzzPeerValue(f *testing.F) {
	const maxFrame = 16 << 10
	failure := func(info string) string { return longList(0x1d, "a303783a79", linkName, info) }
	places := []func(info string) string{
		func(info string) string {
			return longList(performDisposition, yes, u(0), null, yes, longList(stateRejected, failure(info)))
		},
		func(info string) string {
			return longList(performDisposition, yes, u(0), null, yes, longList(0x27, yes, no, info))
		},
		func(info string) string { return longList(performDetach, u(0), yes, failure(info)) },
		func(info string) string { return longList(performClose, failure(info)) },
		func(info string) string {
			return longList(performFlow, u(0), u(9), u(0), u(9), u(9), u(0), u(9), null, no, no, info)
		},
	}
	for place := range places {
		for _, value := range []string{
			linkName, "c1 03 02 43 45", "c0 03 02 41 44", "e0 04 02 52 01 02", "e0 02 01 44", "f0 00000005 00000001 41",
			"e0 04 01 c1 01 00", someChar, "e0 02 ff 40", someError, strings.Repeat("005301", 90) + null,
			"c1 03 78 41 41",                         // a false count
			"f0 00000080 0000007c 44",                // a false size, with elements of zero width
			"c1 06 02 005301 45 40",                  // a key that Go cannot hash
			"005327 c0 09 03 41 42 c1 04 02 a000 40", // an unhashable key in an outcome's annotations
		} {
			f.Add(uint8(place), uint8(0), unhex(value))
			f.Add(uint8(place), uint8(89), unhex(value))
		}
	}
	f.Fuzz(func(t *testing.T, place, repeats uint8, value []byte) {
		value = value[:min(len(value), maxFrame/2)]
		n := min(1+int(repeats), maxFrame/2/max(len(value), 1))
		items := fmt.Sprintf("a3016b d0%08x%08x%s", 4+n*len(value), n, strings.Repeat(fmt.Sprintf("%x", value), n))
		frame := framed(places[int(place)%len(places)](fmt.Sprintf("d1%08x%08x%s", 4+len(unhex(items)), 2, items)))
		stage{ownFrame: maxFrame}.run(t, func(d *duet) {
			d.sender().Send(nil, nil)
			d.wrapped.markOver() // keeps Close from waiting under go-amqp's lock, which would stop synctest's clock
			synctest.Wait()
			cost := allocated(func() {
				_, _ = d.peer.Write(frame) // the connection may end
				synctest.Wait()
			})
			requireProportion(t, cost, len(frame), perDecodedByte)
		})
	})
}
