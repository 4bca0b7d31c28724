package amqpjms

import (
	"context"
	"errors"
	"strings"

	"github.com/Azure/go-amqp"
)

// shortenLetter makes a message's copy again with fewer notes, for as long as it is too large. err is the result of the
// last copy, and shortenLetter returns the new result. It does not pause, because a stopping consumer may have no retry.
//
// If no form fits, the next try starts with all notes again, because an operator may have raised the limit by then.
func (s *consumption) shortenLetter(ctx context.Context, m *heldMessage, makeCopy func(context.Context, *heldMessage) error, err error) error {
	for isTooLarge(err) {
		m.letterForm++
		switch {
		case m.letterForm > withoutNotes:
			m.letterForm = withAllNotes
			return err
		case s.isOwnLetter(m):
			return errOwnLetter
		}
		err = makeCopy(ctx, m)
	}
	return err
}

// isTooLarge reports whether a message was refused for its size. Artemis has no condition for a message whose
// properties exceed a record of its journal, so only its code shows that.
func isTooLarge(err error) bool {
	var remote *amqp.Error
	return err != nil && (errors.Is(err, errNotesTooLarge) || isCondition(err, amqp.ErrCondMessageSizeExceeded) ||
		errors.As(err, &remote) && remote != nil && strings.HasPrefix(remote.Description, "AMQ149005:"))
}

const errNotesTooLarge = reason("the notes may take the dead letter over the broker's size limit")

// checkLetterSize returns an error if a letter with notes exceeds the broker's usual hidden limit, although its original
// does not. To try that letter would cost the connection, and with it the messages that cannot return to the broker.
func (k *connection) checkLetterSize(m *heldMessage, size int) error {
	exceeds := k.peer.mayExceedHiddenLimit
	if m.letterForm != withoutNotes && exceeds(size) && !exceeds(len(m.view.Encoded())) {
		return errNotesTooLarge
	}
	return nil
}
