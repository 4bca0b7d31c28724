package main

import (
	"fmt"
	"io"
	"regexp"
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

// A redactor hides the passwords of URLs, as errors repeat an argument that is in the wrong place.
type redactor struct{ io.Writer }

// An option has no certain end, so it hides the rest of its line, and any password before a host too.
var (
	optionPassword = regexp.MustCompile(`(?i)` + urlUser + `.*` + secretName + `.*|(` + secretOption + `).*`)
	urlPassword    = regexp.MustCompile(urlUser + `.*@`)
	cutPassword    = regexp.MustCompile(urlUser + `.*"…`) // errors cut a long argument, perhaps before its @
)

const (
	urlUser    = `(//[^\s:/\[]*:)`
	secretName = `(?:password|SharedAccessKey|SharedAccessSignature)\s*=`
	// secretOption matches such a name in a URL or connection string, but not in a selector.
	secretOption = `(?:[?&;]\s*[\w.]*|//\S*?|jms\.)` + secretName + `|SharedAccess(?:Key|Signature)=`
)

func (r redactor) Write(b []byte) (int, error) {
	hidden := urlPassword.ReplaceAll(optionPassword.ReplaceAll(b, []byte("${1}${2}xxxxx")), []byte("${1}xxxxx@"))
	hidden = cutPassword.ReplaceAll(hidden, []byte(`${1}xxxxx"…`))
	if _, err := r.Writer.Write(hidden); err != nil {
		return 0, err
	}
	return len(b), nil
}
