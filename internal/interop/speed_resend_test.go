//go:build interop && unix

package interop

import (
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// resend passes a message on as a retry does, with a changed property.
func (c clientSide) resend(b *testing.B, w traffic) cost {
	v := c.received(b, w)
	return w.each(b, func(n int64, _ []byte) error {
		return c.Resend(b.Context(), w.queue, v, &amqpjms.ResendOptions{Properties: []amqpjms.Entry{{Name: "n", Value: n}}})
	})
}

func (c clientSide) forward(b *testing.B, w traffic) cost {
	v := c.received(b, w)
	return w.each(b, func(int64, []byte) error { return c.Forward(b.Context(), w.queue, v) })
}

// received returns a message of the traffic, with an expiration, as a consumer reads it.
func (c clientSide) received(b *testing.B, w traffic) amqpjms.View {
	stamp := must(amqpjms.Producer{Peer: c.Peer(), Destination: w.queue, TimeToLive: time.Hour}.Stamp(time.Now(), amqpjms.NewID()))
	var raw amqpjms.RawMessage
	require.NoError(b, raw.Parse(must(amqpjms.Editor{}.Append(nil, stamp, c.message(0, make([]byte, w.size))))))
	return amqpjms.Consumer{Peer: c.Peer()}.ViewRaw(&raw, time.Now())
}
