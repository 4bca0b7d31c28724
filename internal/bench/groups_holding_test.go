package bench

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The sizes of the holding workload. GroupsHolding.java has the same.
const (
	holdingGroups    = 1000
	holdingMessages  = 100_000
	holdingConsumers = 8
	holdingSlots     = holdingConsumers * 100 // each consumer holds 100 messages
)

// noMessage stands for a turn in which Next returned nothing.
const noMessage = -1

// A holding is a workload whose consumers hold their messages, so that groups block. A lap adds all
// messages, and the consumers then take turns until the queue is empty. In its turn, a consumer
// settles the message that it got 100 of its turns ago, and calls Next once.
type holding struct {
	queue     *amqpjms.Groups[uint64]
	consumers [holdingConsumers]*amqpjms.GroupConsumer[uint64]
	groups    []int32 // the group of each message
	names     []string
	keys      []amqpjms.GroupKey
	turns     []int32 // the message that each turn of the last lap got
}

func newHolding(queue newQueue) *holding {
	h := &holding{queue: queue(amqpjms.GroupOptions[uint64]{}), keys: make([]amqpjms.GroupKey, holdingMessages)}
	for i := range h.consumers {
		h.consumers[i] = h.queue.Open(nil)
	}
	for i := range holdingGroups {
		h.names = append(h.names, groupName(i))
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for range holdingMessages {
		h.groups = append(h.groups, rnd.Int32N(holdingGroups))
	}
	return h
}

// lap runs and checks one lap, and returns the time that the queue took.
func (h *holding) lap(tb testing.TB) time.Duration {
	// Each key has a fresh string, as if just read from a message.
	var texts strings.Builder
	texts.Grow(holdingMessages * len(h.names[0]))
	for i, group := range h.groups {
		start := texts.Len()
		texts.WriteString(h.names[group])
		h.keys[i] = groupKey(texts.String()[start:])
	}
	took := timed(h.run)
	h.check(tb)
	return took
}

func (h *holding) run() {
	for i, k := range h.keys {
		h.queue.Add(uint64(i), k)
	}
	h.turns = h.turns[:0]
	var held [holdingSlots]amqpjms.Ref
	// The lap ends when all messages are settled and each consumer has then found nothing.
	for turn, idle := 0, 0; idle < holdingSlots+holdingConsumers; turn++ {
		slot := turn % holdingSlots
		if turn >= holdingSlots && h.turns[turn-holdingSlots] != noMessage {
			h.queue.Settle(held[slot])
		}
		m, r, ok := h.consumers[turn%holdingConsumers].Next()
		if ok {
			held[slot], idle = r, 0
			h.turns = append(h.turns, int32(m))
		} else {
			idle++
			h.turns = append(h.turns, noMessage)
		}
	}
}

// check requires that the last lap delivered every message once, and each group in order and to one
// consumer at a time. It also requires that the consumers were busy and that groups blocked
// more than a quarter of the messages.
func (h *holding) check(tb testing.TB) {
	last := map[int32]int{} // the turn of each group's latest delivery
	delivered, overtaken, highest := 0, 0, int32(0)
	for turn, m := range h.turns {
		if m == noMessage {
			continue
		}
		group := h.groups[m]
		if before, ok := last[group]; ok {
			if h.turns[before] >= m {
				tb.Fatalf("group %d: got message %d after message %d", group, m, h.turns[before])
			}
			if turn-before < holdingSlots && (turn-before)%holdingConsumers != 0 {
				tb.Fatalf("group %d: got message %d while another consumer held message %d", group, m, h.turns[before])
			}
		}
		last[group] = turn
		delivered++
		if m < highest { // a consumer passed m, because another consumer owned its group
			overtaken++
		}
		highest = max(highest, m)
	}
	require.Equal(tb, holdingMessages, delivered, "delivered messages")
	require.Greater(tb, overtaken, holdingMessages/4, "messages that were blocked")
	require.Less(tb, len(h.turns), holdingMessages*5/4, "turns, with those that got no message")
}

func benchmarkHolding(b *testing.B, queue newQueue) {
	h := newHolding(queue)
	besideMapCycle(b, holdingMessages, func(b *testing.B) time.Duration { return h.lap(b) })
}

// addHoldingInputs adds, for each strategy, the group of each message and the message that each turn
// must get, as big-endian ints.
func addHoldingInputs(t *testing.T, add func(name string, b []byte)) {
	for _, s := range strategies {
		h := newHolding(s.make)
		h.lap(t)
		first := slices.Clone(h.turns)
		h.lap(t)
		require.True(t, slices.Equal(first, h.turns), "%s: the second lap differs from the first", s.name)
		add("holding/"+s.name+"/groups", must(binary.Append(nil, binary.BigEndian, h.groups)))
		add("holding/"+s.name+"/turns", must(binary.Append(nil, binary.BigEndian, h.turns)))
	}
}
