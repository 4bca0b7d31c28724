package clienttest

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// Many brokers cannot run in these tests, so the Client must take whatever the specification lets them write.
func TestEverySpellingOfFramesWorks(t *testing.T) {
	for seed := range testsize.Pick(testsize.Short(75, 300), 5000) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := amqpjmstest.NewBroker()
				defer broker.Close()
				options := broker.Options()
				options.ClientID, options.Logger = "billing", slog.New(slog.DiscardHandler)
				options.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := broker.Options().DialContext(ctx, network, address)
					return &rewrittenConn{Conn: conn, rewrite: speller{rand.New(rand.NewPCG(uint64(seed), 0))}.value}, err
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				client, err := amqpjms.Dial(ctx, "amqp://user:secret@test", options)
				require.NoError(t, err)
				defer func() { require.NoError(t, client.Close(ctx)) }()
				useEveryFeature(ctx, t, client, broker)
				require.Zero(t, client.Status().Reconnects)
			})
		})
	}
}

func useEveryFeature(ctx context.Context, t *testing.T, client *amqpjms.Client, broker *amqpjmstest.Broker) {
	send := func(to amqpjms.Destination, color string) error {
		m := amqpjms.NewText(color)
		m.Properties = oneEntry("color", color)
		_, err := client.Send(ctx, amqpjms.Producer{Destination: to}, m)
		return err
	}
	drain := func(from amqpjms.Consumer) (texts []string) {
		require.NoError(t, client.Consume(ctx, from, &amqpjms.ConsumeOptions{UntilEmpty: true}, func(_ context.Context, v amqpjms.View) error {
			texts = append(texts, textIn(v))
			return nil
		}))
		return texts
	}
	orders, dead, one := fromQueue("orders"), fromQueue("dead"), &amqpjms.ConsumeOptions{Limit: 1}
	require.Equal(t, amqpjms.Artemis().Product, client.Peer().Product, "known properties are kept")

	// Sends and refusals.
	for _, color := range []string{"red", "green", "blue"} {
		require.NoError(t, send(orders.Destination, color))
	}
	for name, fault := range map[string]amqpjmstest.Fault{"missing": amqpjmstest.Missing, "refusing": amqpjmstest.Refusing} {
		broker.Fail(amqpjms.Queue.Named(name), fault)
		err := send(amqpjms.Queue.Named(name), "red")
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorAs(t, err, new(*amqp.Error))
	}

	// A job with a selector, and a dead letter.
	require.Equal(t, []string{"green"}, drain(amqpjms.Consumer{Destination: orders.Destination, Selector: "color = 'green'"}))
	require.NoError(t, client.Consume(ctx, orders, &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: dead.Destination}, func(context.Context, amqpjms.View) error {
		return amqpjms.Permanent(errors.New("bad color"))
	}))
	require.Equal(t, []string{"red"}, drain(dead))

	// A transaction that publishes to a durable subscription.
	news := newsSubscriber()
	require.Empty(t, drain(news))
	require.NoError(t, client.ConsumeTx(ctx, orders, one, func(_ context.Context, tx *amqpjms.Tx, v amqpjms.View) error {
		return tx.Resend(news.Destination, v, nil)
	}))
	require.Equal(t, []string{"blue"}, drain(news))
	require.NoError(t, client.Unsubscribe(ctx, news))

	// A request.
	answered := inBackground(func() error {
		return client.Consume(ctx, orders, one, func(ctx context.Context, v amqpjms.View) error {
			return client.Reply(ctx, v, amqpjms.NewText("price of "+textIn(v)))
		})
	})
	reply, err := client.Request(ctx, toQueue("orders"), amqpjms.NewText("apples"))
	require.NoError(t, err)
	require.Equal(t, "price of apples", textIn(reply))
	require.NoError(t, <-answered)
	require.Empty(t, drain(orders))
}

