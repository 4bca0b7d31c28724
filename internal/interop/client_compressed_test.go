//go:build interop

package interop

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestClientSendsCompressedTextAsBytes(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	must(w.Write([]byte(`{"customer":7}`)))
	require.NoError(t, w.Close())
	on(t, func(t *testing.T, s *site) {
		c, q, app := s.service(t), s.node(t, "queue"), startApp(t, s.url())
		m := &amqpjms.Message{Body: amqpjms.Body{ContentEncoding: "gzip", Data: [][]byte{packed.Bytes()}}}
		for _, contentType := range []string{"text/xml; charset=utf-16", "application/json"} {
			m.Body.ContentType = contentType
			c.send(t, q.producer(), m)
			require.Equal(t, "bytes "+hex.EncodeToString(packed.Bytes()), app.receive(t, q.jms).Body.String(), contentType)
		}
		toGo := s.node(t, "go")
		c.send(t, toGo.producer(), m)
		got, err := c.mailbox(t, toGo.consumer()).next(t).Payload()
		require.NoError(t, err)
		require.Equal(t, packed.Bytes(), got)
	}, installed()...)
}
