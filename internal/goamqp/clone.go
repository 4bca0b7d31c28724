package goamqp

import (
	"bytes"
	"reflect"

	"github.com/Azure/go-amqp"
)

// Clone returns a copy of m that shares nothing which go-amqp reads to encode it. Like go-amqp's
// encoder, it needs values without cycles.
func Clone(m *amqp.Message) *amqp.Message {
	unshare(reflect.ValueOf(&m).Elem())
	return m
}

// unshare replaces everything that the settable value v refers to by a copy.
func unshare(v reflect.Value) {
	if !refers(v) {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		v.Set(copyOf(v.Elem()))
	case reflect.Pointer:
		v.Set(copyOf(v.Elem()).Addr())
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				unshare(f)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(bytes.Clone(v.Bytes()))
			return
		}
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			unshare(v.Index(i))
		}
	case reflect.Map:
		own := reflect.MakeMapWithSize(v.Type(), v.Len())
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		for i := v.MapRange(); i.Next(); {
			key.SetIterKey(i)
			value.SetIterValue(i)
			unshare(key)
			unshare(value)
			own.SetMapIndex(key, value)
		}
		v.Set(own)
	}
}

// refers reports whether v may refer to memory that can change.
func refers(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Interface:
		return refers(v.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return !v.IsNil()
	}
	return v.Kind() == reflect.Struct
}

func copyOf(v reflect.Value) reflect.Value {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	unshare(own)
	return own
}
