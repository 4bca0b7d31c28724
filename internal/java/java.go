// Package java has the parts of Java that JMS depends on: identifiers, and the text form of
// floating-point numbers.
package java

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IdentifierLen returns the length of the Java identifier at the start of s, or 0 if there is none. Java
// tests UTF-16 code units, so characters above U+FFFF are invalid.
func IdentifierLen(s string) int {
	at := 0
	for at < len(s) {
		c := s[at]
		if 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' || '0' <= c && c <= '9' && at > 0 { // nearly all
			at++
			continue
		}
		if c == '-' || c == '.' { // the usual ends, for which searching the tables of Unicode is slow
			break
		}
		r, n := utf8.DecodeRuneInString(s[at:])
		if !identifierStart(r) && (at == 0 || !identifierPart(r)) {
			break
		}
		at += n
	}
	return at
}

// identifierStart uses Go's Unicode tables, which can be newer than Java's. It then accepts a few new letters that Java refuses.
func identifierStart(r rune) bool {
	return r <= 0xffff && (unicode.IsLetter(r) || unicode.In(r, unicode.Nl, unicode.Sc, unicode.Pc))
}

// identifierPart reports whether an identifier may contain r but not start with it.
func identifierPart(r rune) bool {
	ignorable := 0 <= r && r <= 0x08 || 0x0e <= r && r <= 0x1b || 0x7f <= r && r <= 0x9f
	return r <= 0xffff && (ignorable || unicode.In(r, unicode.Nd, unicode.Mc, unicode.Mn, unicode.Cf))
}

// ParseFloat parses a 32- or 64-bit number like Java's Float.valueOf and Double.valueOf: decimal or
// hexadecimal, with optional surrounding spaces and type suffix.
func ParseFloat(s string, bits int) (f float64, ok bool) {
	s = strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
	digits := strings.TrimLeft(s, "+-")
	if len(s)-len(digits) > 1 {
		return 0, false
	}
	switch digits {
	case "NaN":
		return math.Float64frombits(0x7ff8_0000_0000_0000), true // Go's NaN has other bits
	case "Infinity":
	default:
		// Go accepts names such as inf and nan, and _ between digits. Java does not.
		if strings.ContainsAny(digits, "_nN") {
			return 0, false
		}
		if n := len(s); n > 1 && strings.ContainsRune("fFdD", rune(s[n-1])) {
			s = s[:n-1]
		}
	}
	f, err := strconv.ParseFloat(s, bits)
	if err != nil && !errors.Is(err, strconv.ErrRange) { // out of range is infinite in Java
		return 0, false
	}
	return f, true
}

// FormatFloat formats a 32- or 64-bit number like Float.toString and Double.toString since Java 19:
// the shortest decimal with at least two digits that parses to the same number. Older versions
// sometimes print an extra digit (JDK-4511638).
func FormatFloat(f float64, bits int) string {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	case abs == 0 || 1e-3 <= abs && abs < 1e7:
		s := strconv.FormatFloat(f, 'f', -1, bits)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, bits), "e")
	if !strings.Contains(mantissa, ".") {
		// With one digit, the closest decimal of two digits may differ, as in 4.9E-324.
		mantissa, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'e', 1, bits), "e")
	}
	n, _ := strconv.Atoi(exponent)
	return mantissa + "E" + strconv.Itoa(n)
}
