package goamqp

// SetsFilter reports whether an amqp.LinkFilter sets the filter of this name. The type parameters stand for
// go-amqp's map of filters, whose type it does not export.
func SetsFilter[Filters ~map[Name]*Value, Name ~string, Value any](set func(Filters), name string) bool {
	filters := Filters{}
	set(filters)
	_, ok := filters[Name(name)]
	return ok
}
