//go:build interop

package interop

import (
	"bytes"
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A javaStation sends one message at a time to a Java consumer. A healthy message follows each, so no timer decides
// an outcome. After any harm, the station moves to a new queue.
type javaStation struct {
	t *testing.T
	route
	app      *app
	converts bool // the consumer gets the body, not the encoded message

	queue  string    // also the name of the consumer
	sender *bareLink // nil if the station needs a new queue
}

// try sends a case, and returns what happens to it.
func (s *javaStation) try(c sample) golden.Outcome {
	if s.sender == nil {
		s.attach()
	}
	outcome := s.deliver(c)
	if outcome != golden.Arrives && outcome != golden.AsBytes {
		s.leave()
	}
	return outcome
}

// attach opens both ends of a new queue, and passes a healthy message through it. No case is therefore the first on
// its link, which Artemis treats specially.
func (s *javaStation) attach() {
	s.queue = "census." + rand.Text()
	_, _ = s.app.do(s.t, command{Op: "close"}) // fails if the broker has closed the connection
	s.app.connect(s.t, s.appURL)
	s.app.must(s.t, command{Op: "subscribe", Consumer: s.queue, Destination: new(destination("queue", s.queue))})
	var err error
	s.sender, err = s.broker.bareSender(s.hostPort, s.broker.address(s.t, amqpjms.Queue.Named(s.queue)))
	require.NoError(s.t, err)
	require.NoError(s.t, s.sender.follow())
	_, err = s.receive(sample{name: "a new queue"})
	require.NoError(s.t, err)
}

func (s *javaStation) leave() {
	s.sender.close()
	s.sender = nil
}

func (s *javaStation) deliver(c sample) golden.Outcome {
	accepted, err := s.sender.send(c.value)
	if err == nil {
		err = s.sender.follow()
	}
	switch {
	case err != nil:
		require.ErrorIs(s.t, err, errBareEnded, c.name)
		return golden.ClosesSender
	case !accepted:
		return golden.Rejected
	}
	return s.collect(c)
}

// collect receives until the healthy message has come or the consumer is closed. If the healthy message can overtake
// the case, collect waits for both.
func (s *javaStation) collect(c sample) golden.Outcome {
	outcome := golden.NeverArrives
	for followed := false; !followed || outcome == golden.NeverArrives && s.mayReorder(c); {
		m, err := s.receive(c)
		switch {
		case errors.Is(err, errUnreadable):
			outcome = golden.Unreadable
		case err != nil && outcome == golden.NeverArrives && s.broker.product == artemis().product:
			return outcome // Artemis closes a consumer before or after the healthy message, by chance
		case err != nil:
			return golden.ClosesConsumer
		case m.Properties["census"].String() == jms(censusFollower).String():
			followed = true
		case m.Type == "bytes" && s.converts && !hasBinaryBody(c.value):
			outcome = golden.AsBytes
		default:
			outcome = golden.Arrives
		}
	}
	return outcome
}

// mayReorder reports whether the healthy message can overtake a case. Classic stores many cases as non-persistent, and
// Artemis's scheduler passes on a message that is already due.
func (s *javaStation) mayReorder(c sample) bool {
	return s.broker.product == activeMQ().product || bytes.Contains(c.value, []byte("x-opt-delivery-"))
}

var errUnreadable = errors.New("the application cannot read the message")

// receive returns the next message. Any error but errUnreadable means that the consumer is closed.
func (s *javaStation) receive(c sample) (_ *view, err error) {
	for range 2 { // a call that is waiting when its consumer closes returns null, and only the next call throws
		var got answer
		got, err = s.app.do(s.t, command{Op: "receive", Consumer: s.queue, Timeout: new(3 * patience.Milliseconds())})
		switch m := got.Message; {
		case err != nil && strings.HasPrefix(err.Error(), "read:"), m != nil && m.Body.T == "error":
			return nil, errUnreadable
		case m != nil:
			return m, nil
		}
	}
	require.Error(s.t, err, "%s: the consumer is open, but gets no further message", c.name)
	return nil, err
}

// hasBinaryBody reports whether a message's body is missing or starts with bytes.
func hasBinaryBody(message []byte) bool {
	for r := wire.NewReader(message); r.Len() > 0 && r.Err() == nil; r.Value() {
		if code, _ := r.Descriptor(); code >= uint64(amqpjms.SectionData) {
			return r.Next() == wire.Binary
		}
	}
	return true
}
