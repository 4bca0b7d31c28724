package scram

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/amqpjms/amqpjms/internal/wire"
)

const plain = "PLAIN"

// ErrNoPassword reports that the Conn could have logged in, but the password is empty.
var ErrNoPassword = errors.New("no password")

// ErrNotAllowed reports that the broker offers none of the mechanisms that the Conn is limited to.
var ErrNotAllowed = errors.New("no allowed mechanism")

// A Conn stands between go-amqp and a broker. If the broker offers SCRAM-SHA-256 and not PLAIN, the Conn
// shows go-amqp PLAIN as the last choice. If go-amqp takes that, the Conn keeps its answer from the
// broker, and logs in with the user and password in it. That is the only way to those of an amqp.SASLType.
// In every other case the broker gets exactly what go-amqp writes.
//
// A Conn that is limited to some mechanisms hides the others from go-amqp, and prefers SCRAM-SHA-256 to PLAIN.
//
// The exchange runs inside go-amqp's Read, so its deadline and its Close apply. go-amqp reads and writes
// in turn during its handshake. After that no field changes, so a Conn needs no lock.
type Conn struct {
	net.Conn

	step    func() ([]byte, error) // returns what go-amqp reads next; nil once the Conn only passes bytes on
	unread  []byte                 // of the last step
	holding bool                   // go-amqp's choice of a mechanism must not leave yet
	held    []byte
	allowed []string // empty for any
	offered []string
	failed  bool

	choosing  bool // go-amqp's next write is its choice of a mechanism
	anonymous bool
}

// Wrap returns a connection for amqp.NewConn. If any mechanisms are given, it uses only those.
func Wrap(conn net.Conn, allowed ...string) *Conn {
	c := &Conn{Conn: conn, allowed: allowed}
	c.step = c.readHeader
	return c
}

// Offered returns the mechanisms that the broker has offered.
func (c *Conn) Offered() []string { return c.offered }

// Anonymous reports whether go-amqp has chosen the mechanism ANONYMOUS.
func (c *Conn) Anonymous() bool { return c.anonymous }

// Failed reports whether the Conn has tried to log in, and failed.
func (c *Conn) Failed() bool { return c.failed }

// Read returns the broker's bytes, except for those of an exchange.
func (c *Conn) Read(b []byte) (int, error) {
	for len(c.unread) == 0 {
		step := c.step
		if step == nil {
			return c.Conn.Read(b)
		}
		c.step = nil
		next, err := step()
		if err != nil {
			return 0, err
		}
		c.unread = next
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Write passes b on, unless it may hold a password that the broker has not asked for.
func (c *Conn) Write(b []byte) (int, error) {
	if c.choosing {
		choice, _ := parseFrame(b)
		c.choosing, c.anonymous = false, slices.Contains(choice.mechanisms, "ANONYMOUS")
	}
	if !c.holding {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *Conn) readHeader() ([]byte, error) {
	header := make([]byte, headSize)
	_, err := io.ReadFull(c.Conn, header)
	if string(header) == saslHeader {
		c.step = c.readOffer
	}
	return header, err
}

func (c *Conn) readOffer() ([]byte, error) {
	b, err := readUnit(c.Conn)
	if err != nil {
		return nil, err
	}
	offer, _ := parseFrame(b) // go-amqp judges a frame that is not understood here
	c.offered, c.choosing = offer.mechanisms, true
	usable := slices.Clone(c.offered)
	if len(c.allowed) > 0 {
		usable = slices.DeleteFunc(usable, func(m string) bool { return !slices.Contains(c.allowed, m) })
		if len(usable) == 0 {
			return nil, ErrNotAllowed
		}
		if slices.Contains(usable, Mechanism) {
			usable = slices.DeleteFunc(usable, func(m string) bool { return m == plain })
		}
		b = encodeOffer(usable)
	}
	if slices.Contains(usable, plain) || !slices.Contains(usable, Mechanism) {
		return b, nil
	}
	c.holding, c.step = true, c.readOutcome
	return encodeOffer(append(usable, plain)), nil
}

// readOutcome acts on go-amqp's choice of a mechanism.
func (c *Conn) readOutcome() ([]byte, error) {
	held := c.held
	choice, err := parseFrame(held)
	if err != nil {
		return nil, errors.New("go-amqp has not chosen a SASL mechanism")
	}
	c.holding, c.held = false, nil
	if !slices.Contains(choice.mechanisms, plain) {
		_, err := c.Conn.Write(held)
		return nil, err
	}
	user, password, _ := strings.Cut(strings.TrimPrefix(choice.data, "\x00"), "\x00") // [rfc4616 2]
	if err := c.logIn(user, password); err != nil {
		c.failed = true
		return nil, fmt.Errorf("SASL %s: %w", Mechanism, err)
	}
	return encodeFrame(saslOutcome, wire.AppendUbyte(nil, outcomeOK)), nil
}

func (c *Conn) logIn(user, password string) error {
	if password == "" {
		return ErrNoPassword
	}
	e, err := newExchange(user, password, rand.Text())
	if err != nil {
		return err
	}
	answer, err := c.ask(saslInit, wire.AppendSymbol(nil, Mechanism), wire.AppendBinary(nil, e.first()))
	if err != nil {
		return err
	}
	if answer.descriptor == saslOutcome {
		return errUnproven
	}
	proof, err := e.prove(answer.data)
	if err != nil {
		return err
	}
	answer, err = c.ask(saslResponse, wire.AppendBinary(nil, proof))
	if err != nil {
		return err
	}
	if answer.data == "" {
		return errUnproven
	}
	if err := e.verify(answer.data); err != nil || answer.descriptor == saslOutcome {
		return err
	}
	// The signature came in a challenge, which takes an empty response [rfc4422 5].
	answer, err = c.ask(saslResponse, wire.AppendBinary(nil, ""))
	if err == nil && answer.descriptor != saslOutcome {
		return errors.New("got a third challenge, want an outcome")
	}
	return err
}

var errUnproven = errors.New("the broker has sent no signature, so it has not shown that it knows the password")

// ask sends a frame, and returns the answer: a challenge, or the outcome ok.
func (c *Conn) ask(descriptor uint64, fields ...[]byte) (frame, error) {
	if _, err := c.Conn.Write(encodeFrame(descriptor, fields...)); err != nil {
		return frame{}, err
	}
	b, err := readUnit(c.Conn)
	if err != nil {
		return frame{}, err
	}
	answer, err := parseFrame(b)
	switch {
	case err != nil:
	case answer.descriptor != saslChallenge && answer.descriptor != saslOutcome:
		err = fmt.Errorf("got frame %#x, want a challenge or an outcome", answer.descriptor)
	case answer.code == outcomeAuth:
		err = ErrRefused
	case answer.code != outcomeOK:
		err = fmt.Errorf("the broker reports a system error (code %d)", answer.code)
	}
	return answer, err
}
