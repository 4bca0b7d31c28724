package clienttest

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/require"
)

// These errors are as Artemis 2.55.0 words them.
const (
	unauthorized, internalError = "amqp:unauthorized-access", "amqp:internal-error"

	oldLogin     = "AMQ229031: Unable to validate user from 127.0.0.1:39420. Username: user; SSL certificate subject DN: unavailable"
	noPermission = "AMQ229032: User: user does not have permission='SEND' on address "
)

// A recheck plays an Artemis that checks the login of an open connection again.
type recheck struct {
	refusing atomic.Bool  // until the Client logs in again
	asked    atomic.Int32 // calls of Credentials
	known    atomic.Pointer[string]
}

// recheck gives the Client Credentials. While the broker is refusing, it rejects each message, and refuses each link.
func (g *rig) recheck() *recheck {
	r := new(recheck)
	r.know(rigPassword)
	g.options.Credentials = func(context.Context) (user, password string, _ error) {
		r.asked.Add(1)
		r.refusing.Store(false)
		return "user", *r.known.Load(), nil
	}
	g.broker.Outcome = func(address string, _ []byte) []byte {
		if r.refusing.Load() && address != amqptest.Coordinator { // a coordinator needs no right
			return protocol.State{Outcome: protocol.Rejected, Condition: unauthorized, Description: oldLogin}.Encode()
		}
		return amqptest.Accepted()
	}
	g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
		switch {
		case !r.refusing.Load(), a.Address == amqptest.Coordinator:
			return amqptest.Answer{}
		case a.Address == "q":
			return amqptest.Answer{Refuse: unauthorized, Description: "AMQ119015: not authorized to create consumer, " + oldLogin}
		}
		return amqptest.Answer{Refuse: internalError, Description: oldLogin}
	}
	return r
}

func (r *recheck) know(password string) { r.known.Store(&password) }

func TestClientReconnectsIfItsLoginIsRefused(t *testing.T) {
	send := func(g *rig) error { return g.sendText("out", "a") }
	transact := func(g *rig) error {
		return g.Transact(g.within(time.Minute), func(tx *amqpjms.Tx) error {
			_, err := tx.Send(toQueue("out"), amqpjms.NewText("a"))
			return err
		})
	}
	type row struct {
		call  func(*rig) error
		again bool  // the call has its links already
		want  error // of the call that meets the refusal
	}
	withRigs(t, map[string]row{
		"Send on its link":      {send, true, amqpjms.ErrNotSent},
		"Send on a new link":    {send, false, nil},
		"Transact on its links": {transact, true, amqpjms.ErrNotSent},
		"Consume": {call: func(g *rig) error {
			return <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{UntilEmpty: true}, nil)
		}},
	}, func(t *testing.T, g *rig, row row) {
		r := g.recheck()
		g.dial()
		if row.again {
			require.NoError(t, row.call(g))
		}
		r.refusing.Store(true)
		require.ErrorIs(t, row.call(g), row.want)
		require.NoError(t, row.call(g))
		require.EqualValues(t, 1, g.Status().Reconnects)
		require.EqualValues(t, 2, r.asked.Load(), "once for each connection")
		require.Contains(t, g.logs.String(), "no longer accepts the login")
	})
}

func TestRefusedLoginCostsNoAttempt(t *testing.T) {
	o := &amqpjms.ConsumeOptions{Handlers: 4, Attempts: 1, Limit: 20}
	withRigs(t, map[string]func(*rig) error{
		"Consume": func(g *rig) error {
			return g.Consume(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, v amqpjms.View) error { return g.sendText("out", textIn(v)) })
		},
		"ConsumeTx": func(g *rig) error {
			return g.ConsumeTx(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
				_, err := tx.Send(toQueue("out"), amqpjms.NewText(textIn(v)))
				return err
			})
		},
	}, func(t *testing.T, g *rig, consume func(*rig) error) {
		r := g.recheck()
		g.dial()
		done := inBackground(func() error { return consume(g) })
		g.publish("q", "before")
		r.know("outdated")
		r.refusing.Store(true)
		g.publish("q", strings.Split("abcdefghijklmnopqrs", "")...)
		time.Sleep(time.Minute)
		require.ErrorIs(t, g.Status().Err, amqpjms.ErrUnauthorized)

		r.know(rigPassword)
		require.NoError(t, <-done)
		require.Len(t, g.stored("out"), o.Limit)
		require.NotContains(t, g.logs.String(), "given up")
	})
}

// requireConnectionStays checks that a send fails, and that the Client does not reconnect.
func (g *rig) requireConnectionStays(queue string) {
	g.t.Helper()
	requireFate(g.t, g.sendText(queue, "a"), amqpjms.ErrNotSent)
	time.Sleep(time.Minute)
	require.NoError(g.t, g.Status().Err)
	require.Zero(g.t, g.Status().Reconnects)
}

// A refused reconnect would stop such a Client for good.
func TestClientWithoutCredentialsKeepsItsConnection(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		r := g.recheck()
		g.options.Credentials = nil
		g.dial()
		require.NoError(t, g.sendText("old", "a"))
		r.refusing.Store(true)
		g.requireConnectionStays("old")
		g.requireConnectionStays("new")
	})
}

func TestClientKeepsItsConnectionForConsumerThatWouldLoseMessages(t *testing.T) {
	news := amqpjms.Topic.Named("news")
	type row struct {
		from  amqpjms.Consumer
		stays bool
	}
	withRigs(t, map[string]row{
		"pre-settled":       {amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}, true},
		"subscriber":        {amqpjms.Consumer{Destination: news}, true},
		"shared subscriber": {amqpjms.Consumer{Destination: news, Subscription: "all", Shared: true}, true},

		"queue":                     {fromQueue("q"), false},
		"durable subscriber":        {newsSubscriber(), false},
		"shared durable subscriber": {amqpjms.Consumer{Destination: news, Subscription: "all", Shared: true, Durable: true}, false},
	}, func(t *testing.T, g *rig, row row) {
		r := g.recheck()
		g.dial()
		require.NoError(t, g.sendText("old", "a"))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := inBackground(func() error {
			return g.Consume(ctx, row.from, nil, func(context.Context, amqpjms.View) error { return nil })
		})
		r.refusing.Store(true)
		if row.stays {
			g.requireConnectionStays("old")
			g.requireConnectionStays("new")
			stop()
			require.NoError(t, <-done)
		}
		require.NoError(t, g.sendText("new", "a"))
		require.EqualValues(t, 1, g.Status().Reconnects)
	})
}

func TestOtherRefusalsKeepTheConnection(t *testing.T) {
	type row struct{ product, condition, description string }
	const artemis = "apache-activemq-artemis"
	withRigs(t, map[string]row{
		"a missing right":                          {artemis, unauthorized, noPermission + "out"},
		"a forbidden name that quotes the refusal": {artemis, unauthorized, noPermission + oldLogin},
		"a missing name that quotes the refusal":   {artemis, "amqp:not-found", "AMQ119002: target address " + oldLogin + " does not exist"},
		"a router, whose own login is refused":     {"skupper-router", unauthorized, oldLogin},
	}, func(t *testing.T, g *rig, row row) {
		g.recheck()
		g.broker.Product, g.options.Peer = row.product, amqpjms.Artemis()
		g.answer("out", amqptest.Answer{Refuse: row.condition, Description: row.description})
		g.dial()
		g.requireConnectionStays("out")
	})
}
