package simulation

// An exception is the name of a limit in docs/known-limits.md, or of an anchor in a guide. It allows what a rule
// would otherwise forbid. A test checks that each name exists there. One limit can be an exception to several rules.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "empty-after-loss"
	limitCountsWhatIsKnown  exception = "limit-inexact"
	routerHasNoTransactions exception = "router-ignores-transaction"
	scheduleSplitsCommit    exception = "schedule-splits-commit"
	outcomeCanBeLost        exception = "outcome-lost"
	commitMayBeUnknown      exception = "settled-not-called"

	// Rule 2.
	handlerSendsAgain      exception = "handler-sends-twice"
	scheduleRepeatsOutputs exception = "schedule-splits-commit"
	commitMissesInputs     exception = "link-closed-during-commit"

	// Rule 3.
	handingBackCounts        exception = "redeliver-costs-delivery"
	lossCounts               exception = "loss-costs-delivery"
	stopCounts               exception = "stop-costs-delivery"
	returnCounts             exception = "stop-costs-delivery"
	refusalCounts            exception = "refusal-costs-delivery"
	transactionNeedsSessions exception = "transaction-sessions"
	scheduleIsGivenUp        exception = "schedule-splits-commit"
	othersTakeRoom           exception = "others-take-room"
	fullQueueFailsTransact   exception = "full-destination"
	attachTimesOut           exception = "silent-broker"

	// Rule 4.
	brokerHasNoGroups     exception = "groups-across-replicas"
	groupGoesOn           exception = "order-after-redeliver"
	lossReorders          exception = "order-after-loss"
	tooManyReturned       exception = "stop-with-many-returned"
	firstArrivesAtStop    exception = "stop-at-first-group"
	outputsFollowDelivery exception = "order-of-outputs"

	// Rule 5.
	closedSenderKeepsSession exception = "idle-session"
	eachJobCountsAnew        exception = "refused-commit"
	emptyNeedsAnswer         exception = "empty-unconfirmed"
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "the known limit %s allows this", e)
	}
	return applies
}
