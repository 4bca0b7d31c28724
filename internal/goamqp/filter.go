package goamqp

// SetsFilter reports whether an amqp.LinkFilter sets the filter of this name. The type parameters stand for
// go-amqp's map of filters, whose type it does not export.
func SetsFilter[Filters ~map[Name]*Value, Name ~string, Value any](set func(Filters), name string) bool {
	filters := Filters{}
	set(filters)
	_, ok := filters[Name(name)]
	return ok
}

// described has the fields of go-amqp's type for a filter.
type described = struct{ Descriptor, Value any }

// FilterValues returns the values that amqp.LinkFilters set, by name.
func FilterValues[Set ~func(Filters), Filters ~map[Name]*Filter, Name ~string, Filter ~described](sets []Set) map[string]any {
	filters, values := Filters{}, map[string]any{}
	for _, set := range sets {
		set(filters)
	}
	for name, filter := range filters {
		values[string(name)] = described(*filter).Value
	}
	return values
}
