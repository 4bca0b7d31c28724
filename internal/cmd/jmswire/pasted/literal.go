package pasted

import (
	"bytes"
	"encoding/base64"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// quoted matches a line that is a string literal, perhaps assigned, converted or concatenated.
var quoted = regexp.MustCompile(`^[\s+(]*(?:[A-Za-z_\[][^"'\\;]*[=(:]\s*)?b?["'“‘\x60](.*)["'”’\x60][\s),;+]*$`)

// unquote returns the text between the line's quotes and its index, or else the whole line.
func (l line) unquote() (text string, start int) {
	if m := quoted.FindStringSubmatchIndex(l.text); m != nil {
		return l.text[m[2]:m[3]], m[2]
	}
	return l.text, 0
}

// decodeHex reads hex digits. White space can stand anywhere, and 0x, colons and dashes between bytes.
func decodeHex(lines []line) (b []byte, _ error) {
	half, odd := byte(0), false
	for _, l := range lines {
		text, start := l.unquote()
		text, _, _ = strings.Cut(text, ";")
		for i, c := range text {
			switch digit, err := strconv.ParseUint(string(c), 16, 8); {
			case err == nil:
				half = half<<4 | byte(digit)
				if odd {
					b = append(b, half)
				}
				odd = !odd
			case isSpace(c), !odd && (c == ':' || c == '-'):
			case odd && (c == 'x' || c == 'X') && strings.HasSuffix(text[:i], "0"):
				odd = false
			case text == "*":
				return b, l.errorf(uncountedRepeat)
			default:
				return b, l.errorAt(start+i, "invalid hex digit %q", c)
			}
		}
	}
	if odd {
		return b, errors.New("odd number of hex digits")
	}
	return b, nil
}

// decodeBase64 reads either alphabet, with or without padding.
func decodeBase64(lines []line) ([]byte, error) {
	var all strings.Builder
	for _, l := range lines {
		text, _ := l.unquote()
		all.WriteString(withoutSpace(text))
	}
	text, encoding := strings.TrimRight(all.String(), "="), base64.RawStdEncoding
	if strings.ContainsAny(text, "-_") {
		encoding = base64.RawURLEncoding
	}
	return encoding.DecodeString(text)
}

// startsWithDoubledEscape matches a line whose first escape, apart from that of a quote, is a zero byte with two backslashes.
var startsWithDoubledEscape = regexp.MustCompile(`^(?:[^\\]|\\")*\\\\(?:x00|0)`)

// decodeEscaped reads a string of Go or C, or Python's bytes, with or without quotes.
func decodeEscaped(lines []line) (b []byte, _ error) {
	_, inQuotes := lines[0].unquote()
	for i, l := range lines {
		text, start := l.text, 0
		if inQuotes > 0 {
			text, start = l.unquote()
		} else if i == 0 {
			text = strings.TrimLeftFunc(text, isSpace)
			start = len(l.text) - len(text)
		}
		for rest := text; rest != ""; {
			switch {
			case rest[0] != '\\':
				b, rest = append(b, rest[0]), rest[1:]
			case strings.HasPrefix(rest, `\'`):
				b, rest = append(b, '\''), rest[2:]
			default:
				r, multibyte, tail, err := strconv.UnquoteChar(rest, '"')
				if err != nil || multibyte && r == 0 { // \u0000 is from text in an unknown charset
					return b, l.errorAt(start+len(text)-len(rest), "invalid escape %#.4q", rest)
				}
				rest = tail
				if multibyte {
					b = utf8.AppendRune(b, r)
				} else {
					b = append(b, byte(r))
				}
			}
		}
	}
	if inQuotes == 0 {
		b = trimAfterValues(b)
	}
	return b, nil
}

// trimAfterValues drops white space that follows the last AMQP value. No value starts with any.
func trimAfterValues(b []byte) []byte {
	end := len(bytes.TrimRight(b, " \t"))
	r := wire.NewReader(b)
	for r.Err() == nil && r.Offset() < end {
		r.Skip()
	}
	if r.Err() != nil {
		return b
	}
	return b[:r.Offset()]
}

var (
	// listStart matches up to the last opening bracket, as in "var b = [29]byte{" and "bytes([".
	listStart = regexp.MustCompile(`^\s*(?:(?:[A-Za-z_]|\[[\d.]*\])[^,;{]*\{|(?:(?:[A-Za-z_][^,;\[{(]*)?[\[{(]\s*)+)`)
	// listEnd matches closing brackets.
	listEnd = regexp.MustCompile(`[\]})][\]}),;\s]*$`)
	// listNoise matches casts, comments, and the length that xxd -i adds.
	listNoise = regexp.MustCompile(`\(byte\)|/\*.*?\*/|(?://|#).*|^unsigned int \w+ = \d+;`)
)

// decodeList reads a list of numbers. Those without 0x are all decimal, all hex or all octal.
func decodeList(lines []line) ([]byte, error) {
	var numbers []line
	for i, l := range lines {
		text, _ := l.unquote()
		text = listNoise.ReplaceAllString(text, " ")
		if i == 0 {
			text = listStart.ReplaceAllString(text, "")
		}
		text = listEnd.ReplaceAllString(text, "")
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return isSpace(r) || r == ',' }) {
			numbers = append(numbers, line{l.number, word})
		}
	}
	b, err := parseNumbers(numbers, 10)
	for _, base := range []int{16, 8} {
		if other, err := parseNumbers(numbers, base); !startsAMQP(b) && startsAMQP(other) {
			return other, err
		}
	}
	return b, err
}

func parseNumbers(numbers []line, base int) (b []byte, _ error) {
	for _, number := range numbers {
		word, base := strings.Trim(number.text, `'"`), base
		switch {
		case word == "*":
			return b, number.errorf(uncountedRepeat)
		case strings.ContainsAny(word, "xX"):
			base = 0
		case base == 10 && len(word) > 2 && word[0] == '0' && word[1] != '.' && numbers[0].text != "000":
			return b, number.errorf("%.20q can be octal or decimal: write it without the leading 0", word)
		case base == 16 && len(word) != 2 && numbers[0].text == "00":
			return b, number.errorf("got %.20q, want two hex digits", word)
		}
		n, err := strconv.ParseInt(word, base, 16)
		if err != nil || n < -128 || n > 255 { // Java's bytes are signed
			return b, number.errorf("got %.20q, want a byte", word)
		}
		b = append(b, byte(n))
	}
	return b, nil
}
