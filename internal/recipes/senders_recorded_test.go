package recipes

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/stretchr/testify/require"
)

// A recording is a message of a real sender.
type recording struct {
	name       string
	wire       []byte
	at         time.Time // when it was delivered, if that is known
	payload    string    // the text or bytes that the sender set, if any
	structured bool      // it is a map or a stream, which has no payload
}

// recordings returns all messages of Go programs and other protocols, and one of Qpid JMS for each body.
func recordings(t *testing.T) (all []recording) {
	for _, c := range golden.Read(t, "../../testdata/go-programs/*.txt", golden.ProgramKeys()...) {
		if c.Wire() != nil {
			all = append(all, recording{name: c.Name, wire: c.Wire(), payload: "x"}) // each program sent this
		}
	}
	for _, c := range golden.Read(t, "../../testdata/other-protocols/*.txt", golden.ProtocolKeys()...) {
		body, _ := c.Value("set.body")
		at, _ := c.Value("deliveredBefore")
		all = append(all, recording{name: c.Name, wire: c.Wire(), at: time.UnixMilli(at.V.(int64)), payload: body.V.(string)})
	}
	seen := map[string]bool{}
	for _, c := range golden.Read(t, "../../testdata/qpid-jms-send/*.txt", golden.SendKeys()...) {
		kind := c.Text("set.message")
		body, _ := c.Value("set.body")
		key := fmt.Sprint(kind, body)
		// A forwarded message states no kind, and Qpid JMS writes a malformed message for an unpaired surrogate.
		if c.Wire() == nil || seen[key] || kind == "" || !c.Representable() || slices.Contains(c.Stated(), "set.deliveryDelay") {
			continue
		}
		seen[key] = true
		r := recording{name: "qpid-jms-" + c.Name, wire: c.Wire(), structured: kind == "map" || kind == "stream"}
		if (kind == "text" || kind == "bytes") && body.V != nil {
			r.payload = fmt.Sprintf("%s", body.V)
		}
		all = append(all, r)
	}
	return all
}

// sendEncoded sends exactly these bytes as a message.
func (s *scene) sendEncoded(to amqpjms.Destination, wire []byte) {
	ctx, placeholder := s.t.Context(), amqp.NewMessage([]byte("placeholder"))
	old, err := placeholder.MarshalBinary()
	require.NoError(s.t, err)
	socket, err := s.broker.Options().DialContext(ctx, "", "")
	require.NoError(s.t, err)
	conn, err := amqp.NewConn(ctx, replacing{socket, old, wire}, nil)
	require.NoError(s.t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	require.NoError(s.t, err)
	sender, err := session.NewSender(ctx, to.Name, &amqp.SenderOptions{TargetCapabilities: []string{to.Kind.String()}})
	require.NoError(s.t, err)
	require.NoError(s.t, amqpjms.Send(ctx, sender, placeholder))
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
	_, err := r.Conn.Write(frame)
	return len(b), err
}
