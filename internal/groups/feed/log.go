// Package feed lets many readers follow new entries at their own pace. A [Log] is shared by all
// readers; each keeps the entries that it may want in a [Heap].
package feed

import "math/bits"

// PageSize is the number of entries in a page.
const PageSize = 64 // a power of two

// A Log keeps the last numbers appended to it. Entries are counted from 0, including dropped ones.
// A reader remembers the entry up to which it has read, and starts over if that is before Start.
// Each page of entries, which starts at a multiple of [PageSize], has a summary of type S for the
// caller.
//
// Append takes constant time on average. An entry takes 4 bytes, a page those of S.
type Log[S any] struct {
	ring       []uint32 // entry n is at n modulo len(ring), a power of two of at least PageSize
	pages      []S      // likewise
	start, end uint64
}

// Start returns the first entry kept.
func (l *Log[S]) Start() uint64 { return l.start }

// End returns the next entry that Append adds.
func (l *Log[S]) End() uint64 { return l.end }

// Cap returns the number of entries that fit into the log's memory.
func (l *Log[S]) Cap() int { return len(l.ring) }

// At returns the number of an entry between Start and End.
func (l *Log[S]) At(entry uint64) uint32 { return l.ring[entry&uint64(len(l.ring)-1)] }

// Page returns the summary of an entry's page. It is undefined until the caller sets it, and after
// the page's first entry is dropped.
func (l *Log[S]) Page(entry uint64) *S {
	return &l.pages[entry/PageSize&uint64(len(l.pages)-1)]
}

// Append adds a number and returns its entry. The log grows gradually to keep as many entries as
// keep says, or slightly more. A reader that is further behind can start over at the same cost.
func (l *Log[S]) Append(number, keep uint32) (entry uint64) {
	size := uint64(len(l.ring))
	if size == 0 || l.end&(size-1) == 0 {
		switch fit := fit(keep); {
		case fit > size:
			l.grow(max(2*size, PageSize))
		case fit < size/4:
			l.ring, l.pages, l.start = make([]uint32, fit), make([]S, fit/PageSize), l.end
		}
		size = uint64(len(l.ring))
	}
	entry = l.end
	l.ring[entry&(size-1)] = number
	l.end++
	if l.end-l.start > size {
		l.start++
	}
	return entry
}

// grow enlarges the ring.
func (l *Log[S]) grow(size uint64) {
	old := *l
	l.ring, l.pages = make([]uint32, size), make([]S, size/PageSize)
	for entry := l.start; entry < l.end; entry++ {
		l.ring[entry&(size-1)] = old.At(entry)
	}
	for entry := (l.start + PageSize - 1) / PageSize * PageSize; entry < l.end; entry += PageSize {
		*l.Page(entry) = *old.Page(entry)
	}
}

// fit returns the size of a ring for keep entries.
func fit(keep uint32) uint64 { return PageSize << bits.Len32(keep/PageSize) }

// Trim drops all entries if the log is much larger than keep entries need.
func (l *Log[S]) Trim(keep uint32) {
	if uint64(len(l.ring)) > 4*fit(keep) {
		l.Clear()
	}
}

// Clear drops all entries and their memory.
func (l *Log[S]) Clear() { l.ring, l.pages, l.start = nil, nil, l.end }
