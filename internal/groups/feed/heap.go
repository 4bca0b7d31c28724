package feed

// A Heap is a priority queue whose members can become unknown, when they can no longer be compared,
// such as a message that has left its queue. Members never become known again. The top, at index 0,
// is the first of the known members, or an unknown one: then remove it and look again.
//
// known reports whether a member is known, and before whether a known member precedes another. If
// few members are unknown, the number of calls is logarithmic in the length.
type Heap[E any] []E

// Invariant: of two known members, one above the other, the upper one comes first, even with
// unknown ones between them.

// Push adds a member.
func (h *Heap[E]) Push(e E, known func(E) bool, before func(a, b E) bool) {
	*h = append(*h, e)
	s := *h
	isKnown := known(e) // otherwise it goes to the top
	for at := len(s) - 1; at > 0; {
		up := (at - 1) / 2
		for up > 0 && !known(s[up]) {
			up = (up - 1) / 2
		}
		if isKnown && (!known(s[up]) || !before(e, s[up])) {
			return
		}
		for at > up {
			s[at] = s[(at-1)/2]
			at = (at - 1) / 2
		}
		s[at] = e
	}
}

// Pop removes and returns the top. The heap must not be empty.
func (h *Heap[E]) Pop(known func(E) bool, before func(a, b E) bool) E {
	s := *h
	above := func(a, b E) bool { return !known(a) || known(b) && before(a, b) }
	first, last := s[0], len(s)-1
	s[0] = s[last]
	s = s[:last]
	*h = s
	for at, below := 0, 1; below < last; below = 2*at + 1 {
		if below+1 < last && above(s[below+1], s[below]) {
			below++
		}
		if !above(s[below], s[at]) {
			break
		}
		s[at], s[below] = s[below], s[at]
		at = below
	}
	return first
}
