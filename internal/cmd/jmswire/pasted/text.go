package pasted

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode returns the text of a file, without byte order marks at the start of a line, where joined files have
// them. The file must be UTF-8, or UTF-16 with a mark, as Windows PowerShell saves it.
func Decode(data []byte) (text string, err error) {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		text, err = decodeUTF16(data, binary.LittleEndian)
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		text, err = decodeUTF16(data, binary.BigEndian)
	default:
		text = string(data)
	}
	if err != nil {
		return "", err
	}
	var unmarked strings.Builder
	number := 0
	for l := range strings.Lines(text) {
		number++
		if strings.Contains(l, "\x00") {
			return "", fmt.Errorf("line %d has a NUL, so the input is binary, UTF-32, or UTF-16 without a byte order mark: if it is text, save it as UTF-8", number)
		}
		if !utf8.ValidString(l) {
			return "", fmt.Errorf("line %d is not valid UTF-8: if the input is text, save it as UTF-8", number)
		}
		unmarked.WriteString(strings.TrimLeft(l, "\ufeff"))
	}
	return unmarked.String(), nil
}

func decodeUTF16(data []byte, order binary.ByteOrder) (string, error) {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	runes := utf16.Decode(units)
	if len(data)%2 != 0 || !slices.Equal(utf16.Encode(runes), units) { // Decode replaces half a surrogate pair
		return "", errors.New("invalid UTF-16: the text is cut or mixes encodings, so copy it again and save it as UTF-8")
	}
	return string(runes), nil
}

// Text is like Decode, and also turns each line end into \n.
func Text(data []byte) (string, error) {
	text, err := Decode(data)
	text = strings.TrimSuffix(text, "\x1a") // DOS ends a file with Ctrl-Z
	return strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(text), err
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
