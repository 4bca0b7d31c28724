package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Send sends m, and returns nil only when the broker has it, or has dropped it for a topic without
// subscribers. Until ctx ends it waits for a connection, and for a broker that blocks its senders. It
// never repeats a transfer. m does not change. Properties of type int or of named types are converted
// as by [MapBody].
//
// An error matches either [ErrNotSent] or [ErrOutcomeUnknown]. With the latter the message may have
// arrived, or arrive much later, and Send returns its Stamp too. A refusal ([ErrNotAccepted]) can be
// either: on RabbitMQ, one full queue of a topic refuses a message that the others take. A delay that
// the broker would ignore is an error that matches [ErrUnsupported], also in a broker's own spelling
// such as AMQ_SCHEDULED_CRON.
func (c *Client) Send(ctx context.Context, p Producer, m *Message) (Stamp, error) {
	var s Stamp
	err := c.publish(ctx, p.Destination, messageEncoder(ctx, p, m, time.Now(), &s))
	if errors.Is(err, ErrNotSent) {
		return Stamp{}, err
	}
	return s, err
}

// messageEncoder returns an encoder for m that sets its Stamp in s.
func messageEncoder(ctx context.Context, p Producer, m *Message, now time.Time, s *Stamp) encoder {
	return func(k *connection, dst []byte) (_ []byte, err error) {
		dst, *s, err = k.encode(ctx, dst, p, m, now)
		return dst, err
	}
}

// publish is like send, but as in JMS a topic needs no subscribers.
func (c *Client) publish(ctx context.Context, to Destination, encode encoder) error {
	err := c.published(to, c.deliver(ctx, to, encode))
	c.sends.add(1, err)
	return err
}

// published returns the result of a send, or nil if it only found a topic without subscribers.
func (c *Client) published(to Destination, err error) error {
	if to.Kind.IsTopic() && c.isUnroutable(err) {
		return nil
	}
	return err
}

// isUnroutable reports whether no queue took a message.
func (c *Client) isUnroutable(err error) bool {
	return errors.Is(err, ErrReleased) && c.last().peer.releasesUnroutable()
}

// Forward sends a received message to a destination by the rules of [Forwarder.Append]. It keeps its
// id, expiration, properties and body, but not what would make the broker drop, misroute or refuse
// it, such as Artemis's id for duplicate detection. Errors are those of [Client.Send].
func (c *Client) Forward(ctx context.Context, to Destination, v View) error {
	return c.publish(ctx, to, func(k *connection, dst []byte) ([]byte, error) {
		return k.encodeForward(dst, to, v)
	})
}

// encodeForward appends a received message to dst as it is forwarded to the connection's peer.
func (k *connection) encodeForward(dst []byte, to Destination, v View) ([]byte, error) {
	b, err := v.appendForward(dst, k.peer, to, time.Now())
	if err == nil && k.detected.dropsDelayed(to) && (isDelayed(b[len(dst):]) || k.hasOwnSchedule(b[len(dst):])) {
		k.warnOfDelay(to, DelayAbsolute)
	}
	return b, err
}

// An encoder appends a message for a connection to dst.
type encoder func(k *connection, dst []byte) ([]byte, error)

// send sends a message, and counts the result for Status.
func (c *Client) send(ctx context.Context, to Destination, encode encoder) error {
	err := c.deliver(ctx, to, encode)
	c.sends.add(1, err)
	return err
}

func (c *Client) deliver(ctx context.Context, to Destination, encode encoder) error {
	return c.onConnection(ctx, to, func(k *connection) error { return k.send(ctx, &c.buffers, to, encode) })
}

// checkTarget returns an error for a destination that a Client cannot send to.
func checkTarget(to Destination) error {
	if to.IsZero() || to.isDynamic() {
		return ErrNotSent.mark(invalid("destination", to.String(), `want one with a name, such as Queue.Named("orders")`))
	}
	return nil
}

// onConnection calls send. It tries another link or connection only while nothing has left.
func (c *Client) onConnection(ctx context.Context, to Destination, send func(*connection) error) error {
	if err := checkTarget(to); err != nil {
		return err
	}
	for newLink := false; ; {
		k, err := c.connection(ctx)
		if err != nil {
			return notSent(to, err)
		}
		switch err := send(k); {
		case err == nil, errors.Is(err, ErrOutcomeUnknown):
			return err
		case k.lost() && !errors.Is(err, ErrNotAccepted):
		case errors.Is(err, errLinkEnded) && !newLink:
			newLink = true
		default:
			return notSent(to, err)
		}
	}
}

