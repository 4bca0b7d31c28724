// Package uuid stands in, in tests, for other packages of that name, such as gofrs's.
package uuid

// A UUID is like theirs.
type UUID [16]byte

// Others returns values whose type also prints as uuid.UUID, but is not an array of 16 bytes. The first is like pborman's.
func Others() []any { return []any{slice(), short(), words()} }

func slice() any {
	type UUID []byte
	return make(UUID, 16)
}

func short() any {
	type UUID [8]byte
	return UUID{}
}

func words() any {
	type UUID [16]uint16
	return UUID{}
}
