package slab

// A List is a doubly linked list of values, by number. The link function returns the Link of a
// value; a value can be in several lists with a Link each. The zero List is empty. All methods take
// constant time.
type List struct{ First, Last uint32 } // 0 if empty

// A Link has the neighbors of a value in a [List]. Right is 0 for the last value. Left is undefined
// for the first, so that removing it need not change the second.
type Link struct{ Left, Right uint32 }

// PushBack adds value i at the end.
func (l *List) PushBack(i uint32, link func(uint32) *Link) {
	if l.Last == 0 {
		l.First = i
	} else {
		link(l.Last).Right = i
	}
	*link(i) = Link{Left: l.Last}
	l.Last = i
}

// PushFront adds value i at the start.
func (l *List) PushFront(i uint32, link func(uint32) *Link) {
	if l.First == 0 {
		l.Last = i
	} else {
		link(l.First).Left = i
	}
	*link(i) = Link{Right: l.First}
	l.First = i
}

// Remove removes value i, which must be in the list. It does not change its Link.
func (l *List) Remove(i uint32, link func(uint32) *Link) {
	at := *link(i)
	switch {
	case l.First == l.Last:
		l.First, l.Last = 0, 0
	case i == l.First:
		l.First = at.Right
	case i == l.Last:
		l.Last = at.Left
		link(at.Left).Right = 0
	default:
		link(at.Left).Right = at.Right
		link(at.Right).Left = at.Left
	}
}
