package amqpjms

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// An identity is a message's id, or else its fingerprint. The id comes first because ActiveMQ encodes a
// message anew when it raises the delivery count.
type identity struct {
	id  ID
	sum uint64
}

func identify(w *work) identity {
	if id, _ := w.view.MessageID(); !id.IsZero() { // an invalid id is zero
		return identity{id: id}
	}
	return identity{sum: w.sum}
}

// mayBeNew reports whether a message that looks like an earlier message could be a new message with the same
// bytes.
func (w *work) mayBeNew() bool { return w.count == 1 && identify(w).id.IsZero() }

// takeBackLimit is how long to wait for a broker to let go of a lost link. It is longer than the
// minute after which brokers drop a silent connection.
const takeBackLimit = 75 * time.Second

// A lostLink is an earlier link of a consumer. Until the broker has let go of the lost link, the broker keeps
// that link's messages, uses the link's credit for more messages, and tells the next link that it has none.
type lostLink struct {
	link        *transport.Link
	source      sourceKey
	seed        maphash.Seed      // of the fingerprints in its identities
	held        map[identity]bool // messages that have not come back; false for one that a rollback can return
	lastSettled identity          // if any outcome was lost, this message's outcome was lost too
	until       time.Time         // after this time, another consumer is assumed to have the messages
	untilEmpty  bool              // of its run
	cut         bool              // the run could not release its messages, so only the broker can have taken them back
	locked      bool              // the messages stay away even if the broker has confirmed the end of the link
}

// isBack notes an arrival, and reports whether the broker has taken back the link's messages. One returned
// message is enough to show that. But if the message may be new, or a rollback may have returned it, all the
// link's messages must return. A message that the run may have released shows nothing.
func (l lostLink) isBack(w *work) bool {
	who := identify(w)
	if who.id.IsZero() {
		who.sum = fingerprint(l.seed, w.view)
	}
	proves, had := l.held[who]
	if !had && who == l.lastSettled {
		proves, had = true, true
	}
	delete(l.held, who)
	return had && l.cut && (proves && !w.mayBeNew() || len(l.held) == 0)
}

// wait returns how much longer the link's messages are expected.
func (l lostLink) wait() time.Duration {
	switch conn := l.link.Conn(); {
	case l.locked:
	case l.link.LetGo():
		return 0
	case isDone(conn.Over()): // the broker's minute may have begun long after the run ended
		return max(time.Until(l.until), takeBackLimit-time.Since(conn.OverAt()))
	}
	return time.Until(l.until)
}

// lostLinks holds the links of a Client whose messages are expected back. A call with UntilEmpty waits for
// the links of its source, whichever call has lost them.
type lostLinks struct {
	count atomic.Int32 // of links, so that most messages need no lock
	mu    sync.Mutex
	links []lostLink
}

func (s *lostLinks) add(l lostLink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links = append(s.links, l)
	s.count.Add(1)
}

// remove forgets the links that are no longer waited for, and those for which done returns true.
func (s *lostLinks) remove(done func(lostLink) bool) {
	if s.count.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links = slices.DeleteFunc(s.links, func(l lostLink) bool { return l.wait() <= 0 || done(l) })
	s.count.Store(int32(len(s.links)))
}

// prune forgets the links that are no longer waited for, since they keep their connections in memory.
func (s *lostLinks) prune() { s.remove(func(lostLink) bool { return false }) }

// A lossWatch connects a run with the lost links of its Client. A run has one at any broker, unless nothing can
// return from its link. The run's lock is held during its methods.
type lossWatch struct {
	*lostLinks
	run    *workRun
	source sourceKey
}

// arrived notes a received message. If it shows that the broker has taken back a link of a failed connection,
// the broker has probably noticed the failure, although it may have closed only that link. That ends the wait for
// other calls' links to the same source, whose messages UntilEmpty would not get anyway if the links were alive.
// A link of a call with UntilEmpty needs its own evidence.
func (s *lossWatch) arrived(w *work) {
	if s == nil {
		return
	}
	var noticed []*transport.Conn
	s.remove(func(l lostLink) bool {
		back := l.source == s.source && l.isBack(w)
		if conn := l.link.Conn(); back && !l.locked && isDone(conn.Over()) {
			noticed = append(noticed, conn)
		}
		return back
	})
	if noticed != nil {
		s.remove(func(l lostLink) bool {
			return l.source == s.source && !l.untilEmpty && !l.locked && slices.Contains(noticed, l.link.Conn())
		})
	}
}

// wait returns how much longer messages of the source are expected.
func (s *lossWatch) wait() (longest time.Duration) {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links {
		if l.source == s.source {
			longest = max(longest, l.wait())
		}
	}
	return longest
}

// ended tells later runs which messages this run had, since the broker may not have let go of the run's link.
// rest holds the messages that have left the queue, and expected says that messages were on their way back.
func (s *lossWatch) ended(rest []*work, expected bool) {
	if s == nil || s.run.policy.preSettled() {
		return // nothing comes back
	}
	r := s.run
	l := lostLink{
		link: r.transport, source: s.source, untilEmpty: r.empty != nil, cut: r.lost || r.transport.Ended(),
		seed: r.tally.seed, held: map[identity]bool{}, until: time.Now().Add(takeBackLimit),
	}
	if e := r.empty; e != nil {
		if r.credit() <= 0 && len(e.held) == 0 && e.lastSettled == (identity{}) && !expected {
			return // the link has no message, and can get none
		}
		for _, who := range e.held {
			l.held[who] = true
		}
		l.lastSettled = e.lastSettled
	} else { // the run has not identified its messages as they came, which costs time
		for _, w := range rest {
			l.held[identify(w)] = true
		}
		for t := range r.running {
			l.held[identify(t.works[0])] = true
		}
	}
	r.commits.ended(&l)
	r.locks.ended(&l)
	s.prune()
	s.add(l)
}

// A sourceKey names a queue or subscription. Its consumers take each other's messages.
type sourceKey struct{ address, subscription string }

func (c *Consumer) sourceKey() sourceKey {
	address, _ := c.Peer.Address(c.Destination) // the link is attached
	return sourceKey{address, c.Subscription}
}

// endsWithLink reports whether the consumer's messages are dropped when its link ends. An address of the form
// ADDRESS::QUEUE names a queue of Artemis, which outlasts the link.
func (c *Consumer) endsWithLink() bool {
	d := c.Destination
	return d.Kind.IsTopic() && c.Subscription == "" && !strings.Contains(cmp.Or(d.Address, d.Name), "::")
}
