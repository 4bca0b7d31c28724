package clienttest

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// Descriptors [amqp 2.7] [amqp 3.4] [amqp 3.5] [amqp 5.3.3].
const (
	codeOpen, codeBegin, codeAttach, codeFlow                     = 0x10, 0x11, 0x12, 0x13
	codeTransfer, codeDisposition, codeDetach, codeEnd, codeClose = 0x14, 0x15, 0x16, 0x17, 0x18
	codeError, codeReceived, codeAccepted, codeRejected           = 0x1d, 0x23, 0x24, 0x25
	codeReleased, codeModified, codeSource, codeTarget            = 0x26, 0x27, 0x28, 0x29
	codeMechanisms, codeInit, codeOutcome                         = 0x40, 0x41, 0x44
)

// Encoded values, in hex.
const hexNull, hexTrue, hexFalse = "40", "41", "42"

func hexUint(n uint32) string   { return fmt.Sprintf("70%08x", n) }
func hexString(s string) string { return fmt.Sprintf("a1%02x%x", len(s), s) }
func hexSymbol(s string) string { return fmt.Sprintf("a3%02x%x", len(s), s) }
func hexText(s string) string   { return "005377" + hexString(s) } // a message
func hexError() string          { return hexList(codeError, hexSymbol("x:why")) }

func hexList(code byte, fields ...string) string {
	items := strings.Join(fields, "")
	return fmt.Sprintf("0053%02xd0%08x%08x%s", code, 4+len(items)/2, len(fields), items)
}

// hexTransfer returns a transfer with the fields from settled on.
func hexTransfer(id uint32, rest ...string) string {
	return hexList(codeTransfer, append([]string{hexUint(0), hexUint(id), "a00101", hexUint(0)}, rest...)...)
}

// hexSettles returns a disposition that settles a range. role is true for a receiver.
func hexSettles(role string, first, last uint32, state string) string {
	return hexList(codeDisposition, role, hexUint(first), hexUint(last), hexTrue, state)
}

// A scriptedPeer is a Client and a peer that says what no broker would. By itself, the peer only answers
// the frames that open and close things, and gives senders credit. It runs in a synctest bubble.
type scriptedPeer struct {
	*amqpjms.Client
	t   *testing.T
	ctx context.Context // of all calls

	// A test may change these before it dials.
	options            amqpjms.ClientOptions
	window, idleMillis uint32
	product, version   string // that it announces, or ""
	sendMode           string // with which it answers a sender

	out   chan []byte
	busy  chan struct{} // has an element while the peer reads nothing
	pace  atomic.Int64  // how long it takes to read a transfer
	began atomic.Uint64 // the descriptor of a frame with which the test has begun to close something

	isRefusing bool // only serve uses it

	mu     sync.Mutex
	frames []heardFrame
}

type heardFrame struct {
	channel uint16
	code    uint64
	fields  []string // in hex
	size    int
}

func withScriptedPeer(t *testing.T, test func(*testing.T, *scriptedPeer)) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		p := &scriptedPeer{t: t, ctx: ctx, out: make(chan []byte, 100), busy: make(chan struct{}, 1), window: 1 << 20, sendMode: hexNull}
		var dialed atomic.Bool
		p.options = amqpjms.ClientOptions{Conn: amqp.ConnOptions{IdleTimeout: -1}, Logger: slog.New(slog.DiscardHandler)}
		p.options.DialContext = func(context.Context, string, string) (net.Conn, error) {
			if dialed.Swap(true) {
				return nil, errors.New("peer is down")
			}
			go p.serve(there)
			return here, nil
		}
		go func() {
			for b := range p.out {
				_, _ = there.Write(b) // fails once the Client has left
			}
		}()
		defer func() {
			cancel()
			p.pace.Store(0)
			if p.Client != nil {
				_ = p.Close(context.Background()) // the script may have ended the connection
			}
			there.Close()
			time.Sleep(2 * time.Hour)
			close(p.out)
		}()
		test(t, p)
	})
}

// withScriptedPeers runs a test for each row of a table, with a Client that has dialed.
func withScriptedPeers[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, *scriptedPeer, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.dial()
				test(t, p, row)
			})
		})
	}
}

func (p *scriptedPeer) dial() {
	var err error
	p.Client, err = amqpjms.Dial(p.ctx, "amqp://127.0.0.1", &p.options)
	require.NoError(p.t, err)
}

// keepLogs returns the log of the Client. Call it before dial.
func (p *scriptedPeer) keepLogs() *journal {
	logs := new(journal)
	p.options.Logger = slog.New(slog.NewTextHandler(logs, nil))
	return logs
}

// write sends frames in one write. Their kind is 0 for AMQP, and 1 for SASL.
func (p *scriptedPeer) write(kind byte, channel uint16, bodies ...string) {
	p.out <- encodeFrames(kind, channel, bodies...)
}

