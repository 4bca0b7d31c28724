package transport

import "context"

// surviving is what a sender knows of whether its messages have ended the link. A peer may give a message
// its outcome first, and then detach because of that message. Both numbers count the transfer frames of the
// session. Conn.mu guards them.
type surviving struct {
	doubted  uint32 // a call waits to learn that the link has survived so many
	survived uint32 // the peer has acted on so many, and kept the link
}

// AwaitSurvival waits until the peer is known to have kept the link after a message that has left. Its error
// says why the link has ended, or is that of ctx. [Link.ProveSurvival] must be running.
func (t *Transfer) AwaitSurvival(ctx context.Context) error {
	l := t.link
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	if t.frames > l.doubted {
		l.doubted = t.frames
		l.wake()
	}
	return l.await(ctx, func() bool { return l.survived >= t.frames })
}

// ProveSurvival serves the calls of [Transfer.AwaitSurvival], until ctx or the link ends, or roundTrip fails.
// roundTrip must ask the peer something on the link's session, and wait for the answer. One call of it serves
// all messages that have left before.
func (l *Link) ProveSurvival(ctx context.Context, roundTrip func() error) error {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	for {
		if err := l.await(ctx, func() bool { return l.doubted > l.survived && !l.sealed }); err != nil {
			return err
		}
		frames := l.session.window.used
		l.conn.mu.Unlock()
		err := roundTrip()
		l.conn.mu.Lock()
		if err != nil {
			return err
		}
		if !l.sealed {
			l.survived = frames
			l.wake()
		}
	}
}
