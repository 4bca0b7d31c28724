package main

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A terminal escapes control characters other than newline and tab, in a way that keeps JSON valid.
// All output passes through one. Each Write must have whole characters.
type terminal struct{ io.Writer }

func (t terminal) Write(b []byte) (int, error) {
	safe := make([]byte, 0, len(b))
	for rest := b; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			safe = fmt.Appendf(safe, `\x%02x`, rest[0])
		case isControl(r) && r != '\n' && r != '\t':
			safe = fmt.Appendf(safe, `\u%04x`, r)
		default:
			safe = append(safe, rest[:size]...)
		}
		rest = rest[size:]
	}
	if _, err := t.Writer.Write(safe); err != nil {
		return 0, err
	}
	return len(b), nil
}

// isTerminal reports whether w is a character device, such as a terminal, and not a file or a pipe.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// oneLine escapes the characters with which text could pass for another line or column.
func oneLine(text string) string {
	return strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(text)
}

// quoteIfControl returns text, in quotes if it has control characters.
func quoteIfControl(text string) string {
	if strings.ContainsFunc(text, isControl) {
		return strconv.Quote(text)
	}
	return text
}
