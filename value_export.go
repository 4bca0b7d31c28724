package amqpjms

import (
	"database/sql/driver"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// A Value has no Format, MarshalText or LogValue, because they would override the String method with which a struct
// that embeds a Value hides it.

// String returns the value for logs and terminals: the result of [Value.Text], bytes in hexadecimal, a list or map as
// fmt prints it, "null", "absent", or the error of a malformed value. If that has unprintable characters, it is quoted
// as in Go, so that a sender cannot forge a line of a log. Use [Value.Text] to get the exact text.
func (v Value) String() string {
	text, err := v.printed()
	if err != nil {
		text = err.Error()
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// printed returns the text for String, before it is quoted.
func (v Value) printed() (string, error) {
	if !v.exists {
		return "absent", nil
	}
	if text, err := v.Text(); err == nil || v.err != nil {
		return text.Or("null"), err
	}
	if data, err := v.Bytes(); err == nil {
		return hex.EncodeToString(data), nil
	}
	if _, err := appendAny(nil, v.label(), v.encoded(), 0); err != nil { // fmt would crash on a map that contains itself
		return "", err
	}
	content, err := v.Raw()
	return fmt.Sprint(content), err
}

// Value implements [driver.Valuer], so that a Value can be an argument of a database query. A null or absent Value is
// NULL, a timestamp is a time, and a symbol, uuid or char is text. A value that SQL has no type for, such as a list,
// is a *[ValueError].
func (v Value) Value() (driver.Value, error) {
	switch {
	case v.err != nil || v.IsNull():
		return nil, v.err
	case v.s.isText():
		text, err := v.Text()
		return text.valueOrNil(), err
	case v.s.typ == wire.Boolean || v.s.typ == wire.Timestamp:
		return v.s.value(), nil
	case v.s.typ == wire.Float || v.s.typ == wire.Double:
		return v.Double()
	}
	if _, bits := v.s.integer(); bits > 0 || v.s.typ == wire.Ulong {
		return v.Long()
	}
	if data, err := v.Bytes(); err == nil {
		return append([]byte{}, data...), nil // drivers store a nil slice as NULL
	}
	return nil, v.fail("an SQL value")
}
