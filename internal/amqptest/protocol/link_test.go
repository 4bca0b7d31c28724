package protocol

import (
	"testing"

	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// The expected bytes are those of [amqp 2.8.2] and [amqp 4.5.6].
func TestFramesOfARouter(t *testing.T) {
	var last [][]byte
	c := NewConn(nil, func(f Frame) { last, _ = fieldsOf(f.Body()) })
	c.maxFrame = MaxFrame
	unsettled := wire.AppendUbyte(nil, 0)
	l := c.newLink(0, nil, [][]byte{wire.AppendString(nil, "name"), uintOf(0), wire.AppendBoolean(nil, true), unsettled})

	l.Accept(Answer{})
	require.Equal(t, unsettled, last[3])
	l.Accept(Answer{Mixed: true})
	require.Equal(t, []byte{0x50, 2}, last[3])

	l.Deliver(Delivery{})
	require.Equal(t, []byte{0x40}, last[7])
	l.Deliver(Delivery{State: State{Transaction: "t"}})
	require.Equal(t, []byte("\x00\x53\x34\xd0\x00\x00\x00\x08\x00\x00\x00\x02\xa0\x01t\x40"), last[7])
}
