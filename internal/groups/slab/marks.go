package slab

import (
	"math"
	"math/bits"
	"slices"
)

// A Mark is a number from 0 to 3 that a [Column] keeps for a value of a [Pool].
type Mark uint8

// Marks is a table with a row for each value of a [Pool], and a [Column] for each user.
//
// Up to 32 columns share a sheet. That takes 8 bytes a row in the slabs where it has a mark. The
// zero Marks has no columns.
type Marks struct {
	sheets []*sheet
}

// A set of columns is a uint64 that has both bits of each, at their place in a row.
type sheet struct {
	open  uint64 // columns in use
	pages []page // by slab
}

type page struct {
	rows    *[Size]uint64 // nil if written is empty
	written uint64        // columns that may have marks here
}

// A Column has the marks of one user.
type Column struct {
	sheet *sheet
	bits  uint64 // its two bits
	shift uint8  // of the lower one
}

// Open returns a column whose marks are all 0.
func (m *Marks) Open() Column {
	at := slices.IndexFunc(m.sheets, func(s *sheet) bool { return s.open != math.MaxUint64 })
	if at < 0 {
		at, m.sheets = len(m.sheets), append(m.sheets, new(sheet))
	}
	s := m.sheets[at]
	shift := uint8(bits.TrailingZeros64(^s.open))
	c := Column{s, 3 << shift, shift}
	s.open |= c.bits
	return c
}

// Close frees a column, in time linear in the number of slabs.
func (m *Marks) Close(c Column) {
	c.sheet.open &^= c.bits
	if c.sheet.open == 0 {
		m.sheets = slices.DeleteFunc(m.sheets, func(s *sheet) bool { return s == c.sheet })
		return
	}
	for n := range c.sheet.pages {
		if p := &c.sheet.pages[n]; p.written == c.bits {
			*p = page{}
		} else if p.written&c.bits != 0 {
			p.written &^= c.bits
			for i := range p.rows {
				p.rows[i] &^= c.bits
			}
		}
	}
}

// Clear sets all marks of value i to 0, in time linear in the number of sheets.
func (m *Marks) Clear(i uint32) {
	for _, s := range m.sheets {
		if n := int(i / Size); n < len(s.pages) && s.pages[n].rows != nil {
			s.pages[n].rows[i%Size] = 0
		}
	}
}

// Free drops the rows of a slab.
func (m *Marks) Free(slab int) {
	for _, s := range m.sheets {
		if slab < len(s.pages) {
			s.pages[slab] = page{}
		}
	}
}

// Get returns the mark of value i.
func (c *Column) Get(i uint32) Mark {
	if n, pages := int(i/Size), c.sheet.pages; n < len(pages) && pages[n].rows != nil {
		return Mark(pages[n].rows[i%Size] >> (c.shift % 64) & 3)
	}
	return 0
}

// Set sets the mark of value i.
func (c *Column) Set(i uint32, mark Mark) {
	n, s := int(i/Size), c.sheet
	for len(s.pages) <= n {
		s.pages = append(s.pages, page{})
	}
	p := &s.pages[n]
	if p.rows == nil {
		p.rows = new([Size]uint64)
	}
	p.written |= c.bits
	row := &p.rows[i%Size]
	*row = *row&^c.bits | uint64(mark)<<(c.shift%64)
}
