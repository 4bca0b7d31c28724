package selector

import (
	"math/bits"
	"sync/atomic"
)

// A Cache holds the application properties and the JMSType that selectors needed of one encoded
// message, for other selectors. It has room for six; others are read each time. The first evaluation
// adds nothing, because it is often the only one. The zero Cache is empty. It is safe for concurrent
// use.
type Cache struct {
	state   atomic.Uint32 // number of entries, and flags
	entries [6]entry      // do not change after they are counted
}

const (
	used = 1 << 30 // by the first evaluation
	busy = 1 << 31 // an evaluation adds entries
)

type entry struct {
	*Name
	Value
}

// len returns the number of entries. c can be nil.
func (c *Cache) len() uint32 {
	if c == nil {
		return 0
	}
	return c.state.Load() &^ (used | busy)
}

// find returns the entry with a key among the first n, or nil.
func (c *Cache) find(key uint64, n uint32) *entry {
	for i := range c.entries[:n] {
		if c.entries[i].key == key {
			return &c.entries[i]
		}
	}
	return nil
}

// add adds the values that an evaluation has found. If another one is adding some, it does nothing.
func (c *Cache) add(names []Name, values []Value) {
	const full = used + uint32(len(c.entries))
	state := c.state.Load()
	if state == 0 {
		c.state.CompareAndSwap(0, used)
		return
	}
	if state >= full || !c.state.CompareAndSwap(state, state|busy) {
		return
	}
	old := state - used
	n := old
	for i := range names {
		name, v := &names[i], &values[i]
		if used+n < full && v.kind > Broken && (name.Field == Property || name.Field == JMSType) && c.find(name.key, old) == nil {
			e := &c.entries[n]
			e.Name, e.Value = name, *v
			n++
		}
	}
	c.state.Store(used + n)
}

// longName is set in the key of a name of more than seven bytes. Only such names can share a key.
const longName = 1 << 63

// keyOf returns the key by which a Cache finds a name.
func keyOf(name string) uint64 {
	key := uint64(1)
	for i := range len(name) {
		key = bits.RotateLeft64(key, 8) ^ uint64(name[i])
	}
	if len(name) > 7 {
		key |= longName
	}
	return key
}
