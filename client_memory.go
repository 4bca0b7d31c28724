package amqpjms

import (
	"cmp"
	"slices"
	"time"
)

const (
	sweepEvery     = 3 * time.Second // an unused buffer lasts for at most twice as long
	maxEncodeSpare = 4 << 20         // bytes of a buffer for encoding that is used again

	// Unused links may keep buffers of maxLinkSpare bytes together. While a connection has other sends, one
	// below smallBuffer stays in any case, or a flow over many destinations would keep attaching.
	maxLinkSpare = 2 << 20
	smallBuffer  = 256 << 10
)

// A sendMemory has the buffers that a connection keeps between sends. A sweep frees them, since a
// sync.Pool would keep them for minutes in an idle program. connection.mu guards it.
type sendMemory struct {
	spare   [][]byte    // for encoding
	busy    bool        // a sender was released since the last sweep
	sweeper *time.Timer // nil while no sweep is due
}

// A linkBuffer describes the buffer into which go-amqp copies each message of a sender. It grows to the
// largest, and only the end of the link frees it. connection.mu guards the description.
type linkBuffer struct {
	size     int
	needed   bool // a message has filled half of it since the last sweep
	unwanted bool // so the sender retires once it is idle
}

// takeBuffer returns an empty buffer for encoding, which may be nil.
func (k *connection) takeBuffer() (b []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	m := &k.memory
	if last := len(m.spare) - 1; last >= 0 {
		b = m.spare[last]
		m.spare[last], m.spare = nil, m.spare[:last]
	}
	return b
}

// returnBuffer keeps a buffer for takeBuffer, until the next sweep.
func (k *connection) returnBuffer(b []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.closed && cap(b) <= maxEncodeSpare {
		k.memory.spare = append(k.memory.spare, b[:0])
		k.sweepLater()
	}
}

// sweepLater makes sure that a sweep is due. k.mu is held.
func (k *connection) sweepLater() {
	if k.memory.sweeper == nil && !k.closed {
		k.memory.sweeper = time.AfterFunc(sweepEvery, k.sweep)
	}
}

// reset frees the buffers for encoding, and cancels the sweep.
func (m *sendMemory) reset() {
	if m.sweeper != nil {
		m.sweeper.Stop()
	}
	*m = sendMemory{}
}

// sweep frees the buffers for encoding. Of the senders that have not needed their buffers since the last
// sweep, it keeps those with the smallest, up to maxLinkSpare, and retires the others.
func (k *connection) sweep() {
	k.mu.Lock()
	defer k.mu.Unlock()
	busy := k.memory.busy
	k.memory.reset()
	if busy {
		k.sweepLater()
	}
	var unused []*sender
	for _, s := range k.senders {
		if !s.isAttached() {
			continue
		}
		sending := s.isSending() // first, so that no message escapes both
		if s.measureBuffer(); sending || s.buffer.needed {
			k.sweepLater()
		}
		if !s.buffer.needed {
			unused = append(unused, s)
		}
		s.buffer.needed = false
	}
	slices.SortFunc(unused, func(a, b *sender) int { return cmp.Compare(a.buffer.size, b.buffer.size) })
	total := 0
	for _, s := range unused {
		total += s.buffer.size
		s.buffer.unwanted = total > maxLinkSpare && (!busy || s.buffer.size >= smallBuffer)
		k.retireIfIdle(s)
	}
}

// measureBuffer notes the messages of an attached sender since the last call. connection.mu is held.
func (s *sender) measureBuffer() {
	if size := s.link.TakeLargest(); size > s.buffer.size/2 {
		s.buffer = linkBuffer{size: max(size, s.buffer.size), needed: true}
	}
}

// retireIfIdle closes a sender whose buffer is unwanted, unless a call holds it or a message is on its way
// out. So no send fails by that, and none on the next link leaves before an earlier one. k.mu is held.
func (k *connection) retireIfIdle(s *sender) {
	if s.buffer.unwanted && s.users == 0 && !s.isSending() {
		k.closeSender(s)
	}
}

// isSending reports whether a message of an attached sender has yet to leave. That can last beyond the
// call that sent it, if its context ends.
func (s *sender) isSending() bool { return len(s.gate) > 0 || s.link.HoldsBack() }
