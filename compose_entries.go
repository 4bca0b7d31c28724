package amqpjms

import (
	"iter"
	"time"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// An annotationRole says which field of a Stamp or Message a message annotation stands for.
type annotationRole uint8

const (
	roleNone annotationRole = iota // the mapping does not own it
	roleKind
	roleTo
	roleToType
	roleReplyTo
	roleReplyType
	roleDelay // plus its DelayForm
)

func (f DelayForm) role() annotationRole { return roleDelay + annotationRole(f) }

func roleOf[T string | []byte](name T) annotationRole {
	switch string(name) {
	case AnnotationMessageKind:
		return roleKind
	case AnnotationDestination:
		return roleTo
	case annotationToType:
		return roleToType
	case AnnotationReplyTo:
		return roleReplyTo
	case annotationReplyType:
		return roleReplyType
	}
	for _, form := range delayOrder {
		if f := &delayForms[form]; f.name == string(name) && !f.property {
			return form.role()
		}
	}
	return roleNone
}

// isStamped reports whether every new message replaces the annotation.
func (r annotationRole) isStamped() bool {
	return r != roleNone && r != roleReplyTo && r != roleReplyType
}

// field returns the field that decides an annotation that the mapping owns.
func (r annotationRole) field() string {
	switch r {
	case roleKind:
		return "Message.Body"
	case roleTo, roleToType:
		return "Producer.Destination"
	case roleReplyTo, roleReplyType:
		return "Message.ReplyTo"
	}
	return "Producer.DeliveryDelay"
}

// A numberEntry is an annotation or property that the mapping writes. Unlike an [Entry], it holds
// its number without allocating. The zero numberEntry is absent.
type numberEntry struct {
	name string
	typ  wire.Type // Byte, Long or Timestamp
	n    int64
}

// value returns the number as go-amqp takes it, or nil.
func (e numberEntry) value() any {
	switch e.typ {
	case wire.Byte:
		return int8(e.n)
	case wire.Long:
		return e.n
	case wire.Timestamp:
		return time.UnixMilli(e.n).UTC()
	}
	return nil
}

// appendValue appends the number of an entry that is present.
func (e numberEntry) appendValue(b []byte) []byte {
	switch e.typ {
	case wire.Byte:
		return wire.AppendByte(b, int8(e.n))
	case wire.Timestamp:
		return wire.AppendTimestamp(b, e.n)
	}
	return wire.AppendLong(b, e.n)
}

// entry returns the annotation with this name for the kind of a destination.
func (k DestinationKind) entry(name string) numberEntry {
	if !k.valid() {
		return numberEntry{}
	}
	return numberEntry{name, wire.Byte, int64(k.Annotation())}
}

// Annotations iterates over the message annotations that the producer sets: the kind of the
// destination, and the delay. A value is an int8, int64 or time.Time, for AMQP's byte, long and
// timestamp, or nil to remove an annotation left by an earlier send. A [DelayProperty] is in
// [Stamp.ApplicationProperties], and the kind of message in [Body.Outgoing].
func (s Stamp) Annotations() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		delay, _ := s.delayEntries()
		if !yield(AnnotationDestination, s.Destination.Kind.entry(AnnotationDestination).value()) || !yield(annotationToType, nil) {
			return
		}
		for _, e := range appendDelayAnnotations(make([]Entry, 0, annotationForms), delay) {
			if !yield(e.Name, e.Value) {
				return
			}
		}
	}
}

// ApplicationProperties iterates over the application properties that the producer sets, like
// [Stamp.Annotations]: for [DelayProperty], AMQ_SCHEDULED_DELAY, an int64 or nil. With another form
// of delay, do not also send the application's AMQ_SCHEDULED_DELAY.
func (s Stamp) ApplicationProperties() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		if s.delayForm() == DelayProperty {
			_, delay := s.delayEntries()
			yield(propertyScheduledDelay, delay.value())
		}
	}
}
