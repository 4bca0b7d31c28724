package amqpjms

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A wireMaker makes encoded messages with values of every format code. Some are malformed.
type wireMaker struct{ *rand.Rand }

func (w wireMaker) pick(from ...string) string { return from[w.IntN(len(from))] }

// code returns a format code, of a list, map or array only if depth is positive.
func (w wireMaker) code(depth int) byte {
	if depth > 0 && w.IntN(3) == 0 {
		return w.pick("\xc0", "\xc1", "\xe0")[0]
	}
	for {
		if code := byte(0x40 + w.IntN(0x80)); wire.TypeOf(code) != wire.None {
			return code
		}
	}
}

func (w wireMaker) value(depth int) []byte {
	if depth > 0 && w.IntN(10) == 0 {
		return append([]byte{0, 0x53, byte(w.IntN(0x80))}, w.value(depth-1)...)
	}
	code := w.code(depth)
	return append([]byte{code}, w.data(code, depth)...)
}

// data returns what follows a format code.
func (w wireMaker) data(code byte, depth int) (b []byte) {
	if size, fixed := wire.FixedSize(code); fixed {
		if b = bytes.Repeat([]byte(w.pick("\x00", "\x00", "\xff")), int(size)); size > 0 {
			b[size-1] = w.pick("\x00", "\x01", "x")[0]
		}
		return b
	}
	switch n := byte(w.IntN(4)); code {
	case 0xe0:
		b = []byte{n, w.code(depth - 1)}
		for range n {
			b = append(b, w.data(b[1], depth-1)...)
		}
	case 0xc0, 0xc1:
		b = []byte{n &^ (code & 1)} // even for a map
		for range b[0] {
			b = append(b, w.value(depth-1)...)
		}
	default:
		b = []byte(w.pick("", "x", "x", "ID:x", "ö", "\xff"))
	}
	if code>>4 == 0xb {
		return append([]byte{0, 0, 0, byte(len(b))}, b...)
	}
	return append([]byte{byte(len(b))}, b...)
}

// message returns a message whose application properties have some of the names.
func (w wireMaker) message(names ...string) []byte {
	b := []byte(w.pick("", "\x00\x53\x70\xc0\x08\x05\x41\x50\x01\x40\x40\x52\x01"))
	if w.IntN(4) == 0 {
		b = wire.AppendMap(append(b, 0, 0x53, 0x72), 1, append(wire.AppendSymbol(nil, "x-a"), w.value(2)...))
	}
	fields := make([]RawValue, w.IntN(14))
	for i := range fields {
		if code := "\xa1\xa0\xa1\xa1\xa1\x98\xa3\xa3\x83\x83\xa1\x70\xa1"[i]; w.IntN(4) == 0 {
			fields[i] = append([]byte{code}, w.data(code, 0)...)
		} else if w.IntN(30) == 0 {
			fields[i] = w.value(1)
		}
	}
	b = append(b, propertiesSection(fields)...)
	var items []byte
	pairs := w.IntN(len(names) + 1)
	for range pairs {
		name := w.pick(names...)
		items = slices.Concat(items, []byte(w.pick("\xa1", "\xa1", "\xa1", "\xa3", "\xb1\x00\x00\x00")), []byte{byte(len(name))}, []byte(name), w.value(1))
	}
	b = wire.AppendMap(append(b, 0, 0x53, 0x74), pairs, items)
	b = append(append(b, 0, 0x53, 0x77), w.value(3)...)
	if w.IntN(3) == 0 {
		b[w.IntN(len(b))] += w.pick("\x01", "\xff", "\x10", "\x80")[0]
	}
	return b
}

func goAMQPDecodes(msg []byte) (ok bool) {
	defer func() { _ = recover() }()
	return new(amqp.Message).UnmarshalBinary(msg) == nil
}

// Unless a message violates AMQP, Check blames go-amqp exactly when go-amqp cannot decode it.
func TestCheckAgreesWithGoAMQP(t *testing.T) {
	messages := [][]byte{
		encoded(t, `00 53 70 c0 02 01 41 00 53 77 e0 02 03 41`),
		encoded(t, `00 53 77 e0 05 02 71 000000`),
		encoded(t, `00 53 77 00 53 70 45`),
		encoded(t, `00 53 74 c1 0b 02 a1 01 "a" e0 05 03 a0 000000`),
		encoded(t, `00 53 74 c1 0b 02 a1 01 "a" e0 05 03 a0 000000 00 53 77 40`),
		encoded(t, `00 53 76 d0 00010005 00010001`+strings.Repeat("40", 65537)),
		encoded(t, `00 53 77 e0 09 01 c1 06 02 00 53 7a 45 40`),
	}
	w := wireMaker{rand.New(rand.NewPCG(1, 2))}
	for range testsize.Pick(4000, 400_000) {
		messages = append(messages, w.message("a"))
	}
	for _, msg := range messages {
		problems := Check(msg, BrokerJ())
		ends := slices.ContainsFunc(problems, func(p Problem) bool { return p.Who == whoGoAMQP && strings.Contains(p.What, "ends the") })
		invalid := slices.ContainsFunc(problems, func(p Problem) bool { return p.Who == whoAMQP })
		if decodes := goAMQPDecodes(msg); !invalid && decodes == ends {
			t.Fatalf("%.200x: go-amqp decodes it: %v; problems: %v", msg, decodes, problems)
		}
	}
}

func TestCheckKeepsDeepValuesFromGoAMQP(t *testing.T) {
	problems := Check([]byte("\x00\x53\x77"+strings.Repeat("\x00\x44", 1000)+"\x40"), BrokerJ())
	require.Regexp(t, "^body: go-amqp: nested more than 100 deep", problems[len(problems)-1])
}

// An array of elements without data is valid AMQP [amqp 1.2], although go-amqp refuses it.
func TestArrayWithoutData(t *testing.T) {
	msg := encoded(t, `00 53 77 e0 02 03 41`)
	got, err := Consumer{}.ViewRaw(parseRaw(t, msg), time.Time{}).Object()
	require.NoError(t, err)
	require.Equal(t, []bool{true, true, true}, got)
	problems := Check(msg, BrokerJ())
	require.Len(t, problems, 1)
	require.Equal(t, whoGoAMQP, problems[0].Who)
}

// AMQP allows any number of elements without data.
func TestCheckDoesNotBlameAMQPForOurLimit(t *testing.T) {
	problems := Check(encoded(t, `00 53 70 c0 02 01 41 00 53 77 e0 02 21 44`), BrokerJ())
	require.Equal(t, []Problem{{"body", "go-amqp", "too many array elements of zero width: got 33, want at most 32: ends the link"}}, problems)
}

func TestCheckDoesNotAllocateForEachDuplicate(t *testing.T) {
	allocations := func(n int) float64 {
		pair := wire.AppendNull(wire.AppendSymbol(nil, "x-a"))
		msg := wire.AppendMap(wire.AppendDescriptor(nil, uint64(SectionMessageAnnotations)), n, bytes.Repeat(pair, n))
		return testing.AllocsPerRun(3, func() { Check(msg, Peer{}) })
	}
	require.Less(t, allocations(1000), 2*allocations(10))
}
