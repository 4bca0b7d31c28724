package clienttest

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlySendMarksCompressedTextAsBytes(t *testing.T) {
	type row struct{ stated, sent any }
	withRigs(t, map[string]row{
		"no kind":     {nil, int8(amqpjms.BytesMessage)},
		"stated kind": {int8(amqpjms.TextMessage), int8(amqpjms.TextMessage)},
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

func TestCompressedDataMarkedAsTextWarns(t *testing.T) {
	const text = `{"customer":"Zoë"}`
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	must(io.WriteString(w, text))
	require.NoError(t, w.Close())
	asData := must(amqpjms.TextDataBody(text))
	_, parts, err := viewAsReceived(&amqp.Message{Annotations: amqp.Annotations{amqpjms.AnnotationMessageKind: int8(amqpjms.TextMessage)}, Data: asData.Data}).Parts()
	require.NoError(t, err)

	type row struct {
		body     amqpjms.Body
		encoding string
		data     []byte
		warnings int // in two calls
	}
	withRigs(t, map[string]row{
		"TextDataBody":              {asData, "gzip", packed.Bytes(), 1},
		"Parts of a text":           {parts.Body, "gzip", packed.Bytes(), 1},
		"another compression":       {asData, "ZSTD", []byte{0x28, 0xb5, 0x2f, 0xfd}, 1},
		"inflated text":             {asData, "gzip", []byte(text), 0},
		"Spring's content-encoding": {asData, "UTF-8", []byte(text), 0},
		"a charset as the encoding": {asData, "ISO-8859-1", []byte("Zo\xeb"), 0},
		"BytesBody":                 {amqpjms.BytesBody(nil), "gzip", packed.Bytes(), 0},
		"no kind, so sent as bytes": {amqpjms.Body{ContentType: "application/json"}, "gzip", packed.Bytes(), 0},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		m := &amqpjms.Message{Body: r.body}
		m.Body.ContentEncoding, m.Body.Data = r.encoding, [][]byte{r.data}
		must(g.Send(t.Context(), toQueue("q"), m))
		must(g.Send(t.Context(), toQueue("q"), m))
		require.Equal(t, r.warnings, strings.Count(g.logs.String(), "level=WARN"))
		require.Equal(t, r.warnings, strings.Count(g.logs.String(), "compressed data is marked as text"))
		require.Equal(t, m.Body.Data, g.stored("q")[1].Data)
	})
}
