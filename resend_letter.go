package amqpjms

import (
	"strings"
	"time"
)

// A Letter is a message in a dead-letter queue, with what a Client or the broker has noted about it. Source and Reason are
// the sender's or the broker's text, so quote them before you print them.
type Letter struct {
	View

	// Origin is the queue that the message came from. It is zero unless that is known to be one queue, which a replay would
	// reach. So it is zero for a subscriber's letter, and for one that does not note the kind of its source, for example
	// because it wraps an unreadable message. On RabbitMQ, a letter that notes neither the kind nor the time is a queue's.
	// On Artemis, Origin is also zero if the consumer's queue may belong to another address, because the message was sent
	// to another name or does not say where it was sent.
	//
	// Origin is also zero for a DeadLetter copy from a wildcard or list. A message in ActiveMQ.DLQ shows no origin if it came
	// from OpenWire, or if the broker has the jms transformer; to record it, give your consumers a DeadLetter.
	Origin Destination

	Source string    // the name of the queue, topic or subscription that it came from, or "" if that is unknown
	Reason string    // why it failed, or ""; Artemis, Classic and Broker-J rarely note that in their own letters
	Time   time.Time // when it failed, or zero; Artemis, Classic and Broker-J rarely note that either

	topic string // the name of its topic, if it is known to be a subscriber's
}

const propertyClassicCause = "dlqDeliveryFailureCause"

// letterOf reads the notes of a message in the peer's dead-letter queue dead. A malformed note counts as absent.
func (p *Peer) letterOf(v View, dead Destination) Letter {
	l := Letter{View: v}
	var kind DestinationKind
	switch {
	case textOf(v.ApplicationProperty(propertyDeadLetterSource)) != "":
		kind = l.readClientNotes(p)
	case p.isRabbitMQ():
		kind = l.readRabbitNotes()
	case p.Product == productArtemis:
		kind = l.readArtemisNotes()
	default:
		kind = l.readDestination(p, dead)
	}
	switch name := p.plainName(kind.Named(l.Source)); {
	case name == "":
	case kind.IsTopic():
		l.topic, _, _ = strings.Cut(name, "::")
	case kind == Queue && name != p.plainName(dead) && p.namesOneQueue(name):
		l.Origin = Queue.Named(name)
	}
	return l
}

// readClientNotes reads what [letterhead.notes] has written. Like the next three methods, it returns the source's kind.
func (l *Letter) readClientNotes(p *Peer) DestinationKind {
	l.Source = textOf(l.ApplicationProperty(propertyDeadLetterSource))
	l.Reason = textOf(l.ApplicationProperty(propertyDeadLetterReason))
	l.Time = timeOf(l.ApplicationProperty(propertyDeadLetterTime))
	kind := kindOfWords(textOf(l.ApplicationProperty(propertyDeadLetterKind)))
	if kind == UnknownKind && l.Time.IsZero() && p.consumesOnlyQueues() { // stored letters can lack both notes
		return Queue
	}
	return kind
}

func (l *Letter) readRabbitNotes() DestinationKind {
	l.Source = textOf(l.Annotation("x-last-death-queue"))
	l.Reason = textOf(l.Annotation("x-last-death-reason"))
	raw, _ := l.Annotation(annotationDeaths).Raw()
	deaths, _ := raw.([]map[any]any)
	for _, death := range deaths {
		if t, _ := death["last-time"].(time.Time); t.After(l.Time) {
			l.Time = t
		}
	}
	return Queue
}

func (l *Letter) readArtemisNotes() DestinationKind {
	note := func(name string) Value { // a property if the sender did not use AMQP
		if a := l.Annotation("x-opt-" + name); a.Exists() {
			return a
		}
		return l.ApplicationProperty("_AMQ_" + strings.ReplaceAll(name, "-", "_"))
	}
	address, _, _ := strings.Cut(textOf(note("ORIG-ADDRESS")), "::")
	l.Source = textOf(note("ORIG-QUEUE"))
	if l.Source != "" && address != "" && l.Source != address {
		l.Source = address + "::" + l.Source
	}
	l.Time = timeOf(note("ACTUAL-EXPIRY"))
	if !l.Time.IsZero() {
		l.Reason = "expired"
	}
	switch textOf(note("ORIG-ROUTING-TYPE")) {
	case "0": // multicast
		return Topic
	case "1": // anycast
		return Queue
	}
	return UnknownKind
}

// readDestination reads a message that the broker has moved as it was sent, as Classic and Broker-J do.
func (l *Letter) readDestination(p *Peer, dead Destination) DestinationKind {
	l.Reason = textOf(l.ApplicationProperty(propertyClassicCause))
	to, err := l.Destination()
	if err != nil || p.plainName(to) == p.plainName(dead) {
		return UnknownKind
	}
	l.Source = to.Name
	if to.Kind.IsTopic() { // on Classic, a prefix overrides the annotation
		return to.Kind
	}
	kind, _ := l.kindOf(AnnotationDestination, false) // to.Kind can be a guess
	return kind
}

// textOf returns a value's text, or "".
func textOf(v Value) string {
	s, _ := v.Text()
	return s.Or("")
}

// timeOf returns the time in a number of milliseconds, or zero.
func timeOf(v Value) time.Time {
	ms, err := v.Long()
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
