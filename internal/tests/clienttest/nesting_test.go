package clienttest

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// nestedText returns a text inside so many lists, and its shortest encoding [amqp 1.6.22].
func nestedText(depth int) (value any, encoded []byte) {
	value, encoded = "a", []byte{0xa1, 1, 'a'}
	for range depth {
		head := []byte{0xc0, byte(1 + len(encoded)), 1}
		if 1+len(encoded) > 0xff {
			head = append(binary.BigEndian.AppendUint32([]byte{0xd0}, uint32(4+len(encoded))), 0, 0, 0, 1)
		}
		value, encoded = []any{value}, slices.Concat(head, encoded)
	}
	return value, encoded
}

// go-amqp decodes only 63 levels, so no path of the Client may pass a message through it.
func TestDeeplyNestedMessageStaysWhole(t *testing.T) {
	withRigs(t, map[string]int{"64": 64, "65": 65, "100": 100}, func(t *testing.T, g *rig, depth int) {
		g.dial()
		value, encoded := nestedText(depth)
		requireWhole := func(v amqpjms.View) {
			t.Helper()
			require.True(t, bytes.HasSuffix(v.Encoded(), encoded), "%x", v.Encoded())
			require.Equal(t, value, must(v.Object()))
		}
		take := func(queue string, result error) (taken amqpjms.View) {
			t.Helper()
			o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: deadQueue()}
			require.NoError(t, g.Consume(g.within(time.Minute), fromQueue(queue), o, func(_ context.Context, v amqpjms.View) error {
				taken = v
				return result
			}))
			requireWhole(taken)
			return taken
		}
		ctx, queue := t.Context(), amqpjms.Queue.Named

		must(g.Send(ctx, toQueue("sent"), &amqpjms.Message{Body: must(amqpjms.ObjectBody(value))}))
		require.NoError(t, g.Forward(ctx, queue("forwarded"), take("sent", nil)))
		require.NoError(t, g.Resend(ctx, queue("resent"), take("forwarded", nil), nil))
		resent := take("resent", nil)
		require.NoError(t, g.Transact(ctx, func(tx *amqpjms.Tx) error { return tx.Forward(queue("committed"), resent) }))
		take("committed", amqpjms.Permanent(io.EOF))
		requireWhole(must(g.list())[0].View)
		require.Equal(t, 1, must(g.replay(nil)))

		var stored amqpjms.RawMessage
		require.NoError(t, stored.Parse(slices.Clone(take("committed", nil).Encoded())))
		stamp, parts, err := amqpjms.Consumer{}.ViewRaw(&stored, time.Now()).Parts()
		require.NoError(t, err)
		require.NoError(t, stored.Parse(must(amqpjms.Editor{}.Append(nil, stamp, &parts))))
		requireWhole(amqpjms.Consumer{}.ViewRaw(&stored, time.Now()))
	})
}
