package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/transport"
)

// errLinkEnded marks a message that did not leave, because its link had ended.
const errLinkEnded = reason("the link has ended")

// A senderKey identifies a sender in the cache.
type senderKey struct {
	to   Destination // zero for a coordinator
	lane int         // of a transaction, or 0
}

// A sender is the cached link of a connection to a destination.
type sender struct {
	senderKey
	gate  sendGate
	close func()
	users int
	used  uint64 // when, by connection.uses

	ready      chan struct{} // closed when the fields below are set
	amqp       *amqp.Sender
	link       *transport.Link
	maxMessage uint64 // in bytes; 0 for no limit
	fansOut    bool   // some queues may have taken a message that is rejected
	err        error
}

// transfer sends an encoded message once, and waits for its outcome. After an error that matches
// ErrOutcomeUnknown, go-amqp may still read the message. After any other, it will never arrive.
func (k *connection) transfer(ctx context.Context, to Destination, encoded []byte) error {
	s := k.holdSender(senderKey{to: to})
	defer k.releaseSender(s)
	return k.transferOn(ctx, s, encoded)
}

// transferOn is transfer for a sender that is held.
func (k *connection) transferOn(ctx context.Context, s *sender, encoded []byte) error {
	if err := s.await(ctx); err != nil {
		return err
	}
	if err := s.takeTurn(ctx, len(encoded)); err != nil {
		return err
	}
	receipt, err := s.gate.pass(ctx, func() (amqp.SendReceipt, error) { return k.handOver(s, encoded) })
	if err != nil {
		return err
	}
	return k.awaitTransfer(ctx, s, &receipt)
}

// await waits until a held sender is attached.
func (s *sender) await(ctx context.Context) error {
	select {
	case <-s.ready:
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fits returns an error if the link takes no message of this size.
func (s *sender) fits(size int) error {
	if s.maxMessage > 0 && uint64(size) > s.maxMessage {
		return &amqp.Error{Condition: amqp.ErrCondMessageSizeExceeded, Description: fmt.Sprintf("message of %d bytes, the link takes at most %d", size, s.maxMessage)}
	}
	return nil
}

// takeTurn waits until the peer has room for a message. Unless it fails, the caller is in the gate.
func (s *sender) takeTurn(ctx context.Context, size int) error {
	if err := s.fits(size); err != nil {
		return err
	}
	if err := s.gate.enter(ctx); err != nil {
		return err
	}
	if err := s.link.AwaitRoom(ctx); err != nil {
		s.gate.leave()
		return fmt.Errorf("the broker takes no more messages for now (flow control): %w", err)
	}
	return nil
}

// handOver gives go-amqp a message whose turn it is. Any number of them may await their outcomes.
func (k *connection) handOver(s *sender, encoded []byte) (amqp.SendReceipt, error) {
	before := s.link.Deliveries()
	receipt, err := s.amqp.SendWithReceipt(context.Background(), amqp.NewMessage(encoded), nil)
	if err == nil && s.link.Deliveries() == before { // the link has ended, and go-amqp is about to learn why
		_, err = receipt.Wait(context.Background())
	}
	if !endsLink(err) {
		return receipt, err
	}
	k.dropSender(s)
	if s.link.Seal(); s.link.Deliveries() == before {
		return receipt, errLinkEnded.mark(err)
	}
	return receipt, outcomeUnknown(err)
}

// awaitTransfer returns nil once the peer has accepted a message of handOver.
func (k *connection) awaitTransfer(ctx context.Context, s *sender, receipt *amqp.SendReceipt) error {
	state, err := receipt.Wait(ctx)
	if err != nil {
		if endsLink(err) {
			k.dropSender(s)
		}
		return outcomeUnknown(err)
	}
	_, modified := state.(*amqp.StateModified) // a router's answer when it has lost the receiver
	_, rejected := state.(*amqp.StateRejected)
	inDoubt := modified || rejected && s.fansOut
	switch err := outcomeError(state).(type) {
	case *amqp.Error:
		if inDoubt {
			return fmt.Errorf("%w: %w: %w", ErrOutcomeUnknown, doubtfulRefusal{}, err)
		}
		return fmt.Errorf("%w: %w", ErrNotAccepted, err)
	case *ValueError:
		if inDoubt {
			err.Err = doubtfulRefusal{}
			return outcomeUnknown(err)
		}
		return err
	default:
		return err
	}
}

// A doubtfulRefusal matches ErrNotAccepted, but unlike that not ErrNotSent.
type doubtfulRefusal struct{}

func (doubtfulRefusal) Error() string {
	return "not accepted by the peer, but it may have reached a queue or consumer"
}
func (doubtfulRefusal) Is(target error) bool { return target == ErrNotAccepted }

// endsLink reports whether err is go-amqp's for the end of a link, session or connection.
func endsLink(err error) bool {
	return err != nil && (errors.As(err, new(*amqp.LinkError)) || errors.As(err, new(*amqp.SessionError)) || errors.As(err, new(*amqp.ConnError)))
}

// holdSender returns the sender for a destination, which stays open until releaseSender.
func (k *connection) holdSender(key senderKey) *sender {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.senders[key]
	if s == nil {
		ctx, cancel := context.WithCancel(k.ctx)
		s = &sender{senderKey: key, gate: newSendGate(), close: cancel, ready: make(chan struct{})}
		k.senders[key] = s
		k.spawnLocked(&k.finishing, func() { k.serveSender(ctx, s) })
	}
	k.uses++
	s.users, s.used = s.users+1, k.uses
	k.trim()
	return s
}

// releaseSender ends a hold. A worn sender gets no new users, and closes after its last one.
func (k *connection) releaseSender(s *sender) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s.users--
	if k.senders[s.senderKey] == s && s.isWorn() {
		delete(k.senders, s.senderKey)
	}
	if s.users == 0 && k.senders[s.senderKey] != s {
		s.close()
	}
	k.trim()
}

func (s *sender) isWorn() bool {
	select {
	case <-s.ready:
		return s.err == nil && s.link.Worn()
	default:
		return false
	}
}

// dropSender forgets a sender whose link has failed.
func (k *connection) dropSender(s *sender) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.senders[s.senderKey] == s {
		delete(k.senders, s.senderKey)
	}
	s.close()
}

