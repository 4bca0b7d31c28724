package amqpjms

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/go-amqp"
)

// errLinkEnded marks a message that did not leave, because its link had ended.
const errLinkEnded = reason("the link has ended")

var errOutsideTx = ErrUnsupported.because("the peer has accepted a message outside its transaction, as a router does")

// transfer sends an encoded message once, on the sender for its destination.
func (k *connection) transfer(ctx context.Context, to Destination, encoded []byte) verdict {
	s := k.holdSender(senderKey{to: to})
	defer k.releaseSender(s)
	if err := s.await(ctx); err != nil {
		return fateKept.because(err)
	}
	return s.transfer(ctx, encoded)
}

// transfer sends an encoded message once. If ctx ends first, go-amqp may go on reading the message.
func (s *sender) transfer(ctx context.Context, encoded []byte) verdict {
	if err := s.takeTurn(ctx, len(encoded)); err != nil {
		return fateKept.because(err)
	}
	receipt, err := s.gate.pass(ctx, func() (amqp.SendReceipt, error) { return s.handOver(encoded) })
	return s.decide(ctx, &receipt, err)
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
	since := time.Now()
	if err := s.gate.enter(ctx); err != nil {
		return err
	}
	if err := s.link.AwaitRoom(ctx, since); err != nil {
		s.gate.leave()
		return fmt.Errorf("the broker takes no more messages for now (flow control): %w", err)
	}
	return nil
}

// handOver gives go-amqp a message whose turn it is. Any number of them may await their outcomes.
func (s *sender) handOver(encoded []byte) (amqp.SendReceipt, error) {
	before := s.link.Deliveries()
	receipt, err := s.amqp.SendWithReceipt(context.Background(), amqp.NewMessage(encoded), nil)
	if err == nil && !s.link.AwaitDelivery(before) { // the link has ended, and go-amqp is about to learn why
		_, err = receipt.Wait(context.Background())
	}
	if err != nil {
		s.conn.dropSender(s)
		if s.link.Seal(); s.link.Deliveries() == before {
			err = errLinkEnded.mark(err)
		}
	}
	return receipt, err
}

// decide waits for the outcome of a message, unless handOver has failed with err, and returns its verdict.
func (s *sender) decide(ctx context.Context, receipt *amqp.SendReceipt, err error) verdict {
	var state amqp.DeliveryState
	if err == nil {
		if state, err = receipt.Wait(ctx); endsLink(err) {
			s.conn.dropSender(s)
		}
	}
	f := s.fateOf(state)
	var inside, outside bool
	if s.isEnlisted() {
		inside, outside = s.link.Transacted()
	}
	switch {
	case errors.Is(err, errLinkEnded):
		return fateKept.because(err)
	case outside:
		return fateUnknown.because(errOutsideTx)
	case f == fateSent:
		return verdict{fate: f}
	case inside, s.isEnlisted() && !s.conn.mayRoute: // a transaction with a failed transfer is never committed
		f = fateRolledBack
	}
	switch {
	case err != nil:
		return f.because(err)
	case errors.Is(outcomeError(state), ErrOutcomeUnknown): // the state is no outcome
		return f.because(invalid("outcome of the message", "unknown", "not accepted by the peer"))
	}
	return f.because(notAccepted(state, f))
}

// fateOf returns what an outcome says about a message outside a transaction. state may be nil.
func (s *sender) fateOf(state amqp.DeliveryState) fate {
	switch state := state.(type) {
	case *amqp.StateAccepted:
		return fateSent
	case *amqp.StateReleased:
		if s.conn.peer.releasesUnroutable() {
			return fateUnroutable
		}
		return fateRefused
	case *amqp.StateRejected:
		if !s.keepsRejected && !s.conn.detected.mayHaveCommitted(state.Error) {
			return fateRefused
		}
	}
	return fateUnknown // also for modified, a router's answer when it has lost the receiver
}

// isEnlisted reports whether the sender's messages are in a transaction.
func (s *sender) isEnlisted() bool { return s.lane != 0 && !s.to.IsZero() }

// endsLink reports whether err is go-amqp's for the end of a link, session or connection.
func endsLink(err error) bool {
	return err != nil && (errors.As(err, new(*amqp.LinkError)) || errors.As(err, new(*amqp.SessionError)) || errors.As(err, new(*amqp.ConnError)))
}
