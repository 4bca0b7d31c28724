package simulation

// An exception allows what a rule would otherwise forbid. Its value cites the place that documents the limit: a
// heading in the manual, or the comment on a type. A test checks that each place exists. One limit can be an exception
// to several rules.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late"
	limitCountsWhatIsKnown  exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late"
	routerHasNoTransactions exception = "docs/brokers/others.md#a-router-can-ignore-transactions"
	scheduleSplitsCommit    exception = "docs/brokers/classic.md#with-the-scheduler"
	outcomeCanBeLost        exception = "docs/troubleshooting.md#a-message-is-handled-twice"
	commitMayBeUnknown      exception = "client_consume.go#ConsumeOptions"
	returnFreesHandler      exception = "client_consume.go#ConsumeOptions"

	// Rule 2.
	handlerSendsAgain      exception = "docs/services.md#a-handler-can-run-twice"
	scheduleRepeatsOutputs exception = "docs/brokers/classic.md#with-the-scheduler"
	commitMissesInputs     exception = "docs/troubleshooting.md#a-transaction-fails"

	// Rule 3.
	handingBackCounts        exception = "docs/troubleshooting.md#the-delivery-limit"
	lossCounts               exception = "docs/troubleshooting.md#the-delivery-limit"
	stopCounts               exception = "docs/troubleshooting.md#the-delivery-limit"
	returnCounts             exception = "docs/troubleshooting.md#the-delivery-limit"
	refusalCounts            exception = "docs/troubleshooting.md#the-delivery-limit"
	transactionNeedsSessions exception = "docs/troubleshooting.md#a-transaction-fails"
	repliesNeedSession       exception = "client_request.go#replyQueue"
	scheduleIsGivenUp        exception = "client_tx.go#Tx"
	othersTakeRoom           exception = "docs/troubleshooting.md#a-transaction-fails"
	fullQueueFailsTransact   exception = "docs/troubleshooting.md#a-transaction-fails"
	attachTimesOut           exception = "docs/troubleshooting.md#a-send-fails-or-hangs"

	// Rule 4.
	brokerHasNoGroups     exception = "docs/groups.md#keeping-a-group-in-order"
	groupGoesOn           exception = "docs/troubleshooting.md#the-order-is-wrong"
	lossReorders          exception = "docs/troubleshooting.md#the-order-is-wrong"
	tooManyReturned       exception = "docs/troubleshooting.md#the-order-is-wrong"
	firstArrivesAtStop    exception = "docs/troubleshooting.md#the-order-is-wrong"
	outputsFollowDelivery exception = "docs/troubleshooting.md#the-order-is-wrong"

	// Rule 5.
	closedSenderKeepsSession exception = "client_sender.go#senderCache"
	eachJobCountsAnew        exception = "docs/troubleshooting.md#a-transaction-fails"
	emptyNeedsAnswer         exception = "docs/troubleshooting.md#a-job-ends-too-early-or-too-late"

	// Rule 6.
	lastCopyFails   exception = "docs/troubleshooting.md#the-delivery-limit"
	copyIsSentAgain exception = "client_deadletter.go#deadLetter"
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "the limit in %s allows this", e)
	}
	return applies
}
