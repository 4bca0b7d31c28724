package amqpjms

import (
	"math"
	"reflect"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// checkSizes returns an error if the values of a section are too long together.
func (m *Message) checkSizes() error {
	switch annotations, properties, body := m.leastSizes(); {
	case annotations.n > maxContent:
		return tooLong(SectionMessageAnnotations.String(), annotations.bytes())
	case properties.n > maxContent:
		return tooLong(SectionApplicationProperties.String(), properties.bytes())
	case body.n > maxContent:
		return tooLong("body", body.bytes())
	}
	return nil
}

// leastSizes returns the sizes that three sections have at least. Several body sections become one.
func (m *Message) leastSizes() (annotations, properties, body sizeFloor) {
	annotations.addEntries(m.Annotations)
	properties.addEntries(m.Properties)
	body.n = uint64(m.Body.dataLen())
	body.add(m.Body.Value, 0)
	for _, sequence := range m.Body.Sequences {
		body.addList(sequence, 0)
	}
	if body.n > 0 { // otherwise there is nothing large to allocate, and appendSections checks More
		body.n += uint64(max(m.More, 0))
	}
	return annotations, properties, body
}

// dataLen returns the length of the data sections together.
func (b *Body) dataLen() (n int) {
	for _, data := range b.Data {
		n += len(data)
	}
	return n
}

// leastSize returns a size that the encoded message has at least. m may be nil.
func (m *Message) leastSize() int {
	if m == nil {
		return 0
	}
	annotations, properties, s := m.leastSizes()
	s.n += annotations.n + properties.n + uint64(len(m.Type.v)) + uint64(len(m.GroupID.v)) + uint64(len(m.ReplyToGroupID.v))
	return s.bytes()
}

// leastSize returns a size that a forwarded copy of the message has at least.
func (v View) leastSize() int {
	if v.raw != nil {
		return len(v.raw.Body)
	}
	return (&Message{Body: bodyOf(v.message())}).leastSize()
}

// A sizeFloor adds up the bytes that values need at least when they are encoded, so that one which is too
// long can be refused before it is copied.
type sizeFloor struct {
	n       uint64
	tooDeep bool // the value may be a cycle, which the encoder refuses
}

func (s *sizeFloor) bytes() int { return int(min(s.n, math.MaxInt)) }

// add adds a value inside depth others.
func (s *sizeFloor) add(v any, depth int) {
	s.tooDeep = s.tooDeep || depth > wire.MaxDepth
	if s.tooDeep {
		return
	}
	switch v := v.(type) {
	case nil, bool, int8, int16, int32, int64, float32, float64:
	case string:
		s.n += uint64(len(v))
	case []byte:
		s.n += uint64(len(v))
	case []any:
		s.addList(v, depth)
	case map[string]any:
		for key, e := range v {
			s.n += uint64(len(key))
			s.add(e, depth+1)
		}
	case Described:
		s.add(v.Value, depth+1)
	case Value:
		s.n += uint64(len(v.wire))
		if v.wire == nil {
			s.add(v.raw, depth+1)
		}
	default:
		s.addRare(reflect.ValueOf(v), depth)
	}
}

func (s *sizeFloor) addList(list []any, depth int) {
	for _, e := range list {
		s.add(e, depth+1)
	}
}

// addRare is add for arrays, named types, and maps with other keys.
func (s *sizeFloor) addRare(v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.String:
		s.n += uint64(v.Len())
	case reflect.Map:
		for i := v.MapRange(); i.Next(); {
			s.add(i.Key().Interface(), depth+1)
			s.add(i.Value().Interface(), depth+1)
		}
	case reflect.Slice:
		switch element := v.Type().Elem(); {
		case element.Kind() <= reflect.Array: // of a fixed size
			s.n += uint64(v.Len()) * uint64(element.Size())
		case element.Kind() == reflect.String, element.Kind() == reflect.Slice:
			for i := range v.Len() {
				s.n += uint64(v.Index(i).Len())
			}
		case element.Kind() == reflect.Map:
			for i := range v.Len() {
				s.addRare(v.Index(i), depth+1)
			}
		}
	}
}

// addEntries adds the values of properties or annotations.
func (s *sizeFloor) addEntries(entries []Entry) {
	for i := range entries {
		switch v := entries[i].Value.(type) {
		case bool, int32, int64: // every send gets here, so the usual types cost no call
		case string:
			s.n += uint64(len(v))
		default:
			s.add(v, 0)
		}
	}
}
