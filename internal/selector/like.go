package selector

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// A pattern is a compiled LIKE pattern, split at each %. Segments are found in order, each at its
// first match and without backtracking, so that the cost is at most MaxWild times the text.
type pattern struct {
	text        string  // without escapes and %, and with anyChar for _
	first, last segment // at the start and end of the text
	inner       []segment
	open        bool // it has a %, so that first and last differ
}

// anyChar stands for any character. UTF-8 never uses this byte.
const anyChar = 0xff

// A segment is a part of the pattern's text.
type segment struct {
	from, to int32
	count    int32 // number of characters
	wild     bool  // it has an anyChar
}

var errEscape = errors.New("the escape character escapes nothing: only _, % and itself may follow it")

// newPattern compiles a pattern. escape is the escape character, or -1.
func newPattern(text string, escape rune) (*pattern, error) {
	var cur segment
	buf := make([]byte, 0, len(text))
	segments := make([]segment, 0, 1+strings.Count(text, "%"))
	end := func() {
		cur.to = int32(len(buf))
		segments = append(segments, cur)
		cur = segment{from: cur.to}
	}
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		i += n
		cur.count++
		switch {
		case r == escape:
			r, n = utf8.DecodeRuneInString(text[i:])
			if n == 0 || r != '_' && r != '%' && r != escape {
				return nil, errEscape
			}
			i += n
			buf = utf8.AppendRune(buf, r)
		case r == '_':
			buf = append(buf, anyChar)
			cur.wild = true
		case r == '%':
			cur.count--
			end()
		default:
			buf = utf8.AppendRune(buf, r)
		}
	}
	end()
	p := &pattern{text: string(buf), first: segments[0]}
	if n := len(segments) - 1; n > 0 {
		p.open, p.last = true, segments[n]
		for _, s := range segments[1:n] {
			if err := p.addInner(s); err != nil {
				return nil, err
			}
		}
	}
	return p, nil
}

// addInner adds a segment between two %. Each _ at its ends needs no search, as %_a_% is %_%a%_%.
func (p *pattern) addInner(s segment) error {
	from, to := s.from, s.to
	for from < to && p.text[from] == anyChar {
		from++
	}
	for from < to && p.text[to-1] == anyChar {
		to--
	}
	before, after := from-s.from, s.to-to
	middle := segment{from, to, s.count - before - after, strings.IndexByte(p.text[from:to], anyChar) >= 0}
	if middle.wild && middle.count > MaxWild {
		return fmt.Errorf("pattern has %d characters with a _ among them between two %%, more than %d", middle.count, MaxWild)
	}
	for _, part := range [...]segment{{s.from, from, before, true}, middle, {to, s.to, after, true}} {
		if part.count > 0 {
			p.inner = append(p.inner, part)
		}
	}
	return nil
}

// matches reports whether v matches the pattern.
func (p *pattern) matches(text string) bool {
	n := p.start(&p.first, text)
	if n < 0 || !p.open {
		return n == len(text)
	}
	text = text[n:]
	end := len(text)
	if !p.last.wild {
		end -= int(p.last.to - p.last.from)
	} else {
		for range p.last.count {
			if end == 0 {
				return false
			}
			_, n := utf8.DecodeLastRuneInString(text[:end])
			end -= n
		}
	}
	if end < 0 || p.start(&p.last, text[end:]) != len(text)-end {
		return false
	}
	text = text[:end]
	for i := range p.inner {
		if n = p.find(&p.inner[i], text); n < 0 {
			return false
		}
		text = text[n:]
	}
	return true
}

// start returns the length of a segment's match at the start of text, or -1.
func (p *pattern) start(s *segment, text string) int {
	want := p.text[s.from:s.to]
	if !s.wild {
		if !strings.HasPrefix(text, want) {
			return -1
		}
		return len(want)
	}
	at := 0
	for i := range len(want) {
		switch {
		case at == len(text):
			return -1
		case want[i] == anyChar:
			_, n := utf8.DecodeRuneInString(text[at:])
			at += n
		case want[i] == text[at]:
			at++
		default:
			return -1
		}
	}
	return at
}

// find returns the end of a segment's first match, or -1.
func (p *pattern) find(s *segment, text string) int {
	if !s.wild {
		at := strings.Index(text, p.text[s.from:s.to])
		if at < 0 {
			return -1
		}
		return at + int(s.to-s.from)
	}
	if p.text[s.from] == anyChar { // and so are all its characters
		return p.start(s, text)
	}
	for at := 0; at < len(text); {
		if n := p.start(s, text[at:]); n >= 0 {
			return at + n
		}
		_, n := utf8.DecodeRuneInString(text[at:])
		at += n
	}
	return -1
}