// trim closes the senders that have been idle for longest, while there are too many. k.mu is held.
func (k *connection) trim() {
	for k.closed || len(k.senders) > min(maxSenders, cap(k.sessions)-len(k.receiving)) {
		var oldest *sender
		for _, s := range k.senders {
			if s.users == 0 && (oldest == nil || s.used < oldest.used) {
				oldest = s
			}
		}
		if oldest == nil {
			return
		}
		delete(k.senders, oldest.senderKey)
		oldest.close()
	}
}

// serveSender attaches a sender, and keeps it until ctx ends.
func (k *connection) serveSender(ctx context.Context, s *sender) {
	report := func(err error) {
		if s.err = err; err != nil {
			k.dropSender(s)
		}
		close(s.ready)
	}
	if err := k.withSession(ctx, func(session *amqp.Session) {
		report(k.attachSender(ctx, session, s))
		<-ctx.Done()
	}); err != nil {
		report(err)
	}
}

func (k *connection) attachSender(ctx context.Context, session *amqp.Session, s *sender) error {
	if s.to.IsZero() {
		return k.attachCoordinator(ctx, session, s)
	}
	l, err := Producer{Peer: k.peer, Destination: s.to}.Link()
	if err != nil {
		return err
	}
	s.fansOut = k.peer.rejectsPartly(l.Address)
	options, err := l.SenderOptions()
	if err := cmp.Or(err, k.fits(&l)); err != nil {
		return err
	}
	return k.openSender(ctx, session, s, l.Address, options)
}

func (k *connection) openSender(ctx context.Context, session *amqp.Session, s *sender, address string, options *amqp.SenderOptions) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectLimit) // or a silent link would stay in the cache
	defer cancel()
	return k.attach(ctx, func(ctx context.Context) error {
		if s.amqp, err = session.NewSender(ctx, address, options); err == nil {
			s.link = k.transport.Link(s.amqp.LinkName())
			s.maxMessage = s.link.MaxMessage()
		}
		return err
	})
}
