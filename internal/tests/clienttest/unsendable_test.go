package clienttest

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A failedSend holds the broker and the arguments for a call that fails. Its destination is the queue q.
type failedSend struct {
	calls   string // the names of the calls that fail, from sendingCalls
	says    string // a part of the error, which shows that the call has failed for the intended cause
	product string // Artemis by default
	answer  amqptest.Answer
	outcome []byte
	outage  time.Duration

	producer amqpjms.Producer
	message  amqpjms.Message
	received string // encoded; a short text by default
	options  amqpjms.ResendOptions
}

const (
	producingCalls = "Send SendAll Request Tx.Send "
	composingCalls = producingCalls + "Reply Tx.Reply "
	resendingCalls = "Resend Tx.Resend "
	passingCalls   = resendingCalls + "Forward Tx.Forward "
	allCalls       = composingCalls + passingCalls
)

func encodedAs(m amqp.Message) string {
	m.Header, m.Value = &amqp.MessageHeader{Durable: true}, cmp.Or[any](m.Value, "apples")
	return string(must(m.MarshalBinary()))
}

func oneEntry(name string, value any) []amqpjms.Entry {
	return []amqpjms.Entry{{Name: name, Value: value}}
}

// sendingCalls returns every way to send a message, by name.
func (f failedSend) sendingCalls(ctx context.Context, g *rig) map[string]func() error {
	p, m, queue := f.producer, &f.message, "q"
	p.Destination = cmp.Or(p.Destination, amqpjms.Queue.Named(queue))
	var raw amqpjms.RawMessage
	require.NoError(g.t, raw.Parse([]byte(cmp.Or(f.received, encodedAs(amqp.Message{})))))
	v := amqpjms.Consumer{Peer: amqpjms.Artemis()}.ViewRaw(&raw, time.Now())
	request := viewAsReceived(&amqp.Message{Value: "?", Properties: &amqp.MessageProperties{ReplyTo: &queue}})
	inTx := func(add func(*amqpjms.Tx) error) func() error {
		return func() error { return g.Transact(ctx, add) }
	}
	return map[string]func() error{
		"Send":       func() error { _, err := g.Send(ctx, p, m); return err },
		"SendAll":    func() error { _, err := g.SendAll(ctx, p, []*amqpjms.Message{m}); return err },
		"Request":    func() error { _, err := g.Request(ctx, p, m); return err },
		"Reply":      func() error { return g.Reply(ctx, request, m) },
		"Resend":     func() error { return g.Resend(ctx, p.Destination, v, &f.options) },
		"Forward":    func() error { return g.Forward(ctx, p.Destination, v) },
		"Tx.Send":    inTx(func(tx *amqpjms.Tx) error { _, err := tx.Send(p, m); return err }),
		"Tx.Reply":   inTx(func(tx *amqpjms.Tx) error { return tx.Reply(request, m) }),
		"Tx.Resend":  inTx(func(tx *amqpjms.Tx) error { return tx.Resend(p.Destination, v, &f.options) }),
		"Tx.Forward": inTx(func(tx *amqpjms.Tx) error { return tx.Forward(p.Destination, v) }),
	}
}

// eachFailedSend makes each call of each row on a new Client, and passes its error to check.
func eachFailedSend(t *testing.T, rows map[string]failedSend, check func(*testing.T, error)) {
	for name, f := range rows {
		for call := range strings.FieldsSeq(f.calls) {
			t.Run(name+"/"+call, func(t *testing.T) {
				withRig(t, func(t *testing.T, g *rig) {
					g.broker.Product = cmp.Or(f.product, g.broker.Product)
					g.broker.Answer = func(a amqptest.Attach) amqptest.Answer {
						if strings.HasSuffix(a.Address, "q") {
							return f.answer
						}
						return amqptest.Answer{}
					}
					if f.outcome != nil {
						g.broker.Outcome = func(string, []byte) []byte { return f.outcome }
					}
					g.dial()
					if f.outage > 0 {
						g.crash()
						time.AfterFunc(f.outage, func() { g.down.Store(false) })
					}
					err := f.sendingCalls(g.within(time.Minute), g)[call]()
					require.ErrorContains(t, err, f.says)
					require.NotErrorIs(t, err, amqpjms.ErrPermanent)
					check(t, err)
				})
			})
		}
	}
}

