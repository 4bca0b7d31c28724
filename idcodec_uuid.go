package amqpjms

import (
	"reflect"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"
)

// isUUID reports whether t is the UUID type of a package named uuid, such as google's, gofrs's or the one in Go 1.27.
// It goes by the name, because importing those packages would need another dependency or a newer Go. Other arrays of 16
// bytes, such as an MD5 sum, are not uuids. t may be nil.
func isUUID(t reflect.Type) bool {
	return t != nil && t.Kind() == reflect.Array && t.String() == "uuid.UUID" && t.ConvertibleTo(reflect.TypeFor[amqp.UUID]())
}

// asUUID converts a uuid.UUID without allocating. It reports false for other values, including an amqp.UUID.
func asUUID(v any) (u amqp.UUID, ok bool) {
	if usual, ok := v.(uuid.UUID); ok { // several times as fast as reflection
		return amqp.UUID(usual), true
	}
	if !isUUID(reflect.TypeOf(v)) {
		return u, false
	}
	array := reflect.ValueOf(v)
	for i := range u {
		u[i] = byte(array.Index(i).Uint())
	}
	return u, true
}

// asUUIDPointer is like asUUID for a *uuid.UUID. The result points to the same bytes.
func asUUIDPointer(v any) (*amqp.UUID, bool) {
	t := reflect.TypeOf(v)
	if t == nil || t.Kind() != reflect.Pointer || t.Name() != "" || !isUUID(t.Elem()) {
		return nil, false
	}
	return reflect.TypeAssert[*amqp.UUID](reflect.ValueOf(v).Convert(reflect.TypeFor[*amqp.UUID]()))
}

// holdsUUID reports whether v is a uuid.UUID or a pointer to one.
func holdsUUID(v any) bool {
	_, isPointer := asUUIDPointer(v)
	return isPointer || isUUID(reflect.TypeOf(v))
}
