package amqpjms

import (
	"bytes"
	"net"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

// A settleModeConn counts the attaches that ask for unsettled, and makes the broker answer with mode.
type settleModeConn struct {
	net.Conn
	mode  amqp.SenderSettleMode
	asked int
}

func (c *settleModeConn) Write(frame []byte) (int, error) {
	unsettled := []byte{0x41, 0x50, 0} // role receiver, and snd-settle-mode
	if bytes.Contains(frame, unsettled) {
		c.asked++
	}
	return c.Conn.Write(bytes.Replace(frame, unsettled, []byte{0x41, 0x50, byte(c.mode)}, 1))
}

// Not run against Qpid C++, for which the mode matters.
func TestSubscribersAskForUnsettled(t *testing.T) {
	topic := Destination{Kind: Topic, Name: "news"}
	for _, row := range []struct {
		name          string
		consumer      Consumer
		answer        amqp.SenderSettleMode
		asked, closed int
	}{
		{"peer agrees", Consumer{Peer: able(), Destination: topic}, amqp.SenderSettleModeUnsettled, 1, 0},
		{"peer answers mixed", Consumer{Peer: able(), Destination: topic}, amqp.SenderSettleModeMixed, 1, 1},
		{"pre-settled", Consumer{Peer: able(), Destination: topic, PreSettled: true}, amqp.SenderSettleModeMixed, 0, 0},
		{"durable", durableConsumer(), amqp.SenderSettleModeMixed, 0, 0},
	} {
		t.Run(row.name, func(t *testing.T) {
			b := new(amqptest.Broker)
			tap := &settleModeConn{Conn: b.Dial(), mode: row.answer}
			conn, err := amqp.NewConn(t.Context(), tap, nil)
			require.NoError(t, err)
			defer conn.Close()
			session, err := conn.NewSession(t.Context(), nil)
			require.NoError(t, err)
			l, err := row.consumer.Link(1)
			require.NoError(t, err)
			options, err := l.ReceiverOptions()
			require.NoError(t, err)
			r, err := newReceiver(t.Context(), session, l, options)
			require.NoError(t, err)
			b.Publish("news", encodedText("a"))
			m, err := r.Receive(t.Context(), nil)
			require.NoError(t, err)
			require.Equal(t, "a", m.Value)
			require.Equal(t, row.asked, tap.asked)
			require.Equal(t, row.closed, performatives(t, b)["detach closed"])
		})
	}
}
