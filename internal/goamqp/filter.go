package goamqp

// SetsFilter reports whether an amqp.LinkFilter sets the filter of this name. The type parameters stand for
// go-amqp's map of filters, whose type it does not export.
func SetsFilter[Filters ~map[Name]*Value, Name ~string, Value any](set func(Filters), name string) bool {
	filters := Filters{}
	set(filters)
	_, ok := filters[Name(name)]
	return ok
}

// FilterValues returns the values that amqp.LinkFilters set, by name.
func FilterValues[Set ~func(Filters), Filters ~map[Name]*Filter, Name ~string, Filter any](sets []Set) map[string]any {
	filters, values := Filters{}, map[string]any{}
	for _, set := range sets {
		set(filters)
	}
	for name, filter := range filters {
		_, values[string(name)], _ = describedType(*filter)
	}
	return values
}