func notSent(to Destination, err error) error {
	return fmt.Errorf("%w to %s: %w", ErrNotSent, quoteDestination(to), err)
}

// send encodes a message and transfers it, unless the peer would ignore its delay.
func (k *connection) send(ctx context.Context, buffers *sync.Pool, to Destination, encode encoder) (err error) {
	buffer := buffers.Get().(*[]byte)
	if *buffer, err = encode(k, (*buffer)[:0]); err == nil {
		err = k.checkDelay(ctx, *buffer)
	}
	if err == nil {
		err = k.transfer(ctx, to, *buffer)
	}
	if !errors.Is(err, ErrOutcomeUnknown) && cap(*buffer) <= 4<<20 {
		buffers.Put(buffer)
	}
	return err
}

// encode appends m to dst as p sends it to the connection's peer. It refuses a schedule that the broker
// would ignore, and may wait for the test of the scheduler to know that.
func (k *connection) encode(ctx context.Context, dst []byte, p Producer, m *Message, now time.Time) ([]byte, Stamp, error) {
	switch {
	case m == nil:
		return dst, Stamp{}, errNilMessage()
	case m.More != 0:
		return dst, Stamp{}, invalid("rest of the body (Message.More)", strconv.Itoa(m.More), "a Client sends whole messages")
	}
	if belowMillisecond(p.TimeToLive) || belowMillisecond(p.DeliveryDelay) {
		k.warnOfUnit(&p)
	}
	p.Peer = k.peer
	s, err := p.Stamp(now, NewID())
	if err != nil {
		return dst, Stamp{}, err
	}
	s.MessageID = cmp.Or(m.MessageID, s.MessageID)
	own := *m
	own.Properties = withJMSTypes(m.Properties)
	written := s
	if s.DeliveryDelay <= 0 {
		written.Peer.Delay = DelayUnset // DelayProperty would remove the application's AMQ_SCHEDULED_DELAY
	}
	b, err := Editor{Peer: k.peer}.Append(dst, written, &own)
	if err != nil {
		return dst, Stamp{}, withConvertedTypes(err)
	}
	if namesSchedule(m.Properties) || namesSchedule(m.Annotations) {
		if err := k.checkSchedules(ctx, b[len(dst):], s.DeliveryDelay > 0); err != nil {
			return dst, Stamp{}, err
		}
	}
	switch {
	case s.DeliveryDelay > 0:
		k.warnOfDelay(p.Destination, k.peer.Delay)
	case len(m.Annotations) > 0 && k.detected.dropsDelayed(p.Destination) && k.hasOwnSchedule(b[len(dst):]):
		k.warnOfDelay(p.Destination, DelayAbsolute)
	}
	return b, s, nil
}

func belowMillisecond(d time.Duration) bool { return 0 < d && d < time.Millisecond }

// warnOfUnit logs, once, a producer whose durations were probably meant as milliseconds.
func (k *connection) warnOfUnit(p *Producer) {
	k.warnedOfUnit.Do(func() {
		k.log.Warn("amqpjms: a time to live or delay below 1 ms is sent as 1 ms: a time.Duration counts nanoseconds, in JSON too",
			"destination", quoteDestination(p.Destination), "ttl", p.TimeToLive, "delay", p.DeliveryDelay)
	})
}

// withJMSTypes returns the properties as asJMS converts them, in a copy if it converts any.
func withJMSTypes(properties []Entry) []Entry {
	copied := false
	for i, p := range properties {
		if v, converted := asJMS(p.Value); converted {
			if !copied {
				properties, copied = slices.Clone(properties), true
			}
			properties[i].Value = v
		}
	}
	return properties
}

// withConvertedTypes makes an error for the type of a property list the types that a Client takes.
func withConvertedTypes(err error) error {
	if e, ok := err.(*ValueError); ok && e.Err == errPropertyType {
		return invalid(e.What, e.Value, "want "+convertedTypes)
	}
	return err
}
