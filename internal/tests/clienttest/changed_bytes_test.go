package clienttest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func (g *rig) publishBytes(address string, count int) {
	for i := range count {
		g.broker.Publish(address, must(amqp.NewMessage(fmt.Appendf(nil, "secret %d", i)).MarshalBinary()))
	}
}

// scramble changes bytes in place, and never changes them back.
func scramble(b []byte) { b[0]++ }

func byteReaders() map[string]func(amqpjms.View) ([]byte, error) {
	return map[string]func(amqpjms.View) ([]byte, error){"Bytes": amqpjms.View.Bytes, "Payload": amqpjms.View.Payload}
}

// decryptInPlace returns a handler that notes its bytes, changes them, and fails.
func (g *rig) decryptInPlace(read func(amqpjms.View) ([]byte, error)) func(amqpjms.View) error {
	return func(v amqpjms.View) error {
		b := must(read(v))
		fmt.Fprintf(&g.handled, "%s", b)
		scramble(b)
		return errors.New("bad row")
	}
}

func TestWriteDamagesNoRetryOrDeadLetter(t *testing.T) {
	for name, read := range byteReaders() {
		t.Run(name, func(t *testing.T) {
			withRigs(t, everyConsume(), func(t *testing.T, g *rig, consume consumeFunc) {
				g.dial()
				g.publishBytes("q", 1)
				o := amqpjms.ConsumeOptions{Limit: 1, Attempts: 2, DeadLetter: amqpjms.Queue.Named("dead")}
				require.NoError(t, <-consume(g, fromQueue("q"), o, g.decryptInPlace(read)))
				require.Equal(t, "secret 0 secret 0", g.handled.String())
				require.Equal(t, "secret 0", string(g.stored("dead")[0].GetData()))
			})
		})
	}
}

func TestWriteDamagesNoRetryOfWorkers(t *testing.T) {
	withRigs(t, byteReaders(), func(t *testing.T, g *rig, read func(amqpjms.View) ([]byte, error)) {
		g.publishBytes("q", 1)
		g.broker.Publish("q", must((&amqp.Message{Value: []byte("value"), Annotations: amqp.Annotations{"x-opt-jms-msg-type": int8(3)}}).MarshalBinary()))
		w := &amqpjms.Workers{Handlers: 1, Held: 1, Retries: 1, Logger: g.options.Logger}
		err := w.Run(g.within(time.Minute), g.ownReceiver(fromQueue("q")), func(_ context.Context, v amqpjms.View) (amqpjms.Outcome, error) {
			return 0, g.decryptInPlace(read)(v)
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, "secret 0 secret 0 value value", g.handled.String())
	})
}

func TestBatchThatDecryptsInPlace(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publishBytes("q", 100)
		o := &amqpjms.ConsumeOptions{Limit: 100, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, g.ConsumeBatches(g.within(time.Hour), fromQueue("q"), o, func(_ context.Context, batch []amqpjms.View) (err error) {
			for _, v := range batch {
				b := must(v.Bytes())
				if b[0] != 's' || string(b) == "secret 42" {
					err = amqpjms.Permanent(errors.New("cannot decrypt"))
				}
				scramble(b)
			}
			return err
		}))
		require.Len(t, g.stored("dead"), 1)
		require.Equal(t, "secret 42", string(g.stored("dead")[0].GetData()))
	})
}

func TestOnlyAHandlersPayloadAndBytesAreCopies(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publishBytes("q", 1)
		var v amqpjms.View
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, func(_ context.Context, got amqpjms.View) error {
			v = got
			return nil
		}))
		last := func(b []byte) *byte { return &b[len(b)-1] }
		require.Same(t, last(v.Encoded()), last(must(v.Body()).Data[0]))

		own := viewAsReceived(amqp.NewMessage([]byte("x")))
		for name, read := range byteReaders() {
			require.NotSame(t, last(v.Encoded()), last(must(read(v))), name)
			require.Same(t, last(own.Encoded()), last(must(read(own))), name)
		}
	})
}

// Classic's jms transformer writes the emoji as two surrogates, which Payload and Text join.
func TestReadingAndPassingOnChangeNoBytes(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.classic()
		g.dial()
		contentType := "application/json"
		m := amqp.NewMessage([]byte("\"\xed\xa0\xbd\xed\xb8\x80\""))
		m.Header = &amqp.MessageHeader{TTL: time.Hour, DeliveryCount: 1}
		m.Properties = &amqp.MessageProperties{ContentType: &contentType}
		m.ApplicationProperties = map[string]any{"_AMQ_DUPL_ID": "1", "kept": "2"}
		g.broker.Publish("q", must(m.MarshalBinary()))
		o := deadAfter(3)
		g.consume(fromQueue("q"), &o, func(ctx context.Context, v amqpjms.View) error {
			fmt.Fprint(&g.handled, string(must(v.Payload())), textIn(v))
			out := amqpjms.Queue.Named("out")
			return errors.Join(g.Forward(ctx, out, v), g.Resend(ctx, out, v, nil), errors.New("not now"))
		})
		time.Sleep(time.Minute)
		require.Equal(t, 6, strings.Count(g.handled.String(), "😀"))
		require.Len(t, g.stored("out"), 6)
		require.Len(t, g.stored("dead"), 1)
	})
}