func encodeFrames(kind byte, channel uint16, bodies ...string) (b []byte) {
	for _, body := range bodies {
		b = append(binary.BigEndian.AppendUint32(b, uint32(8+len(body)/2)), 2, kind)
		b = append(binary.BigEndian.AppendUint16(b, channel), must(hex.DecodeString(body))...)
	}
	return b
}

// say sends frames on the session of a link. Links are numbered in the order of their attaches.
func (p *scriptedPeer) say(link int, bodies ...string) {
	p.write(0, p.heard(codeAttach)[link].channel, bodies...)
	synctest.Wait()
}

// heard returns the Client's frames with a descriptor, or its heartbeats for 0.
func (p *scriptedPeer) heard(code uint64) []heardFrame {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.frames), func(f heardFrame) bool { return f.code != code })
}

func (p *scriptedPeer) serve(conn net.Conn) {
	for head := make([]byte, 8); ; {
		if _, err := io.ReadFull(conn, head); err != nil {
			return
		}
		p.busy <- struct{}{}
		<-p.busy
		if string(head[:4]) == "AMQP" {
			p.out <- slices.Clone(head)
			if head[4] != 0 {
				p.write(1, 0, hexList(codeMechanisms, hexSymbol("ANONYMOUS")))
			}
			continue
		}
		f := heardFrame{channel: binary.BigEndian.Uint16(head[6:]), size: int(binary.BigEndian.Uint32(head))}
		b := make([]byte, f.size-len(head))
		if _, err := io.ReadFull(conn, b); err != nil {
			return
		}
		if r := wire.NewReader(b); len(b) > 0 {
			f.code, _ = r.Descriptor()
			_, n := r.List()
			for range n {
				f.fields = append(f.fields, hex.EncodeToString(r.Value()))
			}
		}
		if p.refusesManagement(f) {
			continue
		}
		p.mu.Lock()
		p.frames = append(p.frames, f)
		p.mu.Unlock()
		if !p.began.CompareAndSwap(f.code, 0) {
			p.answer(f)
		}
	}
}

// refusesManagement refuses the link for a question to Artemis, which has the handle 1, and reports whether f concerns that link.
// Scripts do not see it.
func (p *scriptedPeer) refusesManagement(f heardFrame) bool {
	switch {
	case f.code == codeAttach && strings.Contains(f.fields[6], hexString(amqptest.Management)):
		p.write(0, f.channel, hexList(codeAttach, f.fields[0], hexUint(1), hexTrue), hexList(codeDetach, hexUint(1), hexTrue, hexError()))
		p.isRefusing = true
	case f.code == codeDetach && p.isRefusing:
		p.isRefusing = false
	default:
		return false
	}
	return true
}

func (p *scriptedPeer) answer(f heardFrame) {
	zero, window := hexUint(0), hexUint(p.window)
	switch f.code {
	case codeInit:
		p.write(1, 0, hexList(codeOutcome, "5000"))
	case codeOpen:
		fields := []string{hexString("peer"), hexNull, hexUint(64 << 10), hexNull, hexUint(p.idleMillis)}
		if p.product != "" {
			entry := hexSymbol("product") + hexString(p.product) + hexSymbol("version") + hexString(p.version)
			fields = append(fields, hexNull, hexNull, hexNull, hexNull, fmt.Sprintf("c1%02x04%s", 1+len(entry)/2, entry))
		}
		p.write(0, 0, hexList(codeOpen, fields...))
	case codeBegin:
		p.write(0, f.channel, hexList(codeBegin, fmt.Sprintf("60%04x", f.channel), zero, window, window))
	case codeAttach:
		if f.fields[2] == hexTrue {
			p.write(0, f.channel, hexList(codeAttach, f.fields[0], zero, hexFalse, f.fields[3], f.fields[4], f.fields[5], hexList(codeTarget), hexNull, hexNull, zero))
			return
		}
		p.write(0, f.channel, hexList(codeAttach, f.fields[0], zero, hexTrue, p.sendMode, hexNull, hexList(codeSource), f.fields[6]),
			hexList(codeFlow, zero, window, zero, window, zero, zero, hexUint(1000)))
	case codeTransfer:
		time.Sleep(time.Duration(p.pace.Load()))
	case codeDetach:
		p.write(0, f.channel, hexList(codeDetach, zero, hexTrue))
	case codeEnd, codeClose:
		p.write(0, f.channel, hexList(byte(f.code)))
	}
}

func (p *scriptedPeer) send(queue string, size int) <-chan error {
	return inBackground(func() error {
		_, err := p.Send(p.ctx, toQueue(queue), &amqpjms.Message{Body: amqpjms.BytesBody(make([]byte, size))})
		return err
	})
}

// consume runs Consume, and notes the text of each message.
func (p *scriptedPeer) consume(queue string, o *amqpjms.ConsumeOptions) (handled *journal, result <-chan error) {
	handled = new(journal)
	return handled, inBackground(func() error {
		return p.Consume(p.ctx, fromQueue(queue), o, func(_ context.Context, v amqpjms.View) error {
			fmt.Fprint(handled, textIn(v))
			return nil
		})
	})
}
