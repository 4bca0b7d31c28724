package simulation

// An exception allows what a rule would otherwise forbid. Its value names a file, and quotes the words there that state
// the limit. That file is a page of the manual, or has the comment on a rare case that loses nothing.
//
// TestExceptionsAreDocumented finds each quote. TestExceptionsAreNarrow needs a case that each exception allows, and one
// just outside it.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "docs/troubleshooting.md: The broker is withholding them, and a later run gets them"
	limitCountsFewer        exception = "docs/troubleshooting.md: After a dropped connection, a job can handle fewer distinct messages"
	limitCountsMore         exception = "docs/troubleshooting.md: and `ConsumeTx` can move more"
	routerHasNoTransactions exception = "docs/brokers/others.md: A router can forward a transaction's messages without waiting for the commit"
	scheduleSplitsCommit    exception = "docs/brokers/classic.md: it reports a failed commit, but does not roll back"
	outcomeCanBeLost        exception = "client_consume.go: A written outcome can still be lost"
	commitMayBeUnknown      exception = "client_consume.go: Settled is not called if a message's commit has an unknown outcome"
	returnFreesHandler      exception = "client_consume.go: The Client delays that return and frees the handler meanwhile"
	overrunLeavesCalls      exception = "client_consume.go: All calls have returned when Consume returns, unless Grace was overrun"

	// Rule 2.
	handlerSendsAgain      exception = "docs/services.md: the order comes again, and a second invoice goes out"
	scheduleRepeatsOutputs exception = "docs/brokers/classic.md: other messages still arrive, perhaps twice"
	commitMissesInputs     exception = "docs/troubleshooting.md: An administrator closed the consumer's link during a commit"

	// Rule 3.
	handingBackCounts        exception = "docs/operations.md: A handler returns `ErrRedeliver`, which counts for every message of a batch"
	lossCounts               exception = "docs/operations.md: The connection or the consumer's link drops"
	stopCounts               exception = "docs/operations.md: The consumer stops, whether gracefully"
	returnCounts             exception = "docs/operations.md: at its `Limit` or after an error"
	refusalCounts            exception = "docs/operations.md: In `ConsumeTx`, the broker refuses a commit"
	transactionNeedsSessions exception = "docs/limits.md: A transaction needs a session for each of its destinations, and one more for itself"
	repliesNeedSession       exception = "courier_request.go: it fails to open if other links keep all sessions"
	scheduleIsGivenUp        exception = "client_tx.go: If the broker refuses the schedule, the commit fails, and ConsumeTx gives up on the consumed message"
	othersTakeRoom           exception = "docs/troubleshooting.md: Other processes' open transactions filled the destination until `Attempts` ran out"
	fullQueueFailsTransact   exception = "docs/troubleshooting.md: The Client ends a transaction if a destination accepts nothing for 5 s"
	transactionFillsQueue    exception = "docs/troubleshooting.md: Uncommitted messages can fill a small queue"
	attachTimesOut           exception = "conn.go: the peer did not answer the attach"
	refusalOutlastsFailure   exception = "docs/brokers/artemis.md: Only names that it has already refused stay refused"

	// Rule 4.
	brokerHasNoGroups     exception = "docs/groups.md: The broker must also keep each group with one consumer"
	groupGoesOn           exception = "docs/troubleshooting.md: The group goes on without that message"
	lossReorders          exception = "docs/troubleshooting.md: The broker can redeliver messages behind later ones of their group"
	sortReorders          exception = "docs/troubleshooting.md: puts the messages with the highest delivery counts first, which can itself reorder a group"
	tooManyReturned       exception = "docs/troubleshooting.md: can put returned messages behind any that were returned earlier"
	limitPreventsCatchUp  exception = "docs/troubleshooting.md: from a message's 16th delivery on a quorum queue"
	firstArrivesAtStop    exception = "docs/troubleshooting.md: if its messages reach an idle consumer while that stops"
	outputsFollowDelivery exception = "docs/troubleshooting.md: After a rollback, the broker can redeliver in another order"

	// Rule 5.
	closedSenderKeepsSession exception = "client_sender.go: the sender stays in the cache, and the broker still lists its session"
	eachJobCountsAnew        exception = "docs/services.md: a reconnect or restart resets the attempts"
	fullQueueBlocksSend      exception = "docs/troubleshooting.md: A full broker makes senders wait"
	emptyNeedsAnswer         exception = "docs/troubleshooting.md: The broker was silent for 15 s, so run the job again"
	setAsideFailsJob         exception = "docs/troubleshooting.md: On Broker-J, a rejected message may have stayed in the queue"

	// Rule 6.
	lastCopyFails     exception = "client_consume.go: It can fail during a memory or disk alarm, on a slow or dropped connection, or without permission"
	lookUpIsRefused   exception = "client_safetycopy.go: refuse a look-up to a user who may not configure the source"
	lastCopyIsUnheard exception = "client_consume.go: a process whose death the broker has not noticed yet"
	copyIsSentAgain   exception = "client_deadletter.go: It sends again if that copy has failed, or if the broker has answered a later message"

	// Rule 9.
	failedQuestionLoses exception = "docs/brokers/artemis.md: The name is wrong, and a question has failed"
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "this is allowed by %s", e)
	}
	return applies
}
