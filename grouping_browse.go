package amqpjms

import (
	"iter"
	"slices"

	"github.com/amqpjms/amqpjms/internal/btree"
	"github.com/amqpjms/amqpjms/internal/slab"
)

// MessagesAfter iterates in order over the waiting messages that follow message m, whose Ref is r,
// or over all for the zero Ref. A browser resumes by passing the last pair that it received, even if
// that message has left the queue; Compare must then still work on m. The queue can change at any
// time, even inside the loop. Messages that arrive or return before the current position are not
// seen.
//
// Each message takes logarithmic time. The first call sorts the waiting messages into an index of up
// to 12 bytes each. The index is dropped after about as many changes without a call as there were
// messages.
func (g *Groups[M]) MessagesAfter(r Ref, m M) iter.Seq2[Ref, M] {
	return func(yield func(Ref, M) bool) {
		at := groupMessage[M]{sequence: r.sequence, m: m}
		// At most one step for each message that is here or arrives, even if compare is inconsistent.
		for step := g.sequence - uint64(g.messages.Len()); step < g.sequence; step++ {
			i := g.waitingAfter(&at)
			if i == 0 {
				return
			}
			at = *g.messages.At(i)
			if !yield(Ref{i, at.sequence}, at.m) {
				return
			}
		}
	}
}

// A browseIndex has all waiting messages in the queue's order. Consumers do not need it, so it is
// kept only until its upkeep has cost as much as building it again.
type browseIndex struct {
	tree        btree.Tree
	changesLeft int // until it is dropped; 0 if there is no index
}

// waitingAfter returns the first waiting message after msg, or 0.
func (g *Groups[M]) waitingAfter(msg *groupMessage[M]) (next uint32) {
	if g.browsing.changesLeft == 0 {
		g.buildBrowseIndex()
	}
	g.browsing.changesLeft = g.messages.Len() + slab.Size
	g.after(&g.browsing.tree, false, msg, func(i uint32) bool { next = i; return false })
	return next
}

func (g *Groups[M]) buildBrowseIndex() {
	waiting := make([]uint32, 0, g.waiting)
	for i, msg := range g.messages.All() {
		if msg.state != msgHeld {
			waiting = append(waiting, i)
		}
	}
	// This sort merges, and so compares little if the pool has long runs in order of arrival.
	slices.SortStableFunc(waiting, func(i, j uint32) int {
		switch {
		case i == j:
			return 0
		case g.sooner(i, j) == i:
			return -1
		}
		return 1
	})
	for _, i := range waiting {
		g.browsing.tree.Insert(&g.nodes, i, 0, func(uint32) bool { return true })
	}
}

// updateBrowseIndex records in the index that a message starts or stops waiting.
func (g *Groups[M]) updateBrowseIndex(i uint32, waits bool) {
	g.browsing.changesLeft--
	switch {
	case g.browsing.changesLeft == 0:
		g.browsing = browseIndex{}
	case waits:
		g.insert(&g.browsing.tree, i, 0, false)
	default:
		g.remove(&g.browsing.tree, i, 0, false)
	}
}
