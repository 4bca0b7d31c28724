package clienttest

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testtext"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlySendMarksCompressedTextAsBytes(t *testing.T) {
	type row struct{ stated, sent any }
	withRigs(t, map[string]row{
		"no kind":     {nil, int8(amqpjms.BytesMessage)},
		"stated kind": {int8(amqpjms.TextMessage), int8(amqpjms.BytesMessage)},
	}, func(t *testing.T, g *rig, row row) {
		contentType, encoding := "application/json", "gzip"
		m := amqp.NewMessage([]byte{0x1f, 0x8b, 8})
		m.Properties = &amqp.MessageProperties{ContentType: &contentType, ContentEncoding: &encoding}
		if row.stated != nil {
			m.Annotations = amqp.Annotations{amqpjms.AnnotationMessageKind: row.stated}
		}
		g.dial()
		g.broker.Publish("q", must(m.MarshalBinary()))
		o := amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), &o, func(ctx context.Context, v amqpjms.View) error {
			_, parts, err := v.Parts()
			assert.NoError(t, err)
			_, err = g.Send(ctx, toQueue("sent"), &parts)
			assert.NoError(t, err)
			assert.NoError(t, g.Resend(ctx, amqpjms.Queue.Named("resent"), v, nil))
			assert.NoError(t, g.Forward(ctx, amqpjms.Queue.Named("forwarded"), v))
			return amqpjms.Permanent(io.EOF)
		}))
		for queue, kind := range map[string]any{"sent": row.sent, "resent": row.stated, "forwarded": row.stated, "dead": row.stated} {
			got := g.stored(queue)
			require.Len(t, got, 1, queue)
			require.Equal(t, kind, got[0].Annotations[amqpjms.AnnotationMessageKind], queue)
			require.Equal(t, m.Data, got[0].Data, queue)
			require.Equal(t, &encoding, got[0].Properties.ContentEncoding, queue)
		}
	})
}

func TestSendLabelsTextSoThatJavaCanDecodeIt(t *testing.T) {
	rows := map[string]testtext.Case{}
	for _, c := range testtext.Cases() {
		rows[c.Name] = c
	}
	withRigs(t, rows, func(t *testing.T, g *rig, c testtext.Case) {
		g.dial()
		must(g.Send(t.Context(), toQueue("q"), c.Message))
		got := g.stored("q")[0]
		require.Equal(t, bytes.Join(c.Message.Body.Data, nil), bytes.Join(got.Data, nil))
		require.NotContains(t, g.logs.String(), "level=WARN")
		switch kind := got.Annotations[amqpjms.AnnotationMessageKind]; c.Result {
		case testtext.Text:
			require.NotEqual(t, int8(amqpjms.BytesMessage), kind)
			require.True(t, utf8.Valid(got.Data[0]) || kind == nil && strings.Contains(*got.Properties.ContentType, "charset="), kind)
		case testtext.Bytes:
			require.Equal(t, int8(amqpjms.BytesMessage), cmp.Or[any](kind, int8(amqpjms.BytesMessage)))
		}
	})
}
