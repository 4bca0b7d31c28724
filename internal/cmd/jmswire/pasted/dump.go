package pasted

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxRepeated = 16 << 20 // bytes to which * lines can expand the dumps of a file
	maxRow      = 4096     // characters in a row

	uncountedRepeat = "* does not say how many rows repeat: dump with offsets, or with -v"
)

var errNotAMQP = errors.New("the dump does not start with an AMQP message or frame: " +
	"dump it with xxd, copy only the TCP payload of a packet, or use -form hex if there are no offsets")

// zeroOffset matches the row that starts a dump.
var zeroOffset = regexp.MustCompile(`^[\s\pZ]*(?:0x)?0{4,}:?[\s\pZ]`)

func isDump(lines []line) bool {
	_, err := readDump(lines[:min(len(lines), enough)], maxRepeated)
	return !errors.Is(err, errNotAMQP) || zeroOffset.MatchString(lines[0].text)
}

// readDumps reads one dump, or several that each start at offset 0.
func readDumps(lines []line) (pieces []Piece) {
	starts := func(l line) bool { return zeroOffset.MatchString(l.text) }
	for room := maxRepeated; len(lines) > 0; {
		n := 1 + slices.IndexFunc(lines[1:], starts)
		if n == 0 || !starts(lines[0]) {
			n = len(lines)
		}
		b, err := readDump(lines[:n], room)
		pieces = append(pieces, Piece{lines[0].number, b, err})
		lines, room = lines[n:], room-len(b)
		if err != nil {
			room = 0 // it may have used all
		}
	}
	if len(pieces) == 1 {
		pieces[0].Line = 0
	}
	return pieces
}

// readDump tries each notation with each base of offsets. All readings that succeed must agree.
// If none does, the error is from the one that came furthest.
func readDump(lines []line, room int) ([]byte, error) {
	var found []byte
	failure := errNotAMQP
	furthest := 0
	firstWord, _ := cutWord(lines[0].text)
	for _, n := range notations() {
		for _, base := range []int{16, 8, 10, 0} {
			d := dump{notation: n, offsetBase: base, room: room}
			if base == 0 && (!n.swapped || len(firstWord) < 4) && n.base != 0 && !strings.Contains(lines[0].text, " >") {
				continue // hex or a list
			}
			switch err := d.read(lines); {
			case !startsAMQP(d.bytes):
			case err != nil:
				if len(d.bytes) > furthest {
					failure, furthest = err, len(d.bytes)
				}
			case found != nil && !bytes.Equal(found, d.bytes):
				return nil, errors.New("the dump has several readings: dump it with xxd or hexdump -C")
			default:
				found = d.bytes
			}
		}
	}
	if found == nil {
		return nil, failure
	}
	return found, nil
}

// A dump is one reading of the rows of a dump.
type dump struct {
	notation
	offsetBase int // 0 if rows have no offsets
	room       int // bytes to which * lines can expand it

	bytes   []byte
	origin  int64 // offset of the first row
	hasText bool  // rows end with a text column
	last    row
	repeats bool // a * follows the last row
}

func (d *dump) read(lines []line) error {
	for _, l := range lines {
		if err := d.add(l.text); err != nil {
			return l.errorf("%v", err)
		}
		if len(d.bytes) >= enough && !startsAMQP(d.bytes) {
			return errNotAMQP
		}
	}
	switch end := lines[len(lines)-1]; {
	case d.repeats:
		return end.errorf(uncountedRepeat)
	case d.last.padding > 0:
		return end.errorf("the last byte may be padding: include the line with the final offset")
	}
	return nil
}

// add reads a line.
func (d *dump) add(text string) (err error) {
	word, rest := cutWord(text)
	switch {
	case len(text) > maxRow:
		return errors.New("row too long")
	case word == "*" && d.offsetBase == 0:
		return errors.New(uncountedRepeat)
	case word == "*" && withoutSpace(rest) == "":
		d.repeats = true
		return nil
	case d.offsetBase != 0:
		if err := d.seek(word, withoutSpace(rest) == ""); err != nil {
			return err
		}
		text = rest
	}
	d.last, err = d.row(text, d.hasText)
	if err != nil && d.bytes == nil { // the first text has a dot for byte 00, so it never reads as cells
		d.hasText = true
		d.last, err = d.row(text, true)
	}
	d.bytes = append(d.bytes, d.last.bytes...)
	return err
}

// seek makes the bytes end at an offset, by repeating the last row. The final offset, which is
// alone on its line, also drops padding.
func (d *dump) seek(word string, final bool) error {
	offset, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSuffix(word, ":"), "0x"), d.offsetBase, 62)
	if err != nil || len(word) < 4 {
		return errors.New("want an offset")
	}
	if d.bytes == nil {
		d.origin = int64(offset)
	}
	size := int64(offset) - d.origin
	if d.repeats && size > int64(d.room) {
		return errors.New("* repeats beyond 16 MiB, or follows an invalid dump: dump with -v")
	}
	for d.repeats && len(d.last.bytes) > 0 && int64(len(d.bytes)) < size {
		d.bytes = append(d.bytes, d.last.bytes...)
	}
	if extra := int64(len(d.bytes)) - size; extra < 0 || extra > int64(d.last.padding) || extra > 0 && !final {
		return errors.New("the offset does not follow from the rows before it: one is missing, repeated or cut")
	}
	d.bytes, d.repeats = d.bytes[:size], false
	return nil
}
