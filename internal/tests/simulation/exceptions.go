package simulation

// An exception allows what a rule would otherwise forbid. Its value cites the place that documents the limit: a
// heading in the manual, or the comment on a type. A test checks that each place exists. The words in brackets tell
// apart the exceptions that cite one place.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late (empty after long wait)"
	limitCountsWhatIsKnown  exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late (limit counts what is known)"
	routerHasNoTransactions exception = "docs/brokers/others.md#a-router-can-ignore-transactions (router has no transactions)"
	scheduleSplitsCommit    exception = "docs/brokers/classic.md#with-the-scheduler (schedule splits commit)"
	outcomeCanBeLost        exception = "docs/troubleshooting.md#a-message-is-handled-twice (outcome can be lost)"
	commitMayBeUnknown      exception = "client_consume.go#ConsumeOptions (commit may be unknown)"
	returnFreesHandler      exception = "client_consume.go#ConsumeOptions (return frees handler)"

	// Rule 2.
	handlerSendsAgain      exception = "docs/services.md#a-handler-can-run-twice (handler sends again)"
	scheduleRepeatsOutputs exception = "docs/brokers/classic.md#with-the-scheduler (schedule repeats outputs)"
	commitMissesInputs     exception = "docs/troubleshooting.md#a-transaction-fails (commit misses inputs)"

	// Rule 3.
	handingBackCounts        exception = "docs/troubleshooting.md#the-delivery-limit (handing back counts)"
	lossCounts               exception = "docs/troubleshooting.md#the-delivery-limit (loss counts)"
	stopCounts               exception = "docs/troubleshooting.md#the-delivery-limit (stop counts)"
	returnCounts             exception = "docs/troubleshooting.md#the-delivery-limit (return counts)"
	refusalCounts            exception = "docs/troubleshooting.md#the-delivery-limit (refusal counts)"
	transactionNeedsSessions exception = "docs/troubleshooting.md#a-transaction-fails (transaction needs sessions)"
	repliesNeedSession       exception = "client_request.go#replyQueue (replies need session)"
	scheduleIsGivenUp        exception = "client_tx.go#Tx (schedule is given up)"
	othersTakeRoom           exception = "docs/troubleshooting.md#a-transaction-fails (others take room)"
	fullQueueFailsTransact   exception = "docs/troubleshooting.md#a-transaction-fails (full queue fails transact)"
	attachTimesOut           exception = "docs/troubleshooting.md#a-send-fails-or-hangs (attach times out)"

	// Rule 4.
	brokerHasNoGroups     exception = "docs/groups.md#keeping-a-group-in-order (broker has no groups)"
	groupGoesOn           exception = "docs/troubleshooting.md#the-order-is-wrong (group goes on)"
	lossReorders          exception = "docs/troubleshooting.md#the-order-is-wrong (loss reorders)"
	tooManyReturned       exception = "docs/troubleshooting.md#the-order-is-wrong (too many returned)"
	firstArrivesAtStop    exception = "docs/troubleshooting.md#the-order-is-wrong (first arrives at stop)"
	outputsFollowDelivery exception = "docs/troubleshooting.md#the-order-is-wrong (outputs follow delivery)"

	// Rule 5.
	closedSenderKeepsSession exception = "client_sender.go#senderCache (closed sender keeps session)"
	eachJobCountsAnew        exception = "docs/troubleshooting.md#a-transaction-fails (each job counts anew)"
	fullQueueBlocksSend      exception = "docs/troubleshooting.md#the-broker-is-full (full queue blocks send)"
	emptyNeedsAnswer         exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late (empty needs answer)"

	// Rule 6.
	lastCopyFails   exception = "docs/troubleshooting.md#the-delivery-limit (last copy fails)"
	copyIsSentAgain exception = "client_deadletter.go#deadLetter (copy is sent again)"
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "the limit in %s allows this", e)
	}
	return applies
}
