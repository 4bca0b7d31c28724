package amqpjms

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/transport"
)

// This file says what it means when RabbitMQ releases a message. Usually no queue is bound to take it. But
// RabbitMQ also releases a message that it cannot route at all, as after its exchange was deleted, and only
// then detaches the link with the reason. So a release means "no queue" only once the link has survived it.

// checkReleases tells whether a sender's link has survived its released messages, until ctx or the link ends.
//
// The answer must come from the sender's own session, as RabbitMQ has a process for each. That ignores a flow
// with echo, but answers attaches and detaches in order. So a second link is attached and detached in turn.
// It has no address, and so needs no permission and creates nothing.
func (k *connection) checkReleases(ctx context.Context, session *amqp.Session, s *sender) {
	var second *amqp.Sender
	ask := func(ctx context.Context) (err error) {
		if second == nil {
			second, err = session.NewSender(ctx, "", nil)
		} else {
			second, err = nil, second.Close(ctx)
		}
		if errors.As(err, new(*amqp.Error)) { // a refusal is an answer too
			return nil
		}
		return err
	}
	_ = s.link.ProveSurvival(ctx, func() error { return k.attach(ctx, ask) }) // the link's end tells those who wait
	k.dropSender(s)
}

// confirmRelease returns the verdict on a message that looks unroutable.
func (s *sender) confirmRelease(ctx context.Context, t *transport.Transfer, released verdict) verdict {
	if !s.detachesLate {
		return released
	}
	if err := t.AwaitSurvival(ctx); err != nil {
		return fateRefused.because(fmt.Errorf("%w: %w", released.cause, err))
	}
	return released
}

// published returns the verdict on a message for which, as in JMS, a topic needs no subscribers. The address
// of any exchange counts as a topic, but for others than that of JMS's topics a missing binding may be a mistake.
func (c *Client) published(ctx context.Context, to Destination, v verdict) verdict {
	if v.fate != fateUnroutable || !to.Kind.IsTopic() {
		return v
	}
	address, _ := c.Peer().Address(to) // which the sender has checked
	if exchange, ok := otherExchange(address); ok && c.unrouted.add(exchange) {
		c.log.WarnContext(ctx, "amqpjms: message dropped, as its exchange routes it to no queue; further ones for this exchange are not logged",
			"exchange", exchange, "to", to.brief())
	}
	return verdict{fate: fateSent}
}

// maxUnrouted is for how many exchanges a Client logs that they have dropped a message.
const maxUnrouted = 100

// An exchangeSet holds the names of up to maxUnrouted exchanges. The zero exchangeSet is ready to use.
type exchangeSet struct {
	mu    sync.Mutex
	names map[string]bool
}

// add reports whether the name is new, and there was room for it.
func (s *exchangeSet) add(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names[name] || len(s.names) == maxUnrouted {
		return false
	}
	if s.names == nil {
		s.names = map[string]bool{}
	}
	s.names[name] = true
	return true
}
