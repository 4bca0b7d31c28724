package pasted

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	color = regexp.MustCompile(`\x1b\[[\d;]*m`)
	// rheaFrame matches the connection and direction, the size and the bytes of a frame.
	rheaFrame = regexp.MustCompile(`rhea:raw\s+(\[.*\] (?:RECV|SENT)): (\d+) ?([[:xdigit:]]*)`)
	// nodeBytes matches bytes in hex and their closing bracket, or a count, bytes in decimal and their bracket,
	// or the bytes in JSON whose keys are sorted.
	nodeBytes = regexp.MustCompile(`(?:<Buffer\b|\[Uint8Contents\]: <)([^<>]*)(>?)|` +
		`(?:(?:Buffer|Uint8Array|Int8Array)(?:\((\d+)\))?(?: \[Uint8Array\])? |` + bufferType + `\s*,\s*` + dataKey + `)\[([^\[\]]*)(\]?)|` +
		dataKey + `\[([^\[\]]*)(\])\s*,\s*` + keyQuote + `type` + keyQuote + `\s*:\s*` + keyQuote + bufferType)
)

// Parts of a Buffer's JSON, which may itself be in a string.
const (
	keyQuote   = `(?:\\?['"])?`
	dataKey    = keyQuote + `data` + keyQuote + `\s*:\s*`
	bufferType = `Buffer\\?['"]`
)

func isNode(lines []line) bool {
	whole, _ := findNode(lines)
	return whole != nil
}

// readNode reads what Node.js prints. Its results are those of Read.
func readNode(lines []line) (whole, each []Piece) {
	whole, each = findNode(lines)
	if whole == nil {
		return []Piece{{Err: errors.New("want a Buffer, a Uint8Array or the log of DEBUG=rhea:raw")}}, nil
	}
	return whole, each
}

// findNode is like readNode, but returns nil for other text.
func findNode(lines []line) (whole, each []Piece) {
	lines = slices.Clone(lines)
	for i, l := range lines {
		lines[i].text = color.ReplaceAllString(l.text, "")
	}
	whole = readRhea(lines)
	if whole != nil {
		return whole, nil
	}
	each = readBuffers(lines)
	if each == nil {
		return nil, nil
	}
	var all Piece
	for _, p := range each {
		if p.Err != nil {
			return []Piece{p}, each
		}
		all.Bytes = append(all.Bytes, p.Bytes...)
	}
	return []Piece{all}, each
}

// readBuffers returns a piece for each Buffer or typed array, which can span lines.
func readBuffers(lines []line) (pieces []Piece) {
	var all strings.Builder
	for _, l := range lines {
		all.WriteString(l.text + "\n")
	}
	text, index, counted := all.String(), 0, 0
	for _, at := range nodeBytes.FindAllStringIndex(text, -1) {
		index, counted = index+strings.Count(text[counted:at[0]], "\n"), at[0]
		b, err := decodeBuffer(nodeBytes.FindStringSubmatch(text[at[0]:at[1]]))
		pieces = append(pieces, Piece{lines[index].number, b, err})
	}
	return pieces
}

// decodeBuffer returns the bytes of a match of nodeBytes.
func decodeBuffer(match []string) (b []byte, err error) {
	inHex, count, inDecimal, closing := match[1], match[3], match[4]+match[6], match[2]+match[5]+match[7]
	switch items := inHex + inDecimal; {
	case strings.Contains(items, "...") || strings.Contains(items, "\u2026"):
		return nil, errors.New("incomplete, as Node.js has left out the last bytes: print Buffer.from(bytes).toString('hex')")
	case closing == "":
		return nil, errors.New("the bytes have no closing bracket: copy all of them")
	case withoutSpace(items) == "":
		return nil, errors.New("empty input")
	case inHex != "":
		return decodeHex([]line{{text: inHex}})
	}
	var numbers []line
	for word := range strings.SplitSeq(withoutSpace(inDecimal), ",") {
		numbers = append(numbers, line{text: word})
	}
	b, err = parseNumbers(numbers, 10)
	if err != nil {
		return nil, err
	}
	return b, checkCount("array", b, count)
}

// checkCount returns an error unless b has the stated number of bytes, or none is stated.
func checkCount(what string, b []byte, count string) error {
	if count != "" && count != strconv.Itoa(len(b)) {
		return fmt.Errorf("%s: got %d of its %.20s bytes", what, len(b), count)
	}
	return nil
}

// readRhea returns the frames that rhea logs with DEBUG=rhea:raw as one piece, followed by a piece for
// each damaged line. The log mixes connections and directions, so their channels get new numbers.
func readRhea(lines []line) (pieces []Piece) {
	var all []byte
	channels := map[string]int{}
	for _, l := range lines {
		m := rheaFrame.FindStringSubmatch(l.text)
		if m == nil {
			continue
		}
		b, err := decodeHex([]line{{text: m[3]}})
		err = cmp.Or(checkCount("frame", b, m[2]), err)
		if _, size := cutFrame(b); err == nil && (size == 0 || size != int64(len(b))) {
			err = errors.New("frame: invalid header")
		}
		if err != nil {
			pieces = append(pieces, Piece{Line: l.number, Err: err})
			continue
		}
		channel := m[1] + string(b[6:headerSize])
		if _, ok := channels[channel]; !ok {
			channels[channel] = len(channels)
		}
		binary.BigEndian.PutUint16(b[6:], uint16(channels[channel]))
		all = append(all, b...)
	}
	if all != nil {
		pieces = slices.Insert(pieces, 0, Piece{Bytes: all})
	}
	return pieces
}
