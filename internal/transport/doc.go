// Package transport has wrappers for the net.Conn of a go-amqp connection, above TLS.
//
// A [Conn] prefers watching frames to changing them. By watching it learns about the [Peer], which
// messages have left, whether a queue pre-settles, and the credit of each sender. go-amqp's own count
// wraps when a peer takes back credit that is already used, so senders wait in [Link.AwaitRoom].
//
// Nothing may depend on when go-amqp writes a frame, or on how it splits its frames into writes, since a
// user's build can pick a newer version. A caller whose next step must follow a frame waits until the Conn
// has seen it: in [Link.AwaitDelivery] for a message, and in [Link.AwaitOutcome] for an outcome.
//
// These are all the changes to frames. goamqp_test.go shows on plain go-amqp that each is still needed,
// except for the tickets of large messages and [Link.Accept], which are there for speed.
//
// In both directions:
//   - A message travels through go-amqp in an envelope, as go-amqp decodes every message, and closes
//     the link or panics where it cannot. The envelope is a data section whose content is the message
//     on the wire, or for a received message of several frames a ticket, which saves three copies.
//   - go-amqp sees a session window that is always open, and the Conn holds back the transfers that do
//     not fit. go-amqp's count of the window wraps too, and it misses a detach while it waits for it.
//   - A received delivery-id of 4294967295 has a stand-in, as go-amqp loops for ever on a disposition
//     that ends there. Senders never get that far; see [Link.Worn].
//   - When the peer advances a receiver's delivery-count, which go-amqp ignores, its flow asks for an
//     echo, and go-amqp's flows get the right count. That restores the credit.
//   - [Link.Drain] sends a flow of its own, as go-amqp drains only with a credit of 0. go-amqp does
//     not see the drain flag of the answer.
//   - go-amqp has no transactions. On request a sender's target becomes a coordinator, and transfers and
//     acceptances get a transactional state. The peer's answers become a plain target and plain outcomes.
//
// From the peer:
//   - An extended frame header is removed, as go-amqp cannot skip it.
//   - A very large max-frame-size is lowered, as go-amqp keeps a buffer of the largest frame that it
//     has written until the connection ends.
//   - An attach loses its max-message-size, against which go-amqp would count the envelope.
//   - The sender settle mode mixed becomes the mode that a receiver asked for, as go-amqp would close the
//     link. See [Link.Mixed].
//   - A transfer loses its state, and so does a disposition in a transaction that is not its link's.
//     A router passes these on, and go-amqp would end the connection.
//   - A link's flow without link-credit gets the current one, as go-amqp's sender would panic.
//   - An aborted delivery becomes a settled ticket, as go-amqp would not count its credit.
//   - Every detach is closing, as after any other the link hangs in go-amqp.
//
// To the peer:
//   - The open has a max-frame-size that leaves room for the envelope. It asks for
//     sole-connection-for-container, which go-amqp cannot.
//   - A begin waits for the end of the last session on its channel, which go-amqp may send later.
//   - A sender's source names its outcomes, which go-amqp cannot.
//   - Transfers on a link that has ended or is sealed are dropped, as go-amqp does not tell whether a
//     failed send has left.
//   - The detach of a durable source is not closing. go-amqp's always is, and deletes the subscription.
//   - [Link.Accept] adds a disposition for a range of messages, which go-amqp cannot send.
//   - Heartbeats follow an end, as Artemis holds back its answer while go-amqp is silent.
package transport
