//go:build interop

package interop

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/amqpjms/amqpjms"
)

// journeyFacts holds what a message must keep, as the JMS application prints it.
type journeyFacts struct {
	kind, body, number                string
	mode, priority                    string
	messageID, correlationID          string
	groupID, groupSeq, replyToGroupID string
	expires                           bool
}

// A journeyReading is a message as Go or Qpid JMS has read it.
type journeyReading struct {
	name string
	journeyFacts
	timestamp, deliveryTime int64
	arrived                 int64        // for Qpid JMS, when the test has fetched it
	view                    amqpjms.View // only in Go
}

// A journeySpan is a range of times in milliseconds. The sender's clock before and after a call gives one.
type journeySpan struct{ from, to int64 }

func spanSince(start time.Time) journeySpan {
	return journeySpan{start.UnixMilli(), time.Now().UnixMilli()}
}

func spanAt(ms int64) journeySpan { return journeySpan{ms, ms} }

func (s journeySpan) plus(d time.Duration) journeySpan {
	return journeySpan{s.from + d.Milliseconds(), s.to + d.Milliseconds()}
}

func (s journeySpan) has(ms int64) bool { return s.from <= ms && ms <= s.to }

// A traveler is a message on its way, with what its sender has set.
type traveler struct {
	name string // in the property "name"
	journeyFacts
	timestamp, deliveryTime journeySpan
	mayVanish, mayRepeat    bool // see TestJourneys for the exceptions
}

// An arrivedTraveler is a message that Go has received, and can pass on.
type arrivedTraveler struct {
	traveler
	view amqpjms.View
	from amqpjms.Peer
}

func (tr traveler) isPersistent() bool { return tr.mode == jms(int32(amqpjms.Persistent)).String() }

// isEndless reports whether the message is not due before the test ends.
func (tr traveler) isEndless() bool {
	return time.Until(time.UnixMilli(tr.deliveryTime.from)) > journeyNever/2
}

// arrivedAs returns the traveler with the exact times of a reading that has no differences.
func (tr traveler) arrivedAs(got journeyReading, from amqpjms.Peer) arrivedTraveler {
	exact := traveler{name: tr.name, journeyFacts: tr.journeyFacts, timestamp: spanAt(got.timestamp), deliveryTime: spanAt(got.deliveryTime)}
	return arrivedTraveler{exact, got.view, from}
}

// differences lists what is wrong with a reading of the traveler.
//
// A message is early if the test gets it before its delivery time, so what that proves depends on the route:
//   - Go notes the time in its handler. In a redelivery that is the second delivery, and after the kill the consumer
//     starts only once the broker is back. The delivery that leads to a dead letter is not timed.
//   - The test fetches from Qpid JMS only after it has sent everything and finished the earlier routes. Most delays
//     are over by then, so an early message usually goes unnoticed. Its JMSDeliveryTime is still checked.
//   - A message with the delay journeyNever is early for both readers if it arrives at all.
func (tr traveler) differences(got journeyReading) (wrong []string) {
	if got.journeyFacts != tr.journeyFacts {
		wrong = append(wrong, fmt.Sprintf("changed:\n got %+v\nwant %+v", got.journeyFacts, tr.journeyFacts))
	}
	if !tr.timestamp.has(got.timestamp) {
		wrong = append(wrong, fmt.Sprintf("JMSTimestamp: got %d, want %d", got.timestamp, tr.timestamp))
	}
	if !tr.deliveryTime.has(got.deliveryTime) {
		wrong = append(wrong, fmt.Sprintf("JMSDeliveryTime: got %d, want %d", got.deliveryTime, tr.deliveryTime))
	}
	if got.arrived < tr.deliveryTime.from {
		wrong = append(wrong, fmt.Sprintf("early by %d ms", tr.deliveryTime.from-got.arrived))
	}
	return wrong
}

