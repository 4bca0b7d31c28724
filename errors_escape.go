package amqpjms

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
)

// asCause prepares err to stand inside the text of another error. Call it on every cause that is wrapped for a caller,
// unless the user's own code has returned it. The result is escaped, and lacks the "amqpjms: " that starts an error of
// this package, or each line of joined ones. A quoted name or a broker's words never start a line, so they stay.
func asCause(err error) error {
	if err == nil {
		return nil
	}
	const prefix = "amqpjms: "
	text := strings.TrimPrefix(escaped(err).Error(), prefix)
	return reworded(err, strings.ReplaceAll(text, "\n"+prefix, "\n"))
}

// escaped returns err with the control characters of a broker's text escaped, so that it cannot forge
// a line of a log or steer a terminal. Other text, such as a handler's or the line
// breaks of errors.Join, stays as it is.
func escaped(err error) error {
	text := fmt.Sprint(err)
	if !strings.ContainsFunc(text, needsEscape) {
		return err
	}
	return reworded(err, escapeRemote(text, err))
}

// escapedWhole is like escaped for the error of a handshake, where no type marks the broker's text.
func escapedWhole(err error) error { return reworded(err, escapeControls(err.Error())) }

// escapeRemote escapes the parts of text that come from the errors of go-amqp in the tree of err.
func escapeRemote(text string, err error) string {
	switch err := err.(type) {
	case *amqp.Error, *amqp.LinkError, *amqp.SessionError, *amqp.ConnError:
		remote := fmt.Sprint(err)
		return strings.ReplaceAll(text, remote, escapeControls(remote))
	case interface{ Unwrap() error }:
		return escapeRemote(text, err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range err.Unwrap() {
			text = escapeRemote(text, cause)
		}
	}
	return text
}

// needsEscape is true for utf8.RuneError too, which may stand for an invalid byte.
func needsEscape(r rune) bool {
	return r == utf8.RuneError || unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escapeControls writes control characters and invalid bytes as in a Go string.
func escapeControls(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if needsEscape(r) {
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		} else {
			b.WriteRune(r)
		}
		text = text[size:]
	}
	return b.String()
}

// reworded returns an error with this text that wraps err, or err itself if it has that text.
func reworded(err error, text string) error {
	if text == err.Error() {
		return err
	}
	return &rewordedError{err, text}
}

type rewordedError struct {
	err  error
	text string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }
