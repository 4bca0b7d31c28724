package amqpjms

import (
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/amqpjms/amqpjms/internal/selector"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// SelectorLiteral returns a value in selector syntax, so that "p = " + literal selects just the messages
// whose property p has that value. Use it for all input that becomes part of a selector. After LIKE, % and
// _ are still wildcards.
//
// The value can be a string, bool, integer, float, uuid or time.Time, or a [Value] of one. SelectorLiteral
// returns a *[ValueError] for other types, nil, invalid UTF-8, NaN, infinities and integers above 2^63-1.
//
// A time becomes milliseconds since 1970, and a uuid a string. Artemis, Classic and Broker-J do not match these
// literals against a property of AMQP type timestamp or uuid, so the sender must write a long or a string.
// To select by JMSCorrelationID, whose form depends on the broker, use [Peer.ReplySelector].
func SelectorLiteral(value any) (string, error) {
	const what = "selector literal"
	v := ValueOf(what, value)
	var number string
	switch n, bits := v.s.integer(); {
	case v.err != nil:
		return "", v.err
	case v.IsNull():
		return "", invalid(what, "null", "equals nothing: write IS NULL")
	case v.s.isText():
		text := v.s.string()
		if err := checkText(what, text); err != nil {
			return "", err
		}
		return selector.Quote(text), nil
	case v.s.typ == wire.Boolean:
		return strings.ToUpper(strconv.FormatBool(v.s.bits != 0)), nil
	case bits > 0:
		number = strconv.FormatInt(n, 10)
	case v.s.typ == wire.Ulong:
		return "", invalid(what, strconv.FormatUint(v.s.bits, 10), "out of range of long")
	case v.s.typ == wire.Float || v.s.typ == wire.Double: // always as a double: brokers refuse the suffix f
		f := math.Float64frombits(v.s.bits)
		number = strconv.FormatFloat(f, 'g', -1, 64)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return "", invalid(what, number, "not a finite number")
		}
		if !strings.ContainsAny(number, ".e") {
			number += ".0"
		}
	default:
		return "", &ValueError{What: what, Value: v.typeName(), Err: adviseJMSType(value, errors.New("want a string, bool, number, uuid or time"))}
	}
	if number[0] == '-' { // after another minus, brokers would read a comment
		number = "(" + number + ")"
	}
	return number, nil
}

// MarshalText returns the selector's original text.
func (s Selector) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a selector like [ParseSelector]. On error s does not change.
func (s *Selector) UnmarshalText(text []byte) error {
	if s == nil {
		return errNilTarget()
	}
	parsed, err := ParseSelector(string(text))
	if err == nil {
		*s = parsed
	}
	return err
}

// UnmarshalJSON parses a selector in a JSON string. Null leaves s unchanged, and so does {}, which earlier
// releases wrote for every selector.
func (s *Selector) UnmarshalJSON(data []byte) error {
	var object map[string]json.RawMessage
	if json.Unmarshal(data, &object) == nil && len(object) == 0 {
		return nil
	}
	if s == nil {
		return errNilTarget()
	}
	var text string
	if json.Unmarshal(data, &text) != nil {
		return invalid("selector", quote(data), "want a JSON string")
	}
	return s.UnmarshalText([]byte(text))
}
