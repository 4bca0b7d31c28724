package pasted

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A notation is the way in which a dump writes its cells.
type notation struct {
	base    int  // 0 for characters, as from od -c
	swapped bool // a cell is a little-endian word: of any size in hex, and otherwise of two bytes
}

func notations() []notation {
	return []notation{{16, false}, {16, true}, {8, false}, {8, true}, {10, false}, {10, true}, {2, false}, {0, false}}
}

// A row is a line of a dump.
type row struct {
	bytes   []byte
	padding int // how many of the last bytes may only fill up a word or the line
}

// row reads the cells after an offset. A text column can look like more cells, so with hasText the
// cells end where the rest of the line is their text.
func (n notation) row(text string, hasText bool) (r row, _ error) {
	if n.base == 0 {
		return characterRow(text)
	}
	for {
		word, rest := cutWord(text)
		cell, ok := n.cell(word)
		switch {
		case word == "" && (!hasText || r.bytes == nil):
			return r, nil
		case !ok && hasText:
			return r, errors.New("the text column does not match the bytes")
		case !ok:
			return r, fmt.Errorf("invalid number %.20q", word)
		}
		r.bytes, text = append(r.bytes, cell...), rest
		if n.swapped {
			r.padding = trailing(cell[1:], 0)
		}
		for cut := 0; hasText && cut <= r.padding; cut++ {
			if b := r.bytes[:len(r.bytes)-cut]; isTextColumn(withoutSpace(rest), b) {
				return row{bytes: b}, nil
			}
		}
	}
}

func (n notation) cell(word string) (b []byte, ok bool) {
	if n.base == 16 {
		b, err := hex.DecodeString(word)
		if n.swapped {
			slices.Reverse(b)
		}
		return b, err == nil && len(b) > 0
	}
	v, err := strconv.ParseInt(word, n.base, 32)
	if n.swapped {
		return []byte{byte(v), byte(v >> 8)}, err == nil && -1<<15 <= v && v < 1<<16
	}
	return []byte{byte(v)}, err == nil && -1<<7 <= v && v < 1<<8
}

// isTextColumn reports whether text, which has lost its spaces, shows b, perhaps between |…| or >…<.
func isTextColumn(text string, b []byte) bool {
	if n := len(text); n >= 2 && (text[0] == '|' && text[n-1] == '|' || text[0] == '>' && text[n-1] == '<') && shows(text[1:n-1], b) {
		return true
	}
	return shows(text, b)
}

func shows(text string, b []byte) bool {
	dotsForSpaces := utf8.RuneCountInString(text) == len(b) // as from tcpdump
	for _, c := range b {
		if c == ' ' && !dotsForSpaces {
			continue
		}
		r, size := utf8.DecodeRuneInString(text)
		if r != rune(c) && (' ' < c && c <= '~' || r != '.' && r != '·') {
			return false
		}
		text = text[size:]
	}
	return text == ""
}

// characterRow reads cells of four columns, each with a character, an escape or an octal number.
func characterRow(text string) (r row, _ error) {
	for cell := range slices.Chunk([]byte(text), 4) {
		word := strings.TrimSpace(string(cell))
		escape := slices.Index([]string{`\0`, `\a`, `\b`, `\t`, `\n`, `\v`, `\f`, `\r`}, word)
		switch octal, err := strconv.ParseUint(word, 8, 8); {
		case len(cell) == 4 && string(cell[:3]) == "   ":
			r.bytes = append(r.bytes, cell[3])
		case escape >= 0:
			r.bytes = append(r.bytes, "\x00\a\b\t\n\v\f\r"[escape])
		case len(word) == 3 && err == nil:
			r.bytes = append(r.bytes, byte(octal))
		case word != "":
			return r, fmt.Errorf("invalid character %q", word)
		}
	}
	r.padding = trailing(r.bytes, ' ')
	return r, nil
}

// trailing counts the bytes c at the end of b.
func trailing(b []byte, c byte) (n int) {
	for n < len(b) && b[len(b)-1-n] == c {
		n++
	}
	return n
}

func cutWord(text string) (word, rest string) {
	text = strings.TrimLeftFunc(text, isSpace)
	if i := strings.IndexFunc(text, isSpace); i >= 0 {
		return text[:i], text[i:]
	}
	return text, ""
}
