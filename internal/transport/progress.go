package transport

// Moved returns how many bytes of messages have been read, or queued for writing, on all links. Writes
// wait for the socket, so the number stops growing soon after the network has stalled.
func (c *Conn) Moved() uint64 { return c.moved.Load() }

// Frames returns the number of transfers that a sender's session has passed on, modulo 2³², and whether
// go-amqp has more of its last message.
func (l *Link) Frames() (n uint32, midway bool) {
	l.conn.mu.Lock()
	defer l.conn.mu.Unlock()
	return l.session.window.used, l.midway && !l.sealed
}

// LetGo reports whether the peer has detached the link, ended its session or closed the connection. A
// socket that has failed shows none of that: the peer may keep the link for a long time.
func (l *Link) LetGo() bool { return l.letGo.Load() || l.conn.peerClosed.Load() }