func TestFaultsOfTheMessageAreUnsendable(t *testing.T) {
	const classic, native = "ActiveMQ", "JMS_AMQP_NATIVE"
	long, qualified, past := strings.Repeat("x", 70_000), "address::queue", time.UnixMilli(1000)
	soon := time.Date(2000, 1, 1, 0, 0, 1, 0, time.UTC) // a bubble starts at midnight
	notNative := encodedAs(amqp.Message{ApplicationProperties: map[string]any{native: 1.5}})
	eachFailedSend(t, map[string]failedSend{
		"text cut in a rune":    {calls: composingCalls, says: "UTF-8", message: *amqpjms.NewText("né"[:2])},
		"invalid group":         {calls: composingCalls, says: "UTF-8", message: amqpjms.Message{GroupID: amqpjms.Some("\xff")}},
		"invalid property name": {calls: composingCalls, says: "a b", message: amqpjms.Message{Properties: oneEntry("a b", 1)}},
		"wrong property type":   {calls: composingCalls, says: "want", message: amqpjms.Message{Properties: oneEntry("p", struct{}{})}},
		"reserved annotation":   {calls: composingCalls, says: "directly", message: amqpjms.Message{Annotations: oneEntry("x-opt-jms-dest", 1)}},
		"mixed body":            {calls: composingCalls, says: "mixed", message: amqpjms.Message{Body: amqpjms.Body{Value: "a", Data: [][]byte{{1}}}}},
		"incomplete body":       {calls: composingCalls, says: "whole messages", message: amqpjms.Message{More: 1}},

		"over the link's limit": {calls: allCalls, says: "at most 1000", answer: amqptest.Answer{MaxMessage: 1000},
			message: *amqpjms.NewText(long), received: encodedAs(amqp.Message{Value: long})},
		"body over a transaction's limit": {calls: "Tx.Send", says: "64 MiB",
			message: amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, 64<<20+1))}},
		"message over a transaction's limit": {calls: "Tx.Send", says: "64 MiB",
			message: amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, 64<<20))}},

		"value that the broker cannot handle": {calls: allCalls, says: native, product: classic,
			message: amqpjms.Message{Properties: oneEntry(native, amqpjms.ValueOf(native, 1.5))}, received: notNative},
		"such a value beside a new property": {calls: resendingCalls, says: native, product: classic,
			received: notNative, options: amqpjms.ResendOptions{Properties: oneEntry("retries", 1)}},
		"long message id": {calls: producingCalls + passingCalls, says: "64 KiB", product: classic,
			message:  amqpjms.Message{MessageID: must(amqpjms.IDFrom(long))},
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{MessageID: long}})},
		"long received user id": {calls: passingCalls, says: "64 KiB", product: classic,
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{UserID: []byte(long)}})},
		"such a user id beside a new message id": {calls: resendingCalls, says: "64 KiB", product: classic,
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{UserID: []byte(long)}}),
			options:  amqpjms.ResendOptions{MessageID: amqpjms.NewID()}},
		"annotation with the name of a new property": {calls: resendingCalls, says: `annotation "retries"`, product: classic,
			received: encodedAs(amqp.Message{Annotations: amqp.Annotations{"retries": []any{amqp.Symbol("s")}}}),
			options:  amqpjms.ResendOptions{Properties: oneEntry("retries", 1)}},

		"malformed delivery time": {calls: passingCalls, says: "x-opt-delivery-time",
			received: encodedAs(amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-time": "noon"}})},
		"relative delay without a start": {calls: "Forward Tx.Forward", says: "is missing",
			received: encodedAs(amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-delay": int64(5)}})},
		"malformed field":       {calls: passingCalls, says: "at byte", received: "\x00\x53\x73\xc0\x02\x01\x3f" + "\x00\x53\x77\x40"},
		"malformed annotations": {calls: passingCalls, says: "at byte", received: "\x00\x53\x72\xc1\x03\x02\x3f\x3f" + "\x00\x53\x77\x40"},
		"truncated body":        {calls: resendingCalls, says: "at byte", received: "\x00\x53\x77\xa1\x05ab"},
		"reply-to that cannot work": {calls: resendingCalls, says: "cannot work", product: classic,
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{ReplyTo: &qualified}})},
		"expired": {calls: resendingCalls, says: "has expired",
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &past}})},
		"expires before the retry": {calls: resendingCalls, says: "would expire", options: amqpjms.ResendOptions{DeliveryDelay: time.Hour},
			received: encodedAs(amqp.Message{Properties: &amqp.MessageProperties{AbsoluteExpiryTime: &soon}})},
	}, func(t *testing.T, err error) {
		require.ErrorIs(t, err, amqpjms.ErrUnsendable)
		requireFate(t, err, amqpjms.ErrNotSent)
		require.ErrorContains(t, err, `not sent to queue "q"`)
	})
}