func TestDroppedFilterDoesNotCountAsAccepted(t *testing.T) {
	filter := func(value []byte) []byte { return append(wire.AppendDescriptor(nil, 0x468c00000004), value...) }
	odd, selector := filter([]byte(oddValues()[0])), filter(wire.AppendString(nil, "a = 1"))
	type row struct {
		stated map[string][]byte
		want   error
	}
	withRigs(t, map[string]row{
		"undecodable selector":            {map[string][]byte{"jms-selector": odd}, amqpjms.ErrUnsupported},
		"only another undecodable filter": {map[string][]byte{"other": odd}, amqpjms.ErrUnsupported},
		"selector beside that filter":     {map[string][]byte{"other": odd, "jms-selector": selector}, nil},
	}, func(t *testing.T, g *rig, r row) {
		g.answer("q", amqptest.Answer{Filters: amqptest.Fields(r.stated)})
		g.dial()
		g.publish("q", "x")
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), Selector: "a = 1"}
		require.ErrorIs(t, <-g.consume(from, &amqpjms.ConsumeOptions{Limit: 1}, nil), r.want)
		require.Equal(t, r.want == nil, g.handled.String() == "x")
	})
}

// rewriteFields lets edit change the fields of one kind of performative from the broker.
func (g *rig) rewriteFields(performative uint64, edit func(fields [][]byte)) {
	rewrite := func(r *wire.Reader) []byte {
		code, _ := r.Descriptor()
		outer, n := r.List()
		fields := make([][]byte, n)
		for i := range fields {
			fields[i] = r.Value()
		}
		r.Leave(outer)
		if code == performative {
			edit(fields)
		}
		return describedList(code, fields...)
	}
	g.wrapSockets(func(conn net.Conn) net.Conn { return &rewrittenConn{Conn: conn, rewrite: rewrite} })
}

func describedList(code uint64, fields ...[]byte) []byte {
	list := append(wire.Begin(nil), slices.Concat(fields...)...)
	return append(wire.AppendDescriptor(nil, code), wire.End(list, 0, wire.List, len(fields))...)
}

// SwiftMQ answers a drain in this way.
func TestFlowWithoutNextIncomingID(t *testing.T) {
	withRigs(t, map[string]bool{"job": false, "pre-settled stop": true}, func(t *testing.T, g *rig, preSettled bool) {
		g.rewriteFields(0x13, func(flow [][]byte) { flow[0] = wire.AppendNull(nil) })
		g.answer("q", amqptest.Answer{PreSettles: preSettled})
		g.dial()
		g.publish("q", "1", "2", "3")
		ctx, stop := context.WithCancel(g.within(time.Minute))
		defer stop()
		var texts []string
		from := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: preSettled}
		require.NoError(t, g.Consume(ctx, from, &amqpjms.ConsumeOptions{UntilEmpty: !preSettled}, func(_ context.Context, v amqpjms.View) error {
			if preSettled {
				stop()
			}
			time.Sleep(time.Second)
			texts = append(texts, textIn(v))
			return nil
		}))
		require.Equal(t, []string{"1", "2", "3"}, texts)
	})
}

func TestTransactionsMustSpanSessions(t *testing.T) {
	const local, perSession, spanning = "amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"
	type row struct {
		offered []string
		want    error
	}
	withRigs(t, map[string]row{
		"nothing":          {nil, nil},
		"neither":          {[]string{local}, nil},
		"both":             {[]string{local, perSession, spanning}, nil},
		"only spanning":    {[]string{spanning}, nil},
		"only per session": {[]string{local, perSession}, amqpjms.ErrUnsupported},
		"a similar name":   {[]string{perSession, spanning + "-not"}, amqpjms.ErrUnsupported},
	}, func(t *testing.T, g *rig, r row) {
		const attach, target, coordinator = 0x12, 6, 0x30
		offered := wire.BeginArray(nil, wire.Symbol)
		for _, capability := range r.offered {
			offered = wire.AppendElement(offered, capability)
		}
		offered = wire.End(offered, 0, wire.Array, len(r.offered))
		g.rewriteFields(attach, func(fields [][]byte) {
			if bytes.HasPrefix(fields[target], wire.AppendDescriptor(nil, coordinator)) {
				fields[target] = describedList(coordinator, offered)
			}
		})
		g.dial()
		g.publish("q", "x")
		require.ErrorIs(t, g.transact(func(*amqpjms.Tx) error { return nil }), r.want)
		require.ErrorIs(t, <-g.consumeTx(amqpjms.ConsumeOptions{Limit: 1, Attempts: 1}, relay), r.want)
		require.Equal(t, r.want != nil, slices.Contains(g.queued("q"), "x"))
	})
}
