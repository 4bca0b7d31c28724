package pasted

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	tracedFrame = regexp.MustCompile(`(?:->|<-) @[a-z-]+\(\d+\) \[|@transfer\(20\) \[|Transfer\{handle=`)
	// tracedTransfer matches the connection and direction, handle, other fields, size and payload.
	tracedTransfer = regexp.MustCompile(`(\[[^\[]*)?(?:@transfer\(20\) \[|Transfer\{)handle=(\w+)(.*?)[\]}](?:\s*$| \((\d+)\) (.*)| (".*))`)
	tracedByte     = regexp.MustCompile(`\\x[[:xdigit:]]{2}`)
)

func isTrace(lines []line) bool {
	return slices.ContainsFunc(lines, func(l line) bool { return tracedFrame.MatchString(l.text) })
}

// readTrace returns the messages in the log that Proton writes with PN_TRACE_FRM=1.
func readTrace(lines []line) []Piece {
	var all deliveries
	for _, l := range lines {
		if m := tracedTransfer.FindStringSubmatch(l.text); m != nil {
			payload, err := tracedPayload(m[5]+m[6], m[4])
			all.add(m[1]+m[2], Piece{l.number, payload, err}, strings.Contains(m[3], "more=true"), strings.Contains(m[3], "aborted=true"))
		} else if strings.Contains(l.text, "@transfer(") || strings.Contains(l.text, "Transfer{") {
			all.pieces = append(all.pieces, Piece{Line: l.number, Err: errors.New("cannot find the payload of the transfer")})
		}
	}
	pieces := all.end()
	for i, p := range pieces {
		if p.Err == nil && len(p.Bytes) == 0 {
			pieces[i].Err = errors.New("the trace omits the payload of the transfer")
		}
	}
	if len(pieces) == 0 {
		return []Piece{{Err: errors.New("the trace has no transfer, and shows no bytes of other frames")}}
	}
	return pieces
}

// tracedPayload reads a payload, and checks its size unless that is "". Only \x is an escape, as old
// versions of Proton print backslashes and quotes as they are.
func tracedPayload(text, size string) ([]byte, error) {
	trimmed := strings.TrimSpace(text)
	if len(trimmed) >= 2 && trimmed[0] == '"' && trimmed[len(trimmed)-1] == '"' {
		text = trimmed[1 : len(trimmed)-1]
	}
	b := tracedByte.ReplaceAllFunc([]byte(text), func(escape []byte) []byte {
		c, _ := hex.AppendDecode(nil, escape[2:]) // tracedByte has checked the digits
		return c
	})
	if n, err := strconv.Atoi(size); err == nil && n < len(b) && withoutSpace(string(b[n:])) == "" {
		b = b[:n]
	}
	switch {
	case strings.HasSuffix(trimmed, "... (truncated)"), strings.HasSuffix(trimmed, "...(truncated)"):
		return nil, errors.New("the trace has truncated the payload")
	case size != "" && size != strconv.Itoa(len(b)):
		return nil, fmt.Errorf("payload of size %d, but the trace says %.20s", len(b), size)
	}
	return b, nil
}
