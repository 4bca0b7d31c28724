// Package amqpjms maps JMS messages to AMQP 1.0 and back.
//
// It is for programs that use go-amqp, for client libraries with a message type of their own, and for
// brokers and gateways that hold encoded bytes.
//
// To read a message, call [Consumer.View], or [Consumer.ViewRaw] for an encoded one: a [View] returns
// the header fields, properties and body as JMS reads them. [View.Parts] returns them all at once,
// and [View.Reply] starts a reply.
//
// To write a message, set its body and properties with an [Editor], and the rest with a [Producer].
// [Editor.Append] writes a [Message] as bytes. A [Forwarder] forwards messages, and a [Change] changes
// encoded ones. A [Peer] describes a broker, and [Check] lists what it would misread.
//
// [Consumer.Open], [Send] and [Outcome] attach, send and settle as JMS does; a [Link] is for programs
// that write their own frames. [Workers] handle messages in parallel, each group in order. In a
// broker, a [Selector] decides which messages a consumer wants, and [Groups] which of them it may get.
//
// A service starts with [Dial]. Its [Client] sends, requests, replies and consumes at least once, and
// reconnects by itself; see docs/services.md. [Client.SendAll] and [Client.ConsumeBatches] work on many
// messages at once, [Client.Transact] and [Client.ConsumeTx] run transactions, and [Client.Status] serves
// health checks. The rest of the package works without it.
//
// The manual is in the directory docs. docs/messages.md says where each JMS field is in an AMQP
// message, and docs/deviations.md where this package differs from Qpid JMS and the brokers.
//
// Comments cite the clause that a line follows: [amqp 3.2.1] is a section of AMQP 1.0,
// [jms 3.4.13] of Jakarta Messaging 3.1, [jms-mapping 3.2] of the OASIS draft "AMQP JMS Mapping";
// names such as QPIDJMS-608 are issues of the Apache and OASIS trackers.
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
// concurrent use, except for a [Groups]. While other goroutines read them, do not parse into a
// [RawMessage] again or change the message behind a [View].
package amqpjms
