package amqpjms

import (
	"fmt"
	"iter"
)

// Annotations iterates over the message annotations that the producer sets: the kind of the
// destination, and the delay. A value is an int8, int64 or time.Time, for AMQP's byte, long and
// timestamp, or nil to remove an annotation of an earlier send. A [DelayProperty] is in
// [Stamp.ApplicationProperties], and the kind of message in [Body.Outgoing].
func (s Stamp) Annotations() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		var kind any
		if s.Destination.Kind.valid() {
			kind = s.Destination.Kind.Annotation()
		}
		if !yield(AnnotationDestination, kind) || !yield(annotationToType, nil) {
			return
		}
		form := DelayUnset
		if s.DeliveryDelay > 0 {
			form = s.delayForm()
		}
		for _, e := range delayAnnotations(form, s.DeliveryTime, s.DeliveryDelay) {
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
		if s.delayForm() != DelayProperty {
			return
		}
		var delay any
		if s.DeliveryDelay > 0 {
			delay = DelayProperty.value(s.DeliveryTime, s.DeliveryDelay)
		}
		yield(propertyScheduledDelay, delay)
	}
}

// complete sets the address in a stamp that [Producer.Stamp] did not make. It returns an error if
// there is none, or if the delay cannot be written in its form.
func (s *Stamp) complete() (err error) {
	s.Peer.Delay = s.delayForm()
	if s.DeliveryDelay > 0 {
		if err := s.Peer.Delay.unfit(s.Timestamp != 0, "Stamp.Peer", "Stamp.Timestamp"); err != nil {
			return &ValueError{What: "delivery delay", Value: milliseconds(s.DeliveryDelay), Err: err}
		}
	}
	if s.Address == "" {
		s.Address, err = s.Peer.Address(s.Destination)
	}
	return err
}

// checkScheduled returns an error if the application's AMQ_SCHEDULED_DELAY conflicts with a delay
// in another form.
func (s *Stamp) checkScheduled() error {
	if s.DeliveryDelay > 0 && s.Peer.Delay != DelayProperty {
		return &ValueError{What: "property", Value: quote(propertyScheduledDelay), Err: fmt.Errorf("conflicts with the delay in %v", s.Peer.Delay)}
	}
	return nil
}

// delayAnnotations returns all delay annotations, with a value for form and nil, which removes
// them, for the others.
func delayAnnotations(form DelayForm, at, delay int64) (entries [3]Entry) {
	i := 0
	for _, f := range delayOrder {
		if delayForms[f].property {
			continue
		}
		entries[i].Name = delayForms[f].name
		if f == form {
			entries[i].Value = f.value(at, delay)
		}
		i++
	}
	return entries
}
