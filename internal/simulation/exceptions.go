package simulation

// An exception is a sentence of the manual that allows what a rule would otherwise forbid. A test checks
// that each stands in docs/, word for word.
type exception string

const (
	// Rule 1.
	emptyAfterLongWait      exception = "Without such a sign it waits 75 s, and then returns nil even if the broker still keeps messages for the old link."
	limitCountsWhatIsKnown  exception = "`Limit` counts what the Client knows."
	routerHasNoTransactions exception = "A router can pass a message on at once, although it is in a transaction."
	scheduleSplitsCommit    exception = "The other outputs then arrive, some only after a restart, and the input comes back."
	outcomeCanBeLost        exception = "A written outcome can still be lost, and the message then comes again."
	commitMayBeUnknown      exception = "`Settled` is not called for a message that returns by a stop or a lost link, or whose commit has an unknown outcome."

	// Rule 2.
	handlerSendsAgain      exception = "A handler that sends and then loses its connection runs again, and sends again"
	scheduleRepeatsOutputs exception = "If the rejection is lost, or another process gets the input, its outputs can appear more than once."
	commitMissesInputs     exception = "it may commit the outputs and still deliver the inputs again"

	// Rule 3.
	handingBackCounts        exception = "The broker's delivery limit bypasses `DeadLetter`, and [may delete the message]"
	lossCounts               exception = "A lost connection, or a link that the broker closes, can cost each held message a delivery."
	stopCounts               exception = "a restart can use up a delivery of each message that it holds"
	returnCounts             exception = "A call that ends by `Limit` or with an error returns its messages as a stop does."
	refusalCounts            exception = "A refused commit costs each of its messages a delivery, and can cost one to those that are on their way to the consumer."
	transactionNeedsSessions exception = "`Transact` fails if the Client's consumers leave too few"
	scheduleIsGivenUp        exception = "So `ConsumeTx` commits an input with such an output alone, and gives it up after one rejection."
	othersTakeRoom           exception = "The Client cannot see the uncommitted messages of other Clients."
	fullQueueFailsTransact   exception = "A destination that takes nothing for 5 s fails the transaction, however far off the deadline is."
	attachTimesOut           exception = "The Client waits 15 s for a session to begin, and up to 20 s for a link to attach."

	// Rule 4.
	brokerHasNoGroups     exception = "Across processes, the broker has to keep a group with one consumer"
	groupGoesOn           exception = "Its group goes on without it."
	lossReorders          exception = "The order of a group is the order in which the broker delivers, which [can change after a lost connection]"
	tooManyReturned       exception = "A stop takes only the returned messages that fit the window and `Limit`, and that arrive in those 1.5 s and within `Grace`."
	firstArrivesAtStop    exception = "If its first one arrives in that moment, it returns by itself, and later ones of its group can overtake it."
	outputsFollowDelivery exception = "A group's outputs follow the order in which the broker delivers its inputs"

	// Rule 5.
	closedSenderKeepsSession exception = "If the broker closes an idle sending link, its session stays open until the Client sends there again or needs the session."
	emptyNeedsAnswer         exception = "The call fails if the broker sends neither an answer nor a whole message for 15 s."
)

// allows returns applies, and notes an exception that applies.
func (w *world) allows(e exception, applies bool) bool {
	if applies && !w.allowed[e] {
		w.allowed[e] = true
		w.event("", "the manual allows this: %s", e)
	}
	return applies
}
