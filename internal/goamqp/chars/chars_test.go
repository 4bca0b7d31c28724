package chars

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// transfer returns a transfer frame.
func transfer(handle byte, more bool, payload string) []byte {
	body := "\x00\x53\x14\xc0\x08\x06\x52" + string([]byte{handle}) + "\x40\x40\x40\x40"
	if more {
		body += "\x41" + payload
	} else {
		body += "\x42" + payload
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), "\x02\x00\x00\x00"+body...)
}

// A delivery can end anywhere, and later deliveries reuse its state.
func TestDeliveryLeavesNothingToLaterOnes(t *testing.T) {
	// The message is a list of a string, a char and an array of chars. The letter s is also the format code of a char.
	const message = "\x00\x53\x77\xc0\x13\x03" + "\xa1\x03sss" + "\x73\x00\x00\x00s" + "\xe0\x06\x01\x73\x00\x00\x00s"
	after := func(earlier ...[]byte) []byte {
		c := &charConn{counts: new(Counts), layer: layerAMQP}
		c.rewrite(slices.Concat(earlier...))
		c.counts = new(Counts)
		later := slices.Concat(transfer(1, true, message[:9]), transfer(2, true, message[:4]), transfer(3, false, message),
			transfer(1, false, message[9:]), transfer(2, false, message[4:]))
		c.rewrite(later)
		require.EqualValues(t, 6, c.counts.Values.Load(), "after %x", earlier)
		return later
	}
	want := after()
	for n := range len(message) + 1 {
		for _, start := range []string{message[:n], message[:n] + "\x3f"} { // 0x3f is an invalid format code
			require.Equal(t, want, after(transfer(0, false, start)), "after %x in one frame", start)
			require.Equal(t, want, after(transfer(0, true, start), transfer(0, false, "")), "after %x in two frames", start)
		}
	}
}
