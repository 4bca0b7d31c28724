package simulation

// quirks are the ways in which a product differs from the others, or from the specification. Each names
// the test of internal/interop that shows it on the real product. "Dispatch" means that it was seen on
// Qpid Dispatch 1.19, which those tests cannot start. A few name the product's source.
//
// Each product may also close a single link (TestClientStatusShowsDeletedQueue; onConsumerControl in
// Classic's AmqpSender.java).
type quirks struct {
	name             string
	product, version string // as its open states them

	// A connection with more sessions is dropped (TestOpenAtSessionLimit).
	sessions int

	// A second connection with a client id is refused (TestOpenWithClientIDInUse).
	uniqueIDs bool

	// It obeys selectors, which a Request with a ReplyTo needs (TestClientRequests).
	selects bool

	// A group stays with one consumer until its link ends (TestInterop, whose table has the groups).
	assignsGroups bool

	// A message that returns goes behind those that returned before (TestWindowKeepsOrderOfSending).
	returnsBehind bool

	// A release counts as a delivery, and first-acquirer tells a new message (TestWindowCleanRestartsLoseNothing).
	countsReleases bool

	// A message that is released, handed back or rolled back stays with its link until that ends, and is
	// delivered there again (settle and rollback in Classic's AmqpSender.java).
	keepsReturned bool

	// A lost link counts as a delivery of its messages only sometimes, and a detach never does
	// (TestWindowCrashGivesUpOnlyItsCause; updateDeliveryCountForCanceledRef in Artemis's ServerConsumerImpl.java).
	countsSomeLosses bool

	// A lost link counts as a delivery of all its messages, even of those that were released, and a detach never does
	// (removeSubscription in Classic's Queue.java).
	countsOnlyLosses bool

	// By default it drops a message that returns after so many deliveries; 0 for never
	// (TestRedeliverEndsAtTheLimitOfArtemis, TestWindowCrashGivesUpOnlyItsCause).
	defaultLimit int

	// A session takes a limited number of frames ahead, and none during an alarm
	// (TestClientWaitsForMemoryAlarm; conserve_resources in RabbitMQ's rabbit_amqp_session.erl).
	closesWindows bool

	// It deletes a rejected message, unless the queue has a dead-letter exchange. It writes x-delivery-count
	// (TestCopyKeepsTheQuorumDeliveryCount), and declares queues on request (RabbitMQ's rabbit_amqp_management.erl).
	hasQuorumQueues bool

	// It deletes a rejected message that is not persistent, or that another consumer has rejected too
	// (TestTwoServicesRejectTheSameMessage).
	auditsRejected bool

	// A rejected message comes again at once (TestClientPacesRejections). One that is undeliverable here goes only
	// to other links.
	requeuesRejected bool

	// A drain without credit gets no answer (TestWorkers).
	ignoresEmptyDrain bool

	// A message for a queue that is gone is released, not rejected (TestSendToMissingQueue).
	releasesUnroutable bool

	// A message for an exchange that is gone is released too, and only then is its link detached. A sender
	// needs no address (TestClientReportsDeletedExchange).
	releasesBeforeDetach bool

	// A message for a topic is rejected if one subscriber cannot take it, although another has it
	// (TestClientReportsPartlyRefusedMessage; Dispatch).
	rejectsPartly bool

	// It drops a message for the bare name of a queue whose address has another name, and only its management service
	// shows that (TestMoveToAQueueOnAnotherAddress).
	routesByAddress bool

	whenFull whenFull

	// It has no coordinator (TestTxUnsupported).
	lacksTransactions bool

	// A transaction outlives the link that declared it, until the connection ends
	// (TestBrokersKeepOpenTransactionUntilConnectionEnds).
	rollsBackLate bool

	// A message takes room in its queue before its commit (TestBrokersKeepOpenTransactionUntilConnectionEnds).
	countsUncommitted bool

	// It reads a message's own schedule only after the commit. If that repeats too often it rejects the
	// commit, although the other messages have arrived (TestTxWithScheduleThatFailsAfterCommit).
	schedulesAfterCommit bool

	// A transfer in a transaction is delivered at once, and answered with a plain accepted (Dispatch).
	ignoresTransactionalState bool

	// For some addresses it stores nothing. The sender gets the consumer's outcome, released if there is no
	// consumer, and modified if the consumer is lost (Dispatch).
	passesOutcomes bool

	// It answers a drain without asking the queue, so no scenario uses UntilEmpty (Dispatch).
	answersDrainsItself bool

	// A delivery still has the transactional state that its sender gave it (Dispatch).
	passesTransactionalState bool

	// Every attach is answered with the sender settle mode mixed (Dispatch).
	settlesMixed bool
}

// whenFull says how a product stops the senders of a full queue.
type whenFull int

const (
	// They can use up the credit that they have (TestSendOnBlockedLink).
	withholdsCredit whenFull = iota

	// What is on its way is still taken (TestClientWaitsForFullQueue).
	takesBackCredit

	// A transfer gets no answer until there is room. One in a transaction is then rejected
	// (TestClassicRejectsTransactedSendThatWaitedForRoom).
	holdsTransfers

	// (TestSendToFullAddress, TestClientReportsPartlyRefusedMessage)
	rejects
)

func (h quirks) keepsTransactions() bool { return !h.lacksTransactions && !h.ignoresTransactionalState }

func artemis() quirks {
	return quirks{name: "Artemis", product: "apache-activemq-artemis", version: "2.57.0", sessions: 65536, whenFull: withholdsCredit,
		uniqueIDs: true, selects: true, assignsGroups: true, ignoresEmptyDrain: true, rollsBackLate: true, countsUncommitted: true,
		countsSomeLosses: true, defaultLimit: 10, routesByAddress: true}
}

func classic() quirks {
	return quirks{name: "Classic", product: "ActiveMQ", sessions: 32768, whenFull: holdsTransfers,
		uniqueIDs: true, selects: true, assignsGroups: true, ignoresEmptyDrain: true, rollsBackLate: true, countsUncommitted: true,
		returnsBehind: true, keepsReturned: true, schedulesAfterCommit: true, auditsRejected: true, countsOnlyLosses: true}
}

func brokerJ() quirks {
	return quirks{name: "Broker-J", product: "Apache Qpid Broker-J Core", sessions: 256, whenFull: takesBackCredit,
		uniqueIDs: true, selects: true, assignsGroups: true, requeuesRejected: true}
}

// rabbitMQ has quorum queues.
func rabbitMQ() quirks {
	return quirks{name: "RabbitMQ", product: "RabbitMQ", version: "4.2.5", sessions: 64, whenFull: rejects,
		returnsBehind: true, countsReleases: true, releasesUnroutable: true, rejectsPartly: true, lacksTransactions: true,
		releasesBeforeDetach: true, defaultLimit: 21, closesWindows: true, hasQuorumQueues: true}
}

// router has a broker behind it, which has the queues and the coordinator.
func router() quirks {
	return quirks{name: "a router", product: "qpid-dispatch-router", sessions: 32768, whenFull: withholdsCredit,
		rejectsPartly: true, ignoresTransactionalState: true, passesOutcomes: true, answersDrainsItself: true,
		passesTransactionalState: true, settlesMixed: true}
}
