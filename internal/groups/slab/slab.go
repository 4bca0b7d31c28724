// Package slab keeps values in slabs of 64, identified by a number from 1; 0 means none. Values
// never move, a number takes 4 bytes instead of a pointer's 8, and the memory of a burst is freed
// slab by slab. A [List] links values by number.
package slab

import "iter"

// Size is the number of values in a slab. Value i is in slab i/Size. Callers can store additional
// data for a [Pool] in parts of the same size.
const Size = 64 // a power of two, at most 256

// spare is the number of empty slabs that a pool keeps, plus one for every four in use. Otherwise a
// steady stream of values could free and allocate slabs repeatedly.
const spare = 8

// A Pool allocates values. The zero Pool is empty. Take and Give take constant time.
type Pool[T any] struct {
	slabs []*slab[T] // nil if freed
	gaps  []uint32   // indexes of nil slabs
	open  List       // slabs with free values, by index plus 1, empty ones last
	empty int        // number of empty slabs
	len   int        // number of values in use
}

type slab[T any] struct {
	values  [Size]T
	vacant  [Size]uint8 // stack of free values
	vacancy int         // height of the stack
	link    Link        // in Pool.open
}

// room returns the capacity of a slab. Number 0 is unused.
func room(slab int) int {
	if slab == 0 {
		return Size - 1
	}
	return Size
}

// Len returns the number of values in use.
func (p *Pool[T]) Len() int { return p.len }

// Slabs returns the number of slabs in memory.
func (p *Pool[T]) Slabs() int { return len(p.slabs) - len(p.gaps) }

// At returns value i, which must be in use.
func (p *Pool[T]) At(i uint32) *T { return &p.slabs[i/Size].values[i%Size] }

// Has reports whether value i's slab is in memory, so that At works. Unused values are zero.
func (p *Pool[T]) Has(i uint32) bool {
	n := int(i / Size)
	return n < len(p.slabs) && p.slabs[n] != nil
}

// Take allocates a zero value, and returns its number and address.
func (p *Pool[T]) Take() (uint32, *T) {
	if p.open.First == 0 {
		p.grow()
	}
	n := int(p.open.First - 1)
	s := p.slabs[n]
	if s.vacancy == room(n) {
		p.empty--
	}
	s.vacancy--
	if s.vacancy == 0 {
		p.open.Remove(p.open.First, p.link)
	}
	p.len++
	at := uint32(s.vacant[s.vacancy])
	return uint32(n)*Size + at, &s.values[at]
}

func (p *Pool[T]) grow() {
	n := len(p.slabs)
	if last := len(p.gaps) - 1; last >= 0 {
		n, p.gaps = int(p.gaps[last]), p.gaps[:last]
	} else {
		p.slabs = append(p.slabs, nil)
	}
	s := &slab[T]{vacancy: room(n)}
	for i := range s.vacancy {
		s.vacant[i] = uint8(Size - 1 - i)
	}
	p.slabs[n] = s
	p.empty++
	p.open.PushBack(uint32(n+1), p.link)
}

// Give frees value i and zeroes it. If too many slabs are then empty, it frees some and calls
// freed, if not nil, with the index of each.
func (p *Pool[T]) Give(i uint32, freed func(slab int)) {
	n := int(i / Size)
	s := p.slabs[n]
	var zero T
	s.values[i%Size] = zero
	s.vacant[s.vacancy] = uint8(i % Size)
	s.vacancy++
	p.len--
	number := uint32(n + 1)
	if s.vacancy == 1 {
		p.open.PushFront(number, p.link)
	}
	if s.vacancy == room(n) {
		p.open.Remove(number, p.link)
		p.open.PushBack(number, p.link)
		p.empty++
		p.shrink(freed)
	}
}

// shrink frees slabs while too many are empty.
func (p *Pool[T]) shrink(freed func(slab int)) {
	for inUse := p.Slabs() - p.empty; p.empty > spare+inUse/4; {
		n := int(p.open.Last - 1)
		p.open.Remove(p.open.Last, p.link)
		p.empty--
		p.slabs[n] = nil
		p.gaps = append(p.gaps, uint32(n))
		if freed != nil {
			freed(n)
		}
	}
}

func (p *Pool[T]) link(number uint32) *Link { return &p.slabs[number-1].link }

// All iterates over the values in use, by number.
func (p *Pool[T]) All() iter.Seq2[uint32, *T] {
	return func(yield func(uint32, *T) bool) {
		for n, s := range p.slabs {
			if s == nil {
				continue
			}
			vacant := [Size]bool{0: n == 0}
			for _, at := range s.vacant[:s.vacancy] {
				vacant[at] = true
			}
			for at := range s.values {
				if !vacant[at] && !yield(uint32(n*Size+at), &s.values[at]) {
					return
				}
			}
		}
	}
}