func TestOtherFaultsAreNotUnsendable(t *testing.T) {
	const classic, native = "ActiveMQ", "JMS_AMQP_NATIVE"
	long := strings.Repeat("x", 70_000)
	setting := func(name string, value any) amqpjms.ResendOptions {
		return amqpjms.ResendOptions{Properties: oneEntry(name, value)}
	}
	eachFailedSend(t, map[string]failedSend{
		"outage":             {calls: allCalls, says: "deadline", outage: time.Hour},
		"blocked queue":      {calls: allCalls, says: "not sent", answer: amqptest.Answer{Blocked: true}},
		"full queue":         {calls: allCalls, says: "resource-limit", outcome: amqptest.RejectedWith("amqp:resource-limit-exceeded")},
		"missing queue":      {calls: producingCalls + passingCalls, says: "not-found", answer: amqptest.Answer{Refuse: "amqp:not-found"}},
		"missing permission": {calls: allCalls, says: "unauthorized", answer: amqptest.Answer{Refuse: "amqp:unauthorized-access"}},
		"refused size":       {calls: allCalls, says: "size-exceeded", outcome: amqptest.RejectedWith("amqp:link:message-size-exceeded")},
		"released":           {calls: allCalls, says: "released", outcome: amqptest.Released()},

		"invalid destination": {calls: producingCalls + passingCalls, says: "UTF-8", producer: toQueue("\xff")},
		"unnamed destination": {calls: producingCalls + passingCalls, says: "name", producer: toQueue("")},
		"invalid priority":    {calls: producingCalls, says: "priority", producer: amqpjms.Producer{Priority: amqpjms.Some[uint8](10)}},
		"long user id":        {calls: producingCalls, says: "64 KiB", product: classic, producer: amqpjms.Producer{UserID: long}},
		"negative time to live": {calls: producingCalls + resendingCalls, says: "time to live",
			producer: amqpjms.Producer{TimeToLive: -1}, options: amqpjms.ResendOptions{TimeToLive: -1}},
		"time to live used up by an outage": {calls: "Resend", says: "has expired", outage: 10 * time.Second,
			options: amqpjms.ResendOptions{TimeToLive: time.Second}},
		"no scheduler": {calls: producingCalls + resendingCalls, says: "schedulerSupport", product: classic,
			producer: amqpjms.Producer{DeliveryDelay: time.Hour}, options: amqpjms.ResendOptions{DeliveryDelay: time.Hour}},
		"not due, and the broker cannot delay": {calls: passingCalls, says: "cannot delay (ClientOptions.Peer)", product: "unknown",
			received: encodedAs(amqp.Message{Annotations: amqp.Annotations{"x-opt-delivery-time": int64(1 << 41)}})},

		"option of the wrong type":  {calls: resendingCalls, says: "want", options: setting("p", struct{}{})},
		"option with invalid UTF-8": {calls: resendingCalls, says: "UTF-8", options: setting("p", amqpjms.ValueOf("p", "\xff"))},
		"malformed option":          {calls: resendingCalls, says: "0x3f", options: setting("p", amqpjms.RawValue{0x3f})},
		"option that the broker cannot handle": {calls: resendingCalls, says: native, product: classic,
			options: setting(native, amqpjms.ValueOf(native, 1.5))},
		"long id as an option": {calls: resendingCalls, says: "64 KiB", product: classic,
			options: amqpjms.ResendOptions{MessageID: must(amqpjms.IDFrom(long))}},
	}, func(t *testing.T, err error) {
		require.NotErrorIs(t, err, amqpjms.ErrUnsendable)
	})
}

func TestSendAllBlamesOnlyTheUnsendableMessage(t *testing.T) {
	withRigs(t, map[string]string{"invalid": "\xff", "too large": strings.Repeat("x", 1000)}, func(t *testing.T, g *rig, bad string) {
		g.answer("q", amqptest.Answer{MaxMessage: 1000})
		g.dial()
		results, err := g.SendAll(t.Context(), toQueue("q"), []*amqpjms.Message{amqpjms.NewText("a"), amqpjms.NewText(bad), amqpjms.NewText("b")})
		require.ErrorIs(t, err, amqpjms.ErrUnsendable)
		for i, r := range results {
			requireFate(t, r.Err, amqpjms.ErrNotSent)
			require.Equal(t, i == 1, errors.Is(r.Err, amqpjms.ErrUnsendable), "message %d", i)
		}
	})
}

func TestFullTransactionIsNotTheMessagesFault(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		half := &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, 32<<20))}
		err := g.Transact(t.Context(), func(tx *amqpjms.Tx) error {
			must(tx.Send(toQueue("q"), half))
			_, err := tx.Send(toQueue("q"), half)
			return err
		})
		require.ErrorContains(t, err, "64 MiB")
		require.NotErrorIs(t, err, amqpjms.ErrUnsendable)
	})
}

func TestMissingMessageIsNotUnsendable(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		q := toQueue("q")
		_, errSend := g.Send(t.Context(), q, nil)
		errResend := g.Resend(t.Context(), q.Destination, amqpjms.View{}, nil)
		errForward := g.Forward(t.Context(), q.Destination, amqpjms.View{})
		for _, err := range []error{errSend, errResend, errForward} {
			requireFate(t, err, amqpjms.ErrNotSent)
			require.NotErrorIs(t, err, amqpjms.ErrUnsendable)
		}
	})
}
