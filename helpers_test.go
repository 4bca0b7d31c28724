package amqpjms

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/testkit/testlog"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// must returns v. It is for values that cannot be errors here.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sent is a time of send in milliseconds; on the wire 00 00 01 a2 2d 1b 64 81. sentAt has a finer
// clock, which is truncated, and another time zone.
const sent = 1796053099649

func sentAt() time.Time {
	return time.UnixMilli(sent).Add(999_999 * time.Nanosecond).In(time.FixedZone("", -7200))
}

// allocs checks that f allocates at most so many times.
func allocs(t *testing.T, most float64, what string, f func()) {
	t.Helper()
	if n := testing.AllocsPerRun(100, f); n > most {
		t.Errorf("%s: %v allocations, want %v at most", what, n, most)
	}
}

// raceEnabled reports whether the race detector is on. sync.Pool then drops objects at random.
func raceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// raceAllocs returns 1 if the race detector is on, for the few functions that then allocate once
// more.
func raceAllocs() float64 {
	if raceEnabled() {
		return 1
	}
	return 0
}

// unhexed decodes hex digits, ignoring spaces.
func unhexed(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

// wantValueError checks the text of a *ValueError.
func wantValueError(t testing.TB, err error, text string) {
	t.Helper()
	var e *ValueError
	require.ErrorAs(t, err, &e)
	require.EqualError(t, err, text)
	require.Equal(t, e.Err, errors.Unwrap(e))
}

// wantWireError checks the text of a *WireError.
func wantWireError(t testing.TB, err error, text string) {
	t.Helper()
	var e *WireError
	require.ErrorAs(t, err, &e)
	require.EqualError(t, err, text)
	require.Equal(t, e.Err, errors.Unwrap(e))
}

// encoded decodes hex digits and quoted text, ignoring spaces.
func encoded(t testing.TB, s string) []byte {
	t.Helper()
	var digits strings.Builder
	for i, part := range strings.Split(s, `"`) {
		if i%2 == 1 {
			part = hex.EncodeToString([]byte(part))
		}
		digits.WriteString(strings.Join(strings.Fields(part), ""))
	}
	return unhexed(t, digits.String())
}

// seed adds the recorded messages to a fuzz target, except very large ones.
func seed(f *testing.F, add func(wire []byte)) {
	f.Helper()
	eachWire(f, func(_ golden.Case, wire []byte) {
		if len(wire) <= 4096 {
			add(wire)
		}
	})
}

func parseRaw(t testing.TB, encoded []byte) *RawMessage {
	t.Helper()
	var raw RawMessage
	require.NoError(t, raw.Parse(encoded))
	return &raw
}

func parseSelector(t testing.TB, text string) Selector {
	t.Helper()
	s, err := ParseSelector(text)
	require.NoError(t, err, text)
	return s
}

// unmarshal decodes a message with go-amqp, and turns its panics for some map keys into errors.
func unmarshal(wire []byte) (m *amqp.Message, err error) {
	defer func() {
		if r := recover(); r != nil {
			m, err = nil, fmt.Errorf("go-amqp panics: %v", r)
		}
	}()
	m = new(amqp.Message)
	if err := m.UnmarshalBinary(wire); err != nil {
		return nil, err
	}
	return m, nil
}

// errOf returns only the error of a call.
func errOf[T any](_ T, err error) error { return err }

func delaying(form DelayForm) Peer { return Peer{Delay: form} }

func forms() (all []DelayForm) {
	for f := range max(DelayNone+1, DelayForm(len(delayForms))) {
		all = append(all, f)
	}
	return all
}

// full returns a message with every field, including delays and the stamp of an earlier send, with
// keys of both types that go-amqp sends as symbols.
func full() *amqp.Message {
	text := func(s string) *string { return &s }
	at := func(ms int64) *time.Time { t := time.UnixMilli(ms).UTC(); return &t }
	sequence := uint32(7)
	return &amqp.Message{
		Format:              1,
		DeliveryTag:         []byte{1},
		Header:              &amqp.MessageHeader{Priority: 9, TTL: time.Hour, FirstAcquirer: true, DeliveryCount: 3},
		DeliveryAnnotations: amqp.Annotations{"x-opt-hop": int32(1)},
		Annotations: amqp.Annotations{
			"x-opt-custom": "kept", amqp.Symbol("x-opt-symbol"): "kept", int64(7): "kept",
			"x-opt-jms-msg-type": int8(5), "x-opt-jms-reply-to": int8(1), "x-opt-reply-type": "topic",
			"x-opt-jms-dest": int8(3), amqp.Symbol("x-opt-jms-dest"): int8(3), "x-opt-to-type": "topic",
			"x-opt-delivery-time": int64(1), amqp.Symbol("x-opt-delivery-time"): int64(1),
			"x-opt-delivery-delay": int64(1), amqp.Symbol("x-opt-delivery-delay"): int64(1),
			"x-opt-scheduled-enqueue-time": time.UnixMilli(1), amqp.Symbol("x-opt-scheduled-enqueue-time"): time.UnixMilli(1),
		},
		Properties: &amqp.MessageProperties{
			MessageID: "old", UserID: []byte("mallory"), To: text("old"), Subject: text("subject"), ReplyTo: text("replies"),
			CorrelationID: uint64(1), ContentType: text("text/plain"), ContentEncoding: text("gzip"),
			AbsoluteExpiryTime: at(2), CreationTime: at(1), GroupID: text("group"), GroupSequence: &sequence, ReplyToGroupID: text("replies"),
		},
		ApplicationProperties: map[string]any{"region": "north"},
		Value:                 "hello",
		Footer:                amqp.Annotations{"x-opt-footer": "kept"},
	}
}

// be32 returns n as a 4-byte size.
func be32(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

// wantBroken checks an error for malformed bytes.
func wantBroken(t testing.TB, err error, length int) {
	t.Helper()
	var e *WireError
	require.ErrorAs(t, err, &e)
	require.True(t, 0 <= e.Offset && e.Offset <= length, "%v of %d bytes", err, length)
	require.NotEmpty(t, e.In)
}

func TestMain(m *testing.M) { testlog.Run(m) }

// able returns a peer with all features.
func able() Peer {
	return Peer{Delay: DelayAbsolute, Topics: true, Shares: true, Selects: true, Browses: true, TemporaryQueues: true, TemporaryTopics: true}
}

// connect returns a go-amqp connection to a broker, and a context that ends with the test.
func connect(t testing.TB, b *amqptest.Broker, clientID string) (context.Context, *amqp.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	conn, err := amqp.NewConn(ctx, b.Dial(), &amqp.ConnOptions{ContainerID: clientID})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return ctx, conn
}

// receiveTexts receives and accepts messages until no more arrive.
func receiveTexts(t testing.TB, r *amqp.Receiver) (texts []any) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		m, err := r.Receive(ctx, nil)
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			return texts
		}
		require.NoError(t, r.AcceptMessage(context.Background(), m))
		texts = append(texts, m.Value)
	}
}

