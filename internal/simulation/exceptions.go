package simulation

// An exception allows what a rule would otherwise forbid. Its value cites the place that documents the limit: a
// heading in the manual, or the comment on a type. A test checks that each place exists. One limit can be an exception
// to several rules.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "docs/known-limits.md#empty-after-loss"
	limitCountsWhatIsKnown  exception = "docs/known-limits.md#limit-inexact"
	routerHasNoTransactions exception = "docs/other-brokers.md#router-ignores-transaction"
	scheduleSplitsCommit    exception = "docs/classic.md#schedule-splits-commit"
	outcomeCanBeLost        exception = "docs/known-limits.md#outcome-lost"
	commitMayBeUnknown      exception = "docs/services.md#observing-outcomes"

	// Rule 2.
	handlerSendsAgain      exception = "docs/services.md#consuming"
	scheduleRepeatsOutputs exception = "docs/classic.md#schedule-splits-commit"
	commitMissesInputs     exception = "docs/known-limits.md#link-closed-during-commit"

	// Rule 3.
	handingBackCounts        exception = "docs/known-limits.md#redeliver-costs-delivery"
	lossCounts               exception = "docs/known-limits.md#loss-costs-delivery"
	stopCounts               exception = "docs/known-limits.md#stop-costs-delivery"
	returnCounts             exception = "docs/known-limits.md#stop-costs-delivery"
	refusalCounts            exception = "docs/known-limits.md#refusal-costs-delivery"
	transactionNeedsSessions exception = "docs/known-limits.md#transaction-sessions"
	scheduleIsGivenUp        exception = "docs/classic.md#schedule-splits-commit"
	othersTakeRoom           exception = "docs/known-limits.md#others-take-room"
	fullQueueFailsTransact   exception = "docs/known-limits.md#full-destination"
	attachTimesOut           exception = "docs/known-limits.md#silent-broker"

	// Rule 4.
	brokerHasNoGroups     exception = "docs/groups.md#keeping-a-group-in-order"
	groupGoesOn           exception = "docs/services.md#handing-a-message-back"
	lossReorders          exception = "docs/known-limits.md#group-ordering"
	tooManyReturned       exception = "docs/known-limits.md#stop-with-many-returned"
	firstArrivesAtStop    exception = "docs/known-limits.md#stop-at-first-group"
	outputsFollowDelivery exception = "docs/known-limits.md#order-of-outputs"

	// Rule 5.
	closedSenderKeepsSession exception = "client_sender.go#senderCache"
	eachJobCountsAnew        exception = "docs/known-limits.md#refused-commit"
	emptyNeedsAnswer         exception = "docs/known-limits.md#empty-unconfirmed"
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "the limit in %s allows this", e)
	}
	return applies
}
