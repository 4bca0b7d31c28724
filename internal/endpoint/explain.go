package endpoint

import (
	"cmp"
	"net/url"
	"strings"
	"unicode"
)

const (
	errQuotes    Refusal = "want a URL without quotes or brackets, or a list as URL,URL or failover:(URL,URL)"
	errBackslash Refusal = `has escapes such as \: or \/, as in a properties file or JSON: remove the backslashes`
	errPrefix    Refusal = "has text before its scheme, such as the name of a setting: start with amqp:// or amqps://"
)

// explain returns what copying or a typo has done to a URL, if it is valid once that is undone, and otherwise
// err. Parse does not use the repaired URL, as the repair may have changed a password too.
func explain(text string, err error) error {
	var first error
	for _, damage := range []struct {
		undo func(string) string
		err  Refusal
	}{
		{strings.NewReplacer("\xff\xfe", "", "\xfe\xff", "", "\x00", "").Replace, "is UTF-16, or has a null character: save it as UTF-8"},
		{without(func(r rune) bool { return unicode.Is(unicode.Cf, r) }), "has an invisible character, such as a zero-width space: type it again"},
		{without(isQuote), errQuotes},
		{without(func(r rune) bool { return r == '\\' }), errBackslash},
		{strings.NewReplacer("&amp;", "&").Replace, "has &amp; as in XML: write &"},
		{unescapeWhole, "is percent-encoded as a whole: encode only the user, the password, the virtual host and the values of options"},
		{withoutControls, "has a carriage return, a line feed or another control character inside it: remove the character, or percent-encode it"},
		{withoutName, errPrefix},
		{withSlashes, "needs a colon and two slashes after its scheme: start with amqp:// or amqps://"},
	} {
		if repaired := damage.undo(text); repaired != text {
			text, first = repaired, cmp.Or(first, error(damage.err))
			if _, err := parse(text); err == nil {
				return first
			}
		}
	}
	return err
}

func isQuote(r rune) bool {
	return unicode.Is(unicode.Quotation_Mark, r) || strings.ContainsRune("`\u00b4<>", r)
}

// without returns a function that removes characters from a text.
func without(unwanted func(rune) bool) func(string) string {
	return func(text string) string { return strings.Join(strings.FieldsFunc(text, unwanted), "") }
}

func unescapeWhole(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && !strings.Contains(text, "//") {
		return plain
	}
	return text
}

// withSlashes puts :// in place of the colons and slashes after the scheme of each URL in a list.
func withSlashes(text string) string {
	var repaired strings.Builder
	for text != "" {
		end := strings.IndexFunc(text, func(r rune) bool { return isSeparator(r) || r == '(' })
		if end < 0 {
			end = len(text)
		}
		end = max(end, 1) // a separator is a part of its own
		part := text[:end]
		rest := strings.TrimLeft(part, letters+"+")
		scheme, address := part[:len(part)-len(rest)], strings.TrimLeft(rest, ":/")
		if scheme != "" && address != rest && new(Endpoint).setScheme(scheme) {
			part = scheme + "://" + address
		}
		repaired.WriteString(part)
		text = text[end:]
	}
	return repaired.String()
}

// withoutControls removes the control characters inside the URLs of a list. Line ends around a URL are valid.
func withoutControls(text string) string {
	for _, one := range split(text) {
		one = strings.TrimSpace(one)
		text = strings.Replace(text, one, without(unicode.IsControl)(one), 1)
	}
	return text
}

// withoutName returns the value of NAME=VALUE.
func withoutName(text string) string {
	if name, value, ok := strings.Cut(text, "="); ok && !strings.Contains(name, "/") {
		return value
	}
	return text
}
