//go:build interop

package interop

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// encodedFeatures returns rows for what gateways and plugins do: forward, write and change messages.
func encodedFeatures() []feature {
	return []feature{
		{name: "Forwarder.Forward: JMS to Go to JMS", run: func(t *testing.T, s *site) diff {
			return relayed(t, s, "red", func(m received, to node) {
				out, err := amqpjms.Forwarder{From: s.broker.peer, To: s.broker.peer}.Forward(m.Message, time.Now())
				require.NoError(t, err)
				s.transmit(t, to.destination, out)
			})
		}},
		{name: "Forwarder.Append: JMS to Go to JMS", run: func(t *testing.T, s *site) diff {
			return relayed(t, s, "red", func(m received, to node) {
				out, err := amqpjms.Forwarder{From: s.broker.peer, To: s.broker.peer}.Append(nil, m.encoded, time.Now())
				require.NoError(t, err)
				s.transmitEncoded(t, to, out)
			})
		}},
		{name: "Change: JMS to Go to JMS", run: func(t *testing.T, s *site) diff {
			return relayed(t, s, "green", func(m received, to node) {
				out, err := amqpjms.Change{ApplicationProperties: []amqpjms.Entry{{Name: "color", Value: "green"}}}.AppendTo(nil, m.raw)
				require.NoError(t, err)
				s.transmitEncoded(t, to, out)
			})
		}},
		{name: "Editor.Append: Go to JMS", run: appendedToJMS},
		{name: "AppendExplicit, no header: Go to JMS", run: explicitToJMS},
	}
}

// relayed passes a red message from the JMS application back to it, on another queue.
func relayed(t *testing.T, s *site, wantColor string, relay func(m received, to node)) (d diff) {
	from, to := s.node(t, "from"), s.node(t, "to")
	sent := s.app.send(t, from.jms, message{Body: new(jms("é")), DeliveryMode: s.jmsMode(), Priority: new(7), Properties: []property{{"color", jms("red")}}})
	relay(s.client.receive(t, from), to)
	got := s.app.receive(t, to.jms)
	d.want("JMSMessageID", sent.JMSMessageID, got.JMSMessageID)
	d.want("JMSTimestamp", sent.JMSTimestamp, got.JMSTimestamp)
	d.want("JMSDeliveryMode", sent.JMSDeliveryMode, got.JMSDeliveryMode)
	d.want("JMSPriority", jms(int32(7)), got.JMSPriority)
	d.want("the color", jms(wantColor), got.Properties["color"])
	d.want("the body", jms("é"), got.Body)
	return d
}

func appendedToJMS(t *testing.T, s *site) (d diff) {
	q, now := s.node(t, "queue"), time.Now()
	stamp, err := s.producer(q).Stamp(now, amqpjms.ID{})
	require.NoError(t, err)
	out, err := s.writer().Append(nil, stamp, &amqpjms.Message{
		Type: amqpjms.Some("order"), Body: must(amqpjms.TextBody("é")), Properties: []amqpjms.Entry{{Name: "n", Value: int16(3)}},
	})
	require.NoError(t, err)
	s.transmitEncoded(t, q, out)
	got := s.app.receive(t, q.jms)
	d.want("JMSTimestamp", jms(now.UnixMilli()), got.JMSTimestamp)
	d.want("JMSType", jms("order"), got.JMSType)
	d.want("n", jms(int16(3)), got.Properties["n"])
	d.want("the body", jms("é"), got.Body)
	return d
}

func explicitToJMS(t *testing.T, s *site) (d diff) {
	q := s.node(t, "queue")
	modes := []amqpjms.DeliveryMode{amqpjms.NonPersistent, amqpjms.Persistent}
	if only := s.broker.onlyMode; only != amqpjms.ModeUnset {
		modes = []amqpjms.DeliveryMode{only}
	}
	for _, mode := range modes {
		out, err := amqpjms.AppendExplicit(nil, []byte("\x00\x53\x77\xa1\x05hello"), mode)
		require.NoError(t, err)
		s.transmitEncoded(t, q, out)
		d.want("JMSDeliveryMode", jms(int32(mode)), s.app.receive(t, q.jms).JMSDeliveryMode)
	}
	return d
}

// transmitEncoded sends exactly these bytes as a message. go-amqp cannot, so it sends a placeholder
// that the connection replaces.
func (c *client) transmitEncoded(t *testing.T, to node, encoded []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	placeholder := &amqp.Message{Value: "placeholder"}
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", c.hostPort)
	require.NoError(t, err)
	defer tcp.Close()
	conn, err := amqp.NewConn(ctx, replacing{tcp, must(placeholder.MarshalBinary()), encoded},
		&amqp.ConnOptions{HostName: "127.0.0.1", SASLType: c.broker.sasl()})
	require.NoError(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	require.NoError(t, err)
	(&client{broker: c.broker, session: session}).transmit(t, to.destination, placeholder)
}

// replacing is a connection that replaces a frame's payload. go-amqp writes one frame at a time.
type replacing struct {
	net.Conn
	old, new []byte
}

func (r replacing) Write(b []byte) (int, error) {
	frame, found := bytes.CutSuffix(b, r.old)
	if found {
		frame = slices.Concat(frame, r.new)
		binary.BigEndian.PutUint32(frame, uint32(len(frame))) // [amqp 2.3.1]
	}
	if _, err := r.Conn.Write(frame); err != nil {
		return 0, err
	}
	return len(b), nil
}
