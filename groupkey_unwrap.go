package amqpjms

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/amqpjms/amqpjms/internal/goamqp"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// unwrappedGroupKey is GroupKeyFrom for a value that does not have a simple AMQP type.
func unwrappedGroupKey(v any) (GroupKey, error) {
	refuse := func(why error) (GroupKey, error) {
		return GroupKey{}, &ValueError{What: "group", Value: fmt.Sprintf("of type %T", v), Err: why}
	}
	inner := v
	for range wire.MaxDepth {
		switch inner := inner.(type) {
		case GroupKey:
			return inner, nil
		case Value:
			if inner.err != nil {
				return refuse(asCause(inner.err))
			}
		}
		if isPlainKey(inner) {
			return GroupKeyFrom(inner)
		}
		next, ok := unwrapKey(inner)
		if !ok {
			return refuse(errNoGroup)
		}
		inner = next
	}
	return refuse(errors.New("points to itself, or is nested too deeply"))
}

// isPlainKey reports whether v needs no unwrapping: it is encoded or has a simple AMQP type, or it is a Value of such a value.
func isPlainKey(v any) bool {
	if value, ok := v.(Value); ok && value.err == nil && !value.named {
		v = value.encoded()
	}
	_, encoded := v.(RawValue)
	s := scalarFrom(v)
	_, simple := s.group()
	return encoded || simple
}

// unwrapKey removes one layer from v, such as a pointer, an Opt or the name of a type. It reports false if v has none.
func unwrapKey(v any) (inner any, ok bool) {
	switch v := v.(type) {
	case Value:
		return v.raw, true
	case ID:
		return v.Value(), true
	case Destination:
		if v.IsZero() {
			return nil, true
		}
		return cmp.Or(v.Name, v.Address), true
	case json.Number:
		return jsonKey(v), true
	case time.Time: // out of AMQP's range
		return nil, false
	}
	if o, ok := asOpt(v); ok {
		return o.valueOrNil(), true
	}
	if scalarFrom(v).typ != wire.None || goamqp.IsLifetimePolicy(v) { // not simple in AMQP, even if the Go type is
		return nil, false
	}
	if written := asWritten(v); reflect.TypeOf(written) != reflect.TypeOf(v) {
		return written, true
	}
	return underlyingKey(reflect.ValueOf(v))
}

// underlyingKey is unwrapKey for the caller's own types.
func underlyingKey(r reflect.Value) (inner any, ok bool) {
	switch kind := r.Kind(); {
	case kind == reflect.Pointer && r.IsNil():
		return nil, true
	case kind == reflect.Pointer:
		return r.Elem().Interface(), true
	case r.CanInt():
		return r.Int(), true
	case r.CanUint():
		return r.Uint(), true
	case kind == reflect.Slice && r.Type().Elem().Kind() == reflect.Uint8:
		return r.Bytes(), true
	case kind == reflect.Array && r.Type().Elem().Kind() == reflect.Uint8: // a named uuid looks like any other array
		addressable := reflect.New(r.Type()).Elem()
		addressable.Set(r)
		return addressable.Bytes(), true
	case r.CanConvert(reflect.TypeFor[time.Time]()):
		return r.Convert(reflect.TypeFor[time.Time]()).Interface(), true
	}
	// A struct that embeds a key is refused, because its other fields may matter. That includes a struct that go-amqp
	// can write because it embeds an amqp.UUID.
	return asJMS(r.Interface())
}

// jsonKey returns the value of a JSON number, or nil for a missing one. JSON has one type of number, so 42.0 is the
// integer 42. Where a float would make different ids equal, jsonKey returns the text.
func jsonKey(number json.Number) any {
	if number == "" {
		return nil
	}
	if n, err := number.Int64(); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(string(number), 10, 64); err == nil {
		return n
	}
	switch f, err := number.Float64(); {
	case err != nil || math.Abs(f) >= 1<<53:
		return string(number)
	case f == math.Trunc(f):
		return int64(f)
	default:
		return f
	}
}
