package golden

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// parseHex parses groups of hex digits. A group such as 73*300 is repeated that many times.
func parseHex(text string) (all []byte, _ error) {
	const countBits = 20
	for group := range strings.SplitSeq(text, " ") {
		digits, count, repeats := strings.Cut(group, "*")
		b, err := hex.DecodeString(digits)
		if err != nil {
			return nil, err
		}
		if repeats {
			n, err := strconv.ParseUint(count, 10, countBits)
			if err != nil {
				return nil, err
			}
			b = bytes.Repeat(b, int(n))
		}
		all = append(all, b...)
	}
	return all, nil
}

// FormatHex returns bytes as a line of a block. It abbreviates each long run of one byte.
func FormatHex(b []byte) string {
	const longRun = 16
	var text strings.Builder
	for len(b) > 0 {
		n := 1
		for n < len(b) && b[n] == b[0] {
			n++
		}
		if n < longRun {
			fmt.Fprintf(&text, "%x", b[:n])
		} else {
			fmt.Fprintf(&text, " %02x*%d ", b[0], n)
		}
		b = b[n:]
	}
	return strings.Join(strings.Fields(text.String()), " ")
}
