package amqpjms

import (
	"cmp"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// workSettings are what a run needs of the user's settings. Workers and ConsumeOptions both translate into them, and
// document the fields that have the same name.
type workSettings struct {
	Consumer       Consumer
	Handlers, Held int
	Key            func(View) (GroupKey, error)
	Backoff        func(n int) time.Duration
	Grace          time.Duration // 0 sets no limit
	SkipExpired    bool
	Logger         *slog.Logger

	attempts          int    // how often a delivery is handled before the run gives up on it; 0 sets no limit
	unsendableIsFinal bool   // ErrUnsendable needs no further attempts, because the message is kept
	retryAdvice       string // logged with the third attempt, where a JMS listener would often give up

	// returnsGroupsWhole keeps a group behind a message that returns to the broker. Otherwise the group continues.
	returnsGroupsWhole bool
}

// check returns an error for a setting, which the user has made in a struct of the named type.
func (s *workSettings) check(in string) error {
	wrong := func(field, value, why string) error {
		return invalid("workers: "+strings.ToLower(field), value, why+" ("+in+"."+field+")")
	}
	switch {
	case s.Handlers < 1:
		return wrong("Handlers", strconv.Itoa(s.Handlers), "want at least 1")
	case s.Held < s.Handlers:
		return wrong("Held", strconv.Itoa(s.Held), "fewer than Handlers")
	case s.Held > math.MaxInt32:
		return wrong("Held", strconv.Itoa(s.Held), "more than a link's credit")
	case s.Grace < 0:
		return wrong("Grace", s.Grace.String(), "negative")
	}
	return nil
}

func (s *workSettings) key(v View) (k GroupKey, err error) {
	if s.Key == nil {
		return defaultKey(v)
	}
	var ifNil string
	if v.Message == nil {
		ifNil = " (View.Message is nil here: if Key reads it, use GroupKeyFrom(v.Property(name)) instead)"
	}
	panicked := catchWithAdvice(inWorkers, ifNil, func() { k, err = s.Key(v) })
	return k, cmp.Or(panicked, inspectable(err))
}

// defaultKey returns a message's group-id, or else its application property JMSXGroupID, by which Classic groups too.
func defaultKey(v View) (k GroupKey, err error) {
	if v.raw != nil {
		k, err = v.raw.GroupKey(GroupIDHeader)
	} else {
		k, err = GroupKeyOf(v.Message, GroupIDHeader)
	}
	if err != nil || !k.IsZero() {
		return k, err
	}
	if id, _ := v.ApplicationProperty("JMSXGroupID").Text(); id.v != "" { // an unreadable value is not a group
		return GroupKey{kind: wire.String, text: id.v}, nil
	}
	return k, nil
}

// skipsAsExpired reports whether a message is to be skipped because it has expired.
func (s *workSettings) skipsAsExpired(v View) bool {
	if !s.SkipExpired {
		return false
	}
	at, _ := v.Expiration() // a malformed one is for the handler to see
	return expiresEver(at) && time.Now().UnixMilli() > at
}

// getsPreSettled reports whether the broker no longer has the held messages, so that they must be handled
// before a run ends.
func (c *Consumer) getsPreSettled() bool { return c.PreSettled && !c.Browse }

// mayRedeliver reports whether a message with this outcome may be delivered again.
func (s *workSettings) mayRedeliver(o Outcome) bool {
	switch c := &s.Consumer; {
	case o == Accepted, c.PreSettled, c.Browse:
		return false
	case o == Rejected:
		return c.Peer.RequeuesRejected
	case o == ModifiedUndeliverableHere:
		return !c.Peer.dropsUndeliverable()
	}
	return true
}
