package amqpjms

import "time"

// This file holds what Peer.Product says about the sources that consumers attach to.

// annotationStreamOffset is the offset of a message in a stream of RabbitMQ.
const annotationStreamOffset = "x-stream-offset"

// annotationSequenceNumber is unique in a queue or topic of Service Bus (Microsoft, "Message sequencing and
// timestamps"; the name is from azservicebus/message.go of its Go SDK).
const annotationSequenceNumber = "x-opt-sequence-number"

// longestLock is the most that a queue of Service Bus can have as its LockDuration (Microsoft's reference
// for that property).
const longestLock = 5 * time.Minute

// locksMessages reports whether the peer lends each message to a consumer for a fixed time. After that it
// delivers the message again, even to the link that still holds it, and counts that toward its limit
// (Microsoft, "Prefetch Azure Service Bus messages"). The end of a link need not end its locks
// (Azure/amqpnetlite, issue 340). No live test shows any of this.
func (p *Peer) locksMessages() bool { return p.Product == productServiceBus }
