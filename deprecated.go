package amqpjms

// This file keeps the names of release e201a01 working. No other file uses it.
// CHANGELOG.md lists the other changes from that release.

import (
	"iter"
	"time"

	"github.com/Azure/go-amqp"
)

// Unstated is the zero DeliveryMode.
//
// Deprecated: Use [ModeUnset].
const Unstated = ModeUnset

// DelayNotChosen is the zero DelayForm.
//
// Deprecated: Use [DelayUnset].
const DelayNotChosen = DelayUnset

// A Receiver holds what a message itself does not say.
//
// Deprecated: Use [Consumer], which has these fields too.
type Receiver struct {
	Peer        Peer
	Destination Destination
	NodeDefault DeliveryMode
}

// Read returns m as JMS reads it.
//
// Deprecated: Use [Consumer.View].
func (r Receiver) Read(m *amqp.Message, received time.Time) View {
	return Consumer{Peer: r.Peer, Destination: r.Destination, NodeDefault: r.NodeDefault}.View(m, received)
}

// A Writer sets what an application sets on a message.
//
// Deprecated: Use [Editor].
type Writer = Editor

// Serialized is a serialized Java object.
//
// Deprecated: Use [JavaObject].
type Serialized = JavaObject

// SerializedBody returns the body of an ObjectMessage with a serialized Java object.
//
// Deprecated: Use [JavaObjectBody].
func SerializedBody(object Serialized) Body { return JavaObjectBody(object) }

// SetSerialized makes m an ObjectMessage with a serialized Java object.
//
// Deprecated: Use [Editor.SetJavaObject].
func (e Editor) SetSerialized(m *amqp.Message, object []byte) { e.SetJavaObject(m, object) }

// ToSend returns the body with its kind as an int8 annotation, and with an amqp-value null if it
// has no section.
//
// Deprecated: Use [Body.Outgoing], which also adapts the body to the peer.
func (b Body) ToSend() Body {
	b.Annotation = int8(b.Kind())
	if b.form() == formNone {
		b.Value = amqp.Null{}
	}
	return b
}

// ProposePeer returns the Peer for the properties of a connection, and reports whether it is known.
//
// Deprecated: Use [DetectPeer].
func ProposePeer(properties map[string]any, capabilities ...string) (Peer, bool) {
	return DetectPeer(properties, capabilities...)
}

// MessageID returns the id as JMSMessageID.
//
// Deprecated: Use [ID.JMSMessageID].
func (id ID) MessageID() string { return id.JMSMessageID() }

// CorrelationID returns the id as JMSCorrelationID.
//
// Deprecated: Use [ID.JMSCorrelationID].
func (id ID) CorrelationID() string { return id.JMSCorrelationID() }

// JMSXUserID returns the text of a user-id. Invalid UTF-8 is an error, a *[ValueError].
//
// Deprecated: Use [View.UserID].
func JMSXUserID(userID []byte) (string, error) {
	return View{Message: &amqp.Message{Properties: &amqp.MessageProperties{UserID: userID}}}.UserID()
}

// JMSXGroupSeq returns a group-sequence as JMS's int, in which 2^31 and above are negative.
//
// Deprecated: Use int32(sequence).
func JMSXGroupSeq(sequence uint32) int32 { return int32(sequence) }

// GroupSequence returns the group-sequence of a JMSXGroupSeq.
//
// Deprecated: Use uint32(seq).
func GroupSequence(seq int32) uint32 { return uint32(seq) }

// Refusal returns the error with which a broker without a scheduler rejects a message that is not
// due.
//
// Deprecated: Use [DelayRequest.RejectError].
func (d DelayRequest) Refusal() *amqp.Error {
	condition, _ := d.RejectError()
	return &amqp.Error{
		Condition:   amqp.ErrCond(condition),
		Description: "delayed delivery is not supported, and the message asks for it by " + d.Form.String(),
	}
}

// ReachesSubscription reports whether a subscription existed in the millisecond in which a message
// was sent to its topic [jms 7.9].
//
// Deprecated: Compare [View.Timestamp] with the subscription's creation time.
func ReachesSubscription(sent, subscribed time.Time) bool {
	return subscribed.UnixMilli() <= sent.UnixMilli()
}

// Kind returns the kind of message. Malformed body sections are an error, even if an annotation
// gives the kind.
//
// Deprecated: Use [Consumer.ViewRaw] and [View.Kind].
func (m *RawMessage) Kind() (MessageKind, error) {
	for _, err := range m.BodySections() {
		if err != nil {
			return 0, err
		}
	}
	return Consumer{}.ViewRaw(m, time.Time{}).Kind()
}

// Timestamp returns JMSTimestamp.
//
// Deprecated: Use [Consumer.ViewRaw] and [View.Timestamp].
func (m *RawMessage) Timestamp() (int64, error) {
	return Consumer{}.ViewRaw(m, time.Time{}).Timestamp()
}

// DeliveryTime returns JMSDeliveryTime.
//
// Deprecated: Use [Consumer.ViewRaw] and [View.DeliveryTime].
func (m *RawMessage) DeliveryTime() (int64, error) {
	return Consumer{}.ViewRaw(m, time.Time{}).DeliveryTime()
}

// DeliveryTimeFrom returns JMSDeliveryTime for a message from p.
//
// Deprecated: Use [Consumer.ViewRaw] and [View.DeliveryTime].
func (m *RawMessage) DeliveryTimeFrom(p Peer) (int64, error) {
	return Consumer{Peer: p}.ViewRaw(m, time.Time{}).DeliveryTime()
}

// Expiration returns JMSExpiration.
//
// Deprecated: Use [Consumer.ViewRaw] and [View.Expiration].
func (m *RawMessage) Expiration(received time.Time) (int64, error) {
	return Consumer{}.ViewRaw(m, received).Expiration()
}

// GroupKey returns the key for an encoded value.
//
// Deprecated: Use [GroupKeyFrom].
func (v RawValue) GroupKey() (GroupKey, error) { return GroupKeyFrom(v) }

// Pend marks a held message as accepted in an open transaction.
//
// Deprecated: Use [Groups.MarkPending].
func (g *Groups[M]) Pend(r Ref) bool { return g.MarkPending(r) }

// All iterates over the waiting messages in order.
//
// Deprecated: Use [Groups.Messages].
func (g *Groups[M]) All() iter.Seq2[Ref, M] { return g.Messages() }

// ByGroup iterates over the groups with messages or an owner.
//
// Deprecated: Use [Groups.Statuses].
func (g *Groups[M]) ByGroup() iter.Seq[GroupStatus[M]] { return g.Statuses() }
