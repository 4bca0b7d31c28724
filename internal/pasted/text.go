package pasted

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Text is like UTF8, and also turns each line end into \n.
func Text(data []byte) (string, error) {
	text, err := UTF8(data)
	text = strings.TrimSuffix(text, "\x1a") // DOS ends a file with Ctrl-Z
	return strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(text), err
}

// UTF8 returns the text in a file of UTF-8 or UTF-16, without its byte order mark.
func UTF8(data []byte) (string, error) {
	text := string(data)
	if order := utf16Order(data); order != nil {
		if len(data)%2 != 0 {
			return "", errors.New("UTF-16 text with an odd number of bytes")
		}
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	return strings.TrimLeft(text, "\ufeff"), nil
}

// utf16Order returns the byte order of UTF-16 that starts with a mark or with ASCII, or else nil.
func utf16Order(data []byte) binary.ByteOrder {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		ascii := len(data) >= 8 && bytes.Count(data[:8], []byte{0}) == 4
		for i := 0; ascii && i < 8; i += 2 {
			ascii = order.Uint16(data[i:]) <= unicode.MaxASCII
		}
		if ascii || len(data) >= 2 && order.Uint16(data) == 0xfeff {
			return order
		}
	}
	return nil
}

// isSpace includes the invisible characters that web pages and joined files leave behind.
func isSpace(r rune) bool { return unicode.IsSpace(r) || r == '\u200b' || r == '\ufeff' }

func withoutSpace(s string) string { return strings.Join(strings.FieldsFunc(s, isSpace), "") }

// A line is a line of text, without its end.
type line struct {
	number int // 0 if errors need not name it
	text   string
}

// errorf returns an error in the line.
func (l line) errorf(format string, args ...any) error {
	if l.number == 0 {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("line %d: %s", l.number, fmt.Sprintf(format, args...))
}

// errorAt returns an error at byte i of the line.
func (l line) errorAt(i int, format string, args ...any) error {
	where := fmt.Sprintf("column %d", len([]rune(l.text[:i]))+1)
	if l.number > 0 {
		where = fmt.Sprintf("line %d, %s", l.number, where)
	}
	return fmt.Errorf("%s: %s", where, fmt.Sprintf(format, args...))
}
