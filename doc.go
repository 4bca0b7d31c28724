// Package amqpjms maps JMS messages to AMQP 1.0 and back.
//
// It is for programs that use go-amqp, for client libraries with a message type of their own, and for
// brokers and gateways that hold encoded bytes.
//
// A service starts with [Dial]. Its [Client] sends, requests, replies and consumes at least once, and
// reconnects by itself; see docs/services.md. The rest of the package works without it.
//
// To read a message, call [Consumer.View], or [Consumer.ViewRaw] for an encoded one: a [View] returns
// the header fields, properties and body as JMS reads them. [View.Reply] starts a reply.
//
// To write a message, set its body and properties with an [Editor], and the rest with a [Producer].
// [Editor.Append] writes a [Message] as bytes. A [Forwarder] forwards messages, and a [Change] changes
// encoded ones. A [Peer] describes a broker, and [Check] lists what it would misread.
//
// [Consumer.Open], [Send] and [Outcome] attach, send and settle as JMS does; a [Link] is for programs
// that write their own frames. [Workers] handle messages in parallel, each group in order. In a
// broker, a [Selector] decides which messages a consumer wants, and [Groups] which of them it may get.
//
// # Mapping
//
//	JMSMessageID          properties.message-id, by the prefixes of AMQPBINDMAP-15
//	JMSCorrelationID      properties.correlation-id, likewise
//	JMSDestination        properties.to, its kind in x-opt-jms-dest
//	JMSReplyTo            properties.reply-to, its kind in x-opt-jms-reply-to
//	JMSDeliveryMode       header.durable, always written (QPIDJMS-608)
//	JMSPriority           header.priority, 0 to 9, default 4
//	JMSExpiration         properties.absolute-expiry-time, and header.ttl where it fits
//	JMSRedelivered        header.delivery-count above 0
//	JMSXDeliveryCount     header.delivery-count plus one, at most 2^31-1
//	JMSDeliveryTime       x-opt-delivery-time, or the peer's own form (AMQ-8320)
//	JMSTimestamp          properties.creation-time
//	JMSType               properties.subject
//	JMSXUserID            properties.user-id
//	JMSXGroupID           properties.group-id
//	JMSXGroupSeq          properties.group-sequence, negative values in its upper half
//	kind of message       x-opt-jms-msg-type, else the body and its content-type
//	properties            application-properties
//
// Comments cite the clause that a line follows: [amqp 3.2.1] is a section of AMQP 1.0,
// [jms 3.4.13] of Jakarta Messaging 3.1, [jms-mapping 3.2] of the OASIS draft "AMQP JMS Mapping";
// names such as QPIDJMS-608 are issues of the Apache and OASIS trackers.
//
// # Deviations from other clients
//
// Qpid JMS 2.10.0, the client of most JMS applications, and Broker-J deviate from the specifications.
// testdata/deviations.md lists where, with recorded cases. Unlike them, this package
//
//   - always writes durable;
//   - refuses a negative time to live or delay, and a time to live shorter than the delay;
//   - refuses a second spelling of an id, such as "ID:AMQP_ULONG:007";
//   - joins several data sections, where Qpid JMS keeps the last;
//   - returns an error for a malformed field, not for the whole message;
//   - reads AMQP types and property names that Qpid JMS hides;
//   - sends a plain Message with an amqp-value null, not without a body;
//   - keeps expired messages.
//
// # Results and errors
//
// A result that may be absent is an [Opt], or of a type whose zero value means none, such as [ID].
// A result that may be malformed comes with an error of that field alone.
// Times and spans on the wire are int64 milliseconds, times since 1970-01-01 UTC, and 0 means none;
// callers set a time.Time or a time.Duration.
//
// Malformed bytes are a [*WireError], and a value that JMS or AMQP does not allow is a
// [*ValueError]; calls into go-amqp return its errors too. On error the result is the zero value,
// an append returns dst as it was, and nothing has changed. Reasons that a program can act on, such as
// [ErrNotSent], [ErrOutcomeUnknown] and [ErrUnsupported], match with [errors.Is].
//
// # Memory and concurrency
//
// Returned bytes alias the input only if the method says so, and are clipped. Values are safe for
// concurrent use, a [RawMessage] while it is not parsed again, and a [View] while its message does not
// change. A [Groups] is not.
package amqpjms