// encodedText returns an encoded text message.
func encodedText(text string) []byte {
	return wire.AppendString(wire.AppendDescriptor(nil, 0x77), text)
}

// performatives counts the performatives that clients sent. A detach is "detach" or "detach
// closed".
func performatives(t testing.TB, b *amqptest.Broker) map[string]int {
	n := map[string]int{}
	for _, f := range b.Frames() {
		name := f.Name
		if name == "detach" {
			r := wire.NewReader(f.Body)
			r.Descriptor()
			r.List()
			r.Skip()
			if r.Boolean() {
				name += " closed"
			}
			require.Nil(t, r.Err())
		}
		n[name]++
	}
	return n
}

// attachOf returns the last attach of a receiver or sender.
func attachOf(t testing.TB, b *amqptest.Broker, receiver bool) (l Link) {
	for _, f := range b.Frames() {
		if f.Name != "attach" {
			continue
		}
		read, err := ParseAttach(f.Body)
		require.NoError(t, err)
		if read.Receiver == receiver {
			l = read
		}
	}
	return l
}

func durableConsumer() Consumer {
	return Consumer{Peer: able(), Destination: Destination{Kind: Topic, Name: "news"}, ClientID: "cid", Subscription: "sub", Durable: true, Selector: "n = 1"}
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
