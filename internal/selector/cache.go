package selector

import (
	"math/bits"
	"math/rand/v2"
	"sync/atomic"
)

// A Cache holds the application properties and the JMSType that selectors needed of one encoded
// message, for other selectors. It has room for six; others are read each time. The zero Cache is
// empty. It is safe for concurrent use.
type Cache struct {
	mark    atomic.Uintptr // 0, usedOnce, or the mark of its message
	state   atomic.Uint32  // number of entries, and busy
	entries [6]entry       // do not change after they are counted
}

const (
	usedOnce = 1
	busy     = 1 << 31 // an evaluation adds entries
)

// For returns c for an evaluation of a message, or nil if c belongs to another one. The first call
// also returns nil, because it is often the only one.
//
// mark is a word of the message that is 0 after each parse. The second call makes it random: neither
// a count of parses nor an address tells messages apart, as a caller can reset one and reuse the other.
func (c *Cache) For(mark *uintptr) *Cache {
	switch c.mark.Load() {
	case 0:
		c.mark.CompareAndSwap(0, usedOnce)
		return nil
	case usedOnce:
		atomic.CompareAndSwapUintptr(mark, 0, uintptr(rand.Uint()|2))
		c.mark.CompareAndSwap(usedOnce, atomic.LoadUintptr(mark))
	}
	if c.mark.Load() != atomic.LoadUintptr(mark) {
		return nil
	}
	return c
}

type entry struct {
	*Name
	Value
}

// len returns the number of entries. c can be nil.
func (c *Cache) len() uint32 {
	if c == nil {
		return 0
	}
	return c.state.Load() &^ busy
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
	const full = uint32(len(c.entries))
	old := c.state.Load()
	if old >= full || !c.state.CompareAndSwap(old, old|busy) {
		return
	}
	n := old
	for i := range names {
		name, v := &names[i], &values[i]
		if n < full && v.kind > Broken && (name.Field == Property || name.Field == JMSType) && c.find(name.key, old) == nil {
			e := &c.entries[n]
			e.Name, e.Value = name, *v
			n++
		}
	}
	c.state.Store(n)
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