// readInJMS returns the reading of a message that the JMS application has just received.
func readInJMS(v view) journeyReading {
	groupSeq := jms(nil)
	if unquote(v.Special["JMSXGroupSeq"].Exists.V) == "true" {
		groupSeq = v.Special["JMSXGroupSeq"].Value
	}
	return journeyReading{
		name: unquote(v.Properties["name"].V),
		kind: v.Type, body: journeyBodyText(v.Body), number: v.Properties["number"].String(),
		mode: v.JMSDeliveryMode.String(), priority: v.JMSPriority.String(),
		messageID: v.JMSMessageID.String(), correlationID: v.JMSCorrelationID.String(),
		groupID: v.Special["JMSXGroupID"].Value.String(), groupSeq: groupSeq.String(),
		replyToGroupID: v.Special["JMS_AMQP_REPLY_TO_GROUP_ID"].Value.String(),
		expires:        journeyMillis(v.JMSExpiration) != 0,
		timestamp:      journeyMillis(v.JMSTimestamp), deliveryTime: journeyMillis(v.JMSDeliveryTime), arrived: time.Now().UnixMilli(),
	}
}

// readInGo returns the reading of a message that a Client has just received.
func readInGo(v amqpjms.View) (journeyReading, error) {
	arrived := time.Now().UnixMilli()
	_, _, err := v.Parts() // It reports a malformed part, so the calls below cannot fail.
	if err != nil {
		return journeyReading{}, err
	}
	kind, body, err := journeyBodyInGo(v)
	number, errNumber := v.Property("number").Int()
	name, errName := v.Property("name").Text()
	groupSeq := jms(nil)
	seq, hasSeq := must(v.GroupSeq()).Get()
	if hasSeq {
		groupSeq = jms(seq)
	}
	return journeyReading{
		name: name.Or(""),
		kind: kind, body: journeyBodyText(body), number: jms(number).String(),
		mode: jms(int32(v.DeliveryMode())).String(), priority: jms(int32(v.Priority())).String(),
		messageID: textOrNull(must(v.MessageID()).JMSMessageID()), correlationID: textOrNull(must(v.CorrelationID()).JMSCorrelationID()),
		groupID: textOrNull(must(v.GroupID()).Or("")), groupSeq: groupSeq.String(),
		replyToGroupID: textOrNull(must(v.ReplyToGroupID()).Or("")),
		expires:        must(v.Expiration()) != 0,
		timestamp:      must(v.Timestamp()), deliveryTime: must(v.DeliveryTime()), arrived: arrived, view: v,
	}, errors.Join(err, errNumber, errName)
}

// journeyBodyInGo returns the kind and body of a message in the terms of the JMS application.
func journeyBodyInGo(v amqpjms.View) (string, value, error) {
	kind, errKind := v.Kind()
	switch kind {
	case amqpjms.TextMessage:
		text, err := v.Text()
		if text == (amqpjms.Opt[string]{}) {
			return "text", jms(nil), err
		}
		return "text", jms(text.Or("")), err
	case amqpjms.BytesMessage:
		b, err := v.Bytes()
		return "bytes", jms(b), err
	case amqpjms.MapMessage:
		m, err := v.Map()
		return "map", jms(m), err
	case amqpjms.StreamMessage:
		list, err := v.Stream()
		return "stream", jms(list), err
	case amqpjms.ObjectMessage:
		object, err := v.Object()
		java, isJava := object.(amqpjms.JavaObject)
		switch {
		case isJava && bytes.Equal(java, serialized):
			object = "abc"
		case isJava:
			object = []byte(java)
		}
		return "object", jms(object), err
	}
	return "message", value{T: "none"}, errKind
}

// journeyBodyText returns a body as text, or a digest if the text is long.
func journeyBodyText(body value) string {
	text := body.String()
	if len(text) > 200 {
		return fmt.Sprintf("%d characters with SHA-256 %x", len(text), sha256.Sum256([]byte(text)))
	}
	return text
}

func journeyMillis(v value) int64 { return must(strconv.ParseInt(unquote(v.V), 10, 64)) }

// textOrNull prints a string as the JMS application does, and "" as null.
func textOrNull(s string) string {
	if s == "" {
		return jms(nil).String()
	}
	return jms(s).String()
}
