package amqpjms

import (
	"encoding/json"
	"reflect"
	"time"

	"github.com/Azure/go-amqp"
)

// A JavaObject is a serialized Java object. This package never deserializes it.
type JavaObject []byte

// asJMS converts an int to an int64, and a value of a named type to the JMS type that underlies it. It
// returns other values as they are.
func asJMS(v any) (_ any, converted bool) {
	switch v.(type) {
	case string, bool, int8, int16, int32, int64, float32, float64:
		return v, false
	case time.Duration, json.Number, amqp.Symbol: // would lose their unit or meaning
		return v, false
	}
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.String:
		return r.String(), true
	case reflect.Bool:
		return r.Bool(), true
	case reflect.Int8:
		return int8(r.Int()), true
	case reflect.Int16:
		return int16(r.Int()), true
	case reflect.Int32:
		return int32(r.Int()), true
	case reflect.Int, reflect.Int64:
		return r.Int(), true
	case reflect.Float32:
		return float32(r.Float()), true
	case reflect.Float64:
		return r.Float(), true
	}
	return v, false
}

// asBodyValue is asJMS for maps and streams, which also take named types of bytes.
func asBodyValue(v any) any {
	switch v.(type) {
	case []byte, RawValue, JavaObject: // the last two would lose their meaning
		return v
	}
	if r := reflect.ValueOf(v); r.Kind() == reflect.Slice && r.Type().Elem() == reflect.TypeFor[byte]() {
		return r.Bytes()
	}
	v, _ = asJMS(v)
	return v
}
