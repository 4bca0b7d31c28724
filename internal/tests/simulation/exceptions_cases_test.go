package simulation

import (
	"errors"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
)

// An exceptionCase is a history that the judge allows only by one exception. Each change in outside turns it into a
// breach. The cases write the books directly, because a correct Client causes no breach.
type exceptionCase struct {
	exception exception
	quirks    quirks
	inside    func(*books)
	judge     func(*books)
	outside   changes
}

type changes map[string]func(*books)

// books are those of a world that is an hour old, and in which nothing runs. One Client has a job, and a call of Transact.
type books struct {
	*world
	in, out, safety *queue
	c               *client
	s               *socket
	j               *job
	r               *receiver
	k               *call
	earlier, m      *message // inputs of one group
	output, second  *message // of m, and of the call
	err             error    // of the job
}

func newBooks(h quirks) *books {
	w := &world{scenario: &scenario{quirks: h, sessions: h.sessions, deliveryLimit: h.defaultLimit, network: networkPlan{bandwidth: 1000}},
		began: time.Now().Add(-time.Hour), queues: map[string]*queue{}, connections: map[*connection]bool{}, allowed: map[exception]bool{}}
	add := func(name string, kind queueKind) *queue {
		w.addQueue(&queuePlan{name: name, kind: kind})
		return w.queues[name]
	}
	b := &books{world: w, in: add("in", input), out: add("out", plain), safety: add("safety", letters)}
	b.c = &client{world: w, clientPlan: &clientPlan{consumers: []consumerPlan{{from: b.in.queuePlan, handlers: 1, listens: true}}}, openCalls: map[*call]bool{}}
	b.j = &job{consumerPlan: b.c.consumers[0], client: b.c, began: time.Minute, jobRecord: newJobRecord()}
	b.r = b.attach(b.j)
	b.s, b.c.socket = b.r.conn.socket, b.r.conn.socket
	b.earlier = w.add("m0", b.in.queuePlan, 10)
	b.m = w.add("m1", b.in.queuePlan, 10)
	b.earlier.group, b.m.group, b.m.previous = "g", "g", b.earlier
	b.output, b.second = w.add("m1.0", b.out.queuePlan, 10), w.add("m1.1", b.out.queuePlan, 10)
	b.output.input, b.second.input, b.m.outputs = b.m, b.m, []*message{b.output, b.second}
	b.k = &call{method: transact, messages: b.m.outputs, client: b.c, began: time.Hour - 10*time.Second, err: errors.New("it failed")}
	return b
}

// attach returns a job's receiver on a new connection.
func (b *books) attach(j *job) *receiver {
	s := &socket{world: b.world, client: b.c, up: &pipe{}, down: &pipe{}}
	s.far = &connection{world: b.world, socket: s, closed: map[*protocol.Link]bool{}}
	b.connections[s.far], b.c.sockets = true, append(b.c.sockets, s)
	j.lastLink = &receiver{world: b.world, conn: s.far, link: &protocol.Link{}, queue: b.in, job: j, unsettled: map[uint32]*entry{}}
	return j.lastLink
}

// otherReceiver returns the receiver of a new job.
func (b *books) otherReceiver() *receiver {
	return b.attach(&job{client: b.c, jobRecord: newJobRecord()})
}

// deliver gives a message that has returned so often to a receiver.
func (b *books) deliver(r *receiver, m *message, returns int) *entry {
	e := &entry{message: m, returns: returns}
	r.unsettled[uint32(b.number())] = e
	b.noteDelivery(r, e)
	return e
}

// arrive lets what the broker has sent reach the Client.
func (b *books) arrive() {
	down := b.r.conn.socket.down
	for _, arrival := range down.awaited {
		arrival.call()
	}
	down.awaited = nil
}

// on changes the product.
func on(h quirks) func(*books) { return func(b *books) { b.quirks = h } }

func verdictCases() []exceptionCase {
	judgeLimit := func(b *books) { b.judgeLimit(b.j) }
	judgeReports := func(b *books) { b.judgeReports(b.j) }
	judgeWhole := func(b *books) { b.judgeWhole(b.k.callPlan) }
	return []exceptionCase{
		{emptyAfterLongWait, artemis(), func(b *books) {
			b.j.untilEmpty, b.j.confirmed, b.j.withheld = true, true, []withheld{{&entry{message: b.m}, b.s}}
			b.s.failed, b.s.failedAt = true, time.Hour-takeBackLimit
		}, func(b *books) { b.judgeDone(b.j) }, changes{
			"the wait was shorter":   func(b *books) { b.s.failedAt++ },
			"the connection is open": func(b *books) { b.s.failed = false },
		}},
		{limitCountsFewer, artemis(), func(b *books) { b.j.fulfilled, b.j.limit, b.j.settled, b.j.lost[b.m] = true, 5, 4, 1 }, judgeLimit, changes{
			"more are lacking than were lost": func(b *books) { b.j.settled-- },
			"the job has taken more":          func(b *books) { b.j.settled = 6 },
		}},
		{limitCountsMore, artemis(), func(b *books) { b.j.fulfilled, b.j.limit, b.j.settled, b.j.unanswered[b.m] = true, 5, 6, 1 }, judgeLimit, changes{
			"the commit was answered": func(b *books) { b.j.unanswered[b.m], b.j.lost[b.m] = 0, 1 },
			"the job has taken fewer": func(b *books) { b.j.settled = 4 },
		}},
		{routerHasNoTransactions, router(), func(b *books) { b.output.arrivals = 1 }, judgeWhole, changes{"the peer is a broker": on(artemis())}},
		{scheduleSplitsCommit, classic(), func(b *books) { b.output.arrivals, b.second.scheduled = 1, true }, judgeWhole, changes{
			"the missing message has no schedule": func(b *books) { b.output.scheduled, b.second.scheduled = true, false },
		}},
		{outcomeCanBeLost, artemis(), func(b *books) { b.j.unreported[result{b.m, wasHandled}], b.j.lost[b.m] = -1, 1 }, judgeReports, changes{
			"the lost link had only another message": func(b *books) { b.j.lost = map[*message]int{b.earlier: 1} },
			"two outcomes are missing":               func(b *books) { b.j.unreported[result{b.m, wasHandled}]-- },
			"the outcome is a commit":                func(b *books) { b.in.transacted = true },
		}},
		{commitMayBeUnknown, artemis(), func(b *books) {
			b.in.transacted, b.j.unreported[result{b.m, wasHandled}], b.j.unanswered[b.m] = true, 1, 1
		}, judgeReports, changes{
			"only another commit was unanswered": func(b *books) { b.j.unanswered = map[*message]int{b.earlier: 1} },
			"there was no commit":                func(b *books) { b.in.transacted = false },
		}},
		{commitMayBeUnknown, artemis(), func(b *books) {
			b.in.transacted, b.j.unreported[result{b.m, wasHandled}], b.j.overran = true, 1, true
		}, judgeReports, changes{"the job has kept to its Grace": func(b *books) { b.j.overran = false }}},
		{commitMissesInputs, artemis(), func(b *books) {
			b.in.transacted, b.j.unreported[result{b.m, wasHandled}], b.m.missedCommits = true, -1, 1
		}, judgeReports, changes{"Settled has told of it twice": func(b *books) { b.j.unreported[result{b.m, wasHandled}]-- }}},
		{returnFreesHandler, brokerJ(), func(b *books) { b.j.busy, b.m.requeued = 1, true },
			func(b *books) { b.judgeSettled(b.j, result{b.m, wasGivenUp}) }, changes{
				"it is the first return": func(b *books) { b.m.requeued = false },
			}},
		{overrunLeavesCalls, artemis(), func(b *books) { b.j.returned, b.j.overran, b.m.succeeded = true, true, true },
			func(b *books) { b.judgeSettled(b.j, result{b.m, wasHandled}) }, changes{
				"the job has kept to its Grace": func(b *books) { b.j.overran = false },
			}},
	}
}

func onceCases() []exceptionCase {
	arriveAgain := func(b *books) {
		b.output.arrivals++
		b.judgeArrival(b.out, b.output)
	}
	aThirdTime := func(b *books) { b.output.arrivals++ }
	judgeOutputs := func(b *books) { b.judgeOutputs(b.m) }
	loseOutput := changes{"a handled input lacks an output": func(b *books) { b.m.outcome = protocol.Accepted }}
	return []exceptionCase{
		{handlerSendsAgain, artemis(), func(b *books) { b.m.runs = 2 }, arriveAgain, changes{
			"the handler has run once":      func(b *books) { b.m.runs = 1 },
			"the handler had a transaction": func(b *books) { b.in.transacted = true },
		}},
		{commitMissesInputs, artemis(), func(b *books) { b.in.transacted, b.m.missedCommits = true, 1 }, arriveAgain, changes{"it arrives a third time": aThirdTime}},
		{routerHasNoTransactions, router(), func(b *books) { b.in.transacted, b.m.runs = true, 2 }, arriveAgain, changes{
			"it arrives a third time": aThirdTime,
			"the peer is a broker":    on(artemis()),
		}},
		{scheduleRepeatsOutputs, classic(), func(b *books) {
			b.in.transacted, b.second.scheduled, b.m.splitFor = true, true, []*receiver{b.r, b.attach(b.j)}
		}, arriveAgain, changes{
			"the job has repeated the commit on one connection": func(b *books) { b.m.splitFor[1] = b.r },
			"the scheduler has rejected no commit":              func(b *books) { b.m.splitFor = nil },
		}},
		{commitMissesInputs, artemis(), func(b *books) { b.output.arrivals, b.m.missedCommits = 1, 1 }, judgeOutputs, changes{
			"a handled input lacks an output":            func(b *books) { b.m.outcome = protocol.Accepted },
			"the missed commit had only its dead letter": func(b *books) { b.m.outcome, b.m.deadLetters, b.m.missedDeadLetters = protocol.Accepted, 1, 1 },
		}},
		{routerHasNoTransactions, router(), func(b *books) { b.output.arrivals = 1 }, judgeOutputs, loseOutput},
		{scheduleSplitsCommit, classic(), func(b *books) { b.output.arrivals, b.second.scheduled, b.m.splitFor = 1, true, []*receiver{b.r} }, judgeOutputs, loseOutput},
	}
}

func healthyCases() []exceptionCase {
	// dropAfter has the broker drop a message after one return.
	dropAfter := func(chosen bool) func(*books) {
		return func(b *books) {
			b.noteCharge(b.r, &entry{message: b.m}, protocol.State{Outcome: protocol.Modified, Failed: true}, chosen)
			b.m.dropped = true
			b.judgeDropped(b.m)
		}
	}
	judgeCall := func(b *books) { b.judgeFailedCall(b.k) }
	giveUp := func(b *books) { b.judgeGivenUp(b.j, b.m) }
	isSend := func(b *books) { b.k.method = sendAll }
	return []exceptionCase{
		{handingBackCounts, artemis(), func(b *books) { b.m.handedBack = 1 }, dropAfter(true), changes{
			"it has returned for that already": func(b *books) { b.m.charges = []charge{{by: b.r, reason: handingBackCounts}} },
			"only another was handed back":     func(b *books) { b.m.handedBack, b.earlier.handedBack = 0, 1 },
		}},
		{lossCounts, artemis(), func(b *books) { delete(b.connections, b.r.conn) }, dropAfter(false), changes{
			"another connection has dropped": func(b *books) { b.r = b.attach(b.j) },
		}},
		{stopCounts, rabbitMQ(), func(b *books) { b.c.stopping = true }, dropAfter(false), changes{
			"the Client goes on":            func(b *books) { b.c.stopping = false },
			"the broker counts no releases": on(artemis()),
		}},
		{returnCounts, rabbitMQ(), func(b *books) { b.j.endedEarly = true }, dropAfter(false), changes{
			"the job has attached again":      func(b *books) { b.attach(b.j) },
			"the job has run a handler since": func(b *books) { b.m.charges, b.j.started = []charge{{by: b.r}}, 1 },
			"the job has emptied its queue":   func(b *books) { b.j.endedEarly = false },
			"the broker counts no releases":   on(artemis()),
		}},
		{refusalCounts, artemis(), func(b *books) { b.r.sawRefusal = true }, dropAfter(false), changes{
			"the refusal was on an earlier link": func(b *books) { b.r = b.attach(b.j) },
		}},
		{transactionNeedsSessions, brokerJ(), func(b *books) { b.c.maxSessions, b.k.err = 3, amqpjms.ErrUnsupported }, judgeCall, changes{
			"there is one more session": func(b *books) { b.c.maxSessions++ },
			"there is no transaction":   isSend,
		}},
		{repliesNeedSession, rabbitMQ(), func(b *books) {
			b.k.method, b.k.err, b.s.far.openSessions = request, errors.New("waiting for a session"), b.sessions
		}, judgeCall, changes{
			"a session is free":    func(b *books) { b.s.far.openSessions-- },
			"the request was sent": func(b *books) { b.output.seen = true },
		}},
		{scheduleIsGivenUp, classic(), func(b *books) { b.second.scheduled, b.m.splitFor = true, []*receiver{b.r} }, giveUp, changes{
			"the scheduler has rejected no commit": func(b *books) { b.m.splitFor = nil },
		}},
		{othersTakeRoom, classic(), func(b *books) {
			b.in.attempts, b.m.firstDeliveredAt, b.out.crowdedAt[b.c] = 1, time.Second, time.Minute
		}, giveUp, changes{
			"Attempts is 0":                        func(b *books) { b.in.attempts = 0 },
			"there was room again when it arrived": func(b *books) { b.m.firstDeliveredAt = time.Minute },
		}},
		{fullQueueFailsTransact, classic(), func(b *books) { b.out.blockedAt = b.k.began + blockedAfter }, judgeCall, changes{
			"the call has waited less":         func(b *books) { b.k.began++ },
			"others took room before the call": func(b *books) { b.out.blockedAt, b.out.crowdedAt[b.c] = 0, b.k.began },
			"there is no transaction":          isSend,
		}},
		{transactionFillsQueue, classic(), func(b *books) { b.out.limit = 2 * (b.output.size + overhead) }, judgeCall, changes{
			"the messages fit":                  func(b *books) { b.out.limit++ },
			"uncommitted messages take no room": on(brokerJ()),
			"there is no transaction":           isSend,
		}},
		{attachTimesOut, artemis(), func(b *books) {
			b.k.err = errors.New("the peer did not answer the attach")
			b.s.up.congestedAt = b.k.began
		}, judgeCall, changes{
			"the network was busy only earlier": func(b *books) { b.s.up.congestedAt -= attachLimit },
			"a message was sent":                func(b *books) { b.output.seen = true },
			"the call has another error":        func(b *books) { b.k.began, b.k.err = time.Second, errors.New("it failed") },
		}},
	}
}

func orderCases() []exceptionCase {
	overtake := func(b *books) { b.judgeOrder(b.j, b.m) }
	// arrive delivers both messages to the job, as if for the first time.
	arrive := func(b *books, first, second *message) {
		b.m.aheadOf, b.earlier.holder, b.m.holder = nil, nil, nil
		clear(b.r.unsettled)
		b.deliver(b.r, first, 0)
		b.deliver(b.r, second, 0)
	}
	reversed := func(b *books) { arrive(b, b.m, b.earlier) }
	inOrder := func(b *books) { arrive(b, b.earlier, b.m) }
	// returnBehind has the job give back the earlier message, while the later one waits after its return from another job.
	returnBehind := func(b *books) {
		b.earlier.record = record{}
		b.in.ready, b.m.returnedBy = []*entry{{message: b.m}}, b.otherReceiver()
		b.noteReturn(b.r, &entry{message: b.earlier})
		reversed(b)
	}
	return []exceptionCase{
		{groupGoesOn, artemis(), func(b *books) {
			inOrder(b)
			b.judgeFinish(b.j, []*message{b.earlier}, errHandBack())
			b.deliver(b.r, b.earlier, 1)
		}, overtake, changes{"it came back before the later one arrived": inOrder}},
		{groupGoesOn, artemis(), func(b *books) {
			inOrder(b)
			b.judgeFinish(b.j, []*message{b.earlier}, errHandBack())
			lost := b.attach(b.j)
			lost.conn.socket.failed = true
			b.deliver(lost, b.earlier, 1)
		}, overtake, changes{
			"it then came back on a live connection, before the later one": inOrder,
			"it was never handed back":                                     func(b *books) { clear(b.j.goesOnWithout) },
		}},
		{brokerHasNoGroups, rabbitMQ(), func(b *books) {
			b.deliver(b.otherReceiver(), b.earlier, 0)
			b.deliver(b.r, b.m, 0)
		}, overtake, changes{
			"the broker has groups":                 on(artemis()),
			"no other consumer had the earlier one": reversed,
			"a third consumer got both in order": func(b *books) {
				r := b.otherReceiver()
				b.deliver(r, b.earlier, 0)
				b.deliver(r, b.m, 0)
				b.j = r.job
			},
		}},
		{lossReorders, classic(), func(b *books) {
			lost := b.otherReceiver()
			delete(b.connections, lost.conn)
			b.noteReturn(lost, &entry{message: b.earlier})
			reversed(b)
		}, overtake, changes{
			"they arrived in order":         inOrder,
			"the lost link had neither":     func(b *books) { b.earlier.returnedByLoss = false },
			"the broker keeps their places": on(artemis()),
		}},
		{sortReorders, rabbitMQ(), func(b *books) {
			b.deliver(b.r, b.earlier, 1)
			b.deliver(b.r, b.m, 2)
			b.j.hasLostLink = true
		}, overtake, changes{
			"their delivery counts are equal": inOrder,
			"the job has lost no link":        func(b *books) { b.j.hasLostLink = false },
			"the broker keeps their places":   on(artemis()),
		}},
		{tooManyReturned, classic(), func(b *books) {
			b.r.mostHeld = largestWindow - 1
			returnBehind(b)
		}, overtake, changes{
			"they arrived in order": inOrder,
			"the window had room": func(b *books) {
				b.r.mostHeld--
				returnBehind(b)
			},
		}},
		{limitPreventsCatchUp, rabbitMQ(), func(b *books) {
			b.deliver(b.r, b.earlier, lateDelivery-1)
			b.arrive()
			b.c.stopping = true
			b.deliver(b.r, b.earlier, 0)
			b.arrive()
			returnBehind(b)
		}, overtake, changes{
			"they arrived in order": inOrder,
			"an earlier delivery has arrived before the stop": func(b *books) {
				b.c.stopping = false
				b.deliver(b.r, b.earlier, lateDelivery-2)
				b.arrive()
				returnBehind(b)
			},
			"the late delivery has not arrived": func(b *books) {
				b.c.stopping, b.r.nearLimit = false, false
				b.deliver(b.r, b.earlier, lateDelivery-1)
				returnBehind(b)
			},
		}},
		{firstArrivesAtStop, classic(), func(b *books) {
			b.c.stopping, b.c.stoppedAt, b.r.firstGroupAt = true, time.Minute, time.Minute
			returnBehind(b)
		}, overtake, changes{
			"they arrived in order": inOrder,
			"the first came before the stop": func(b *books) {
				b.r.firstGroupAt--
				returnBehind(b)
			},
			"the consumer was busy during the silence": func(b *books) {
				b.r.firstGroupAt--
				b.r.unsettled = map[uint32]*entry{1: {message: b.earlier}, 2: {message: b.m}}
				b.r.conn.socket.down.awaited = nil
				b.r.noteGrouped()
				b.arrive()
				returnBehind(b)
			},
		}},
		{outputsFollowDelivery, classic(), func(b *books) {
			b.in.transacted, b.earlier.returnedByRollback = true, true
			reversed(b)
		}, overtake, changes{
			"they arrived in order":              inOrder,
			"only the later one was rolled back": func(b *books) { b.earlier.returnedByRollback, b.m.returnedByRollback = false, true },
		}},
	}
}

func endCases() []exceptionCase {
	judgeJob := func(b *books) { b.judgeJob(b.j, b.err) }
	begin := func(b *books, channel byte) {
		b.s.far.receive(protocol.Frame{0, 0, 0, 12, 2, 0, 0, channel, 0, 0x53, 0x11, 0x45}) // without fields
	}
	// overdue fails as awaitWork does in the end, unless the work is excused.
	overdue := func(isExcused func(*books) bool) func(*books) {
		return func(b *books) {
			if !isExcused(b) {
				b.fail(workEnds, nil, "the work does not end")
			}
		}
	}
	return []exceptionCase{
		{eachJobCountsAnew, artemis(), func(b *books) {
			b.j.untilEmpty, b.in.wasShared, b.out.kind, b.in.entries[&entry{message: b.m}] = true, true, unstorable, true
		}, overdue(func(b *books) bool { return b.mayNeverEnd(b.j.consumerPlan, 12) }), changes{
			"there is one replica":       func(b *books) { b.in.wasShared = false },
			"the input can be committed": func(b *books) { b.out.kind = plain },
		}},
		{fullQueueBlocksSend, brokerJ(), func(b *books) {
			b.k.method, b.c.openCalls[b.k], b.out.limit, b.out.bytes = send, true, 10, 10
			b.out.addSender(b.s.far, &protocol.Link{})
		}, overdue(func(b *books) bool { return b.c.callsWithoutRoom() == 1 }), changes{
			"the queue has room":        func(b *books) { b.out.bytes-- },
			"the queue has no limit":    func(b *books) { b.out.limit = 0 },
			"a consumer will make room": func(b *books) { b.out.entries[&entry{message: b.m}] = true },
			"the call has no link":      func(b *books) { b.out.senders = nil },
			"the call has a deadline":   func(b *books) { b.k.deadline = time.Second },
			"the call is a transaction": func(b *books) { b.k.method = transact },
			"there was room for 5 s":    func(b *books) { b.out.filledAt = b.k.began + 5*time.Second },
		}},
		{emptyNeedsAnswer, artemis(), func(b *books) {
			b.j.untilEmpty, b.err, b.c.disturbedUntil = true, errors.New("the broker did not say"), time.Hour-2*attachLimit
		}, judgeJob, changes{
			"the fault was over earlier": func(b *books) { b.c.disturbedUntil-- },
			"the job has waited less":    func(b *books) { b.j.began, b.c.disturbedUntil = time.Hour-attachLimit+1, time.Hour },
			"the job has another error":  func(b *books) { b.err = errors.New("it failed") },
		}},
		{emptyNeedsAnswer, artemis(), func(b *books) {
			b.j.untilEmpty, b.err, b.s.down.congestedAt = true, errors.New("the broker did not say"), time.Hour-2*attachLimit
		}, judgeJob, changes{"the network was busy only earlier": func(b *books) { b.s.down.congestedAt-- }}},
		{setAsideFailsJob, brokerJ(), func(b *books) {
			b.j.untilEmpty, b.j.setAside, b.err = true, 1, errors.New("set ConsumeOptions.DeadLetter")
		}, judgeJob, changes{
			"no message has stayed": func(b *books) { b.j.setAside = 0 },
			"the job has no end":    func(b *books) { b.j.untilEmpty = false },
		}},
		{closedSenderKeepsSession, artemis(), func(b *books) {
			b.s.far.protocol = protocol.NewConn(b.s.far, func(protocol.Frame) {})
			b.s.far.hadLink, b.s.far.closed[&protocol.Link{}] = true, true
			begin(b, 0)
		}, func(b *books) { b.locked(b.judgeRest) }, changes{
			"a second session is open":       func(b *books) { begin(b, 1) },
			"the closed link was a receiver": func(b *books) { b.s.far.closed = map[*protocol.Link]bool{{Receiver: true}: true} },
		}},
	}
}

func copyCases() []exceptionCase {
	// lastOn gives a receiver the last delivery of a message that gets no copy.
	lastOn := func(b *books, r *receiver) {
		b.in.safety = b.safety.queuePlan
		b.deliver(r, b.m, b.deliveryLimit-1)
	}
	// last is lastOn after a change.
	last := func(change func(*books)) func(*books) {
		return func(b *books) {
			change(b)
			lastOn(b, b.r)
		}
	}
	drop := func(b *books) { b.noteDropped(b.m) }
	reconnect := func(b *books) { lastOn(b, b.attach(b.j)) }
	copyOnce := func(b *books) {
		b.in.safety = b.safety.queuePlan
		e := &entry{message: b.m, arrival: &arrival{sender: &sender{conn: b.s.far}, at: time.Hour}}
		e.raw.Header.Mode = amqpjms.Persistent
		b.judgeLetter(b.safety, e)
	}
	copyAgain := func(b *books) {
		b.m.deadLetters++
		copyOnce(b)
	}
	aThird := func(b *books) { b.m.deadLetters++ }
	// failWhileAt has the job's handler fail for good while a receiver has the message.
	failWhileAt := func(b *books, r *receiver) {
		b.m.record = record{holder: r}
		b.m.noteFailure(b.j, amqpjms.ErrPermanent, time.Hour)
	}
	return []exceptionCase{
		{lastCopyIsUnheard, rabbitMQ(), last(func(b *books) { b.s.failed = true }), drop, changes{"the Client has connected again": reconnect}},
		{lastCopyFails, rabbitMQ(), last(func(b *books) { b.s.disturb(time.Minute) }), drop, changes{
			"the Client has connected again": reconnect,
			"the fault was over":             func(b *books) { b.s.disturbedUntil = time.Hour - 1 },
		}},
		{lastCopyFails, rabbitMQ(), last(func(b *books) { b.alarmUntil = time.Hour }), drop, changes{"the alarm was over": func(b *books) { b.alarmUntil-- }}},
		{lastCopyFails, rabbitMQ(), last(func(b *books) { b.safety.blockedUntil = time.Hour }), drop, changes{"the queue had room again": func(b *books) { b.safety.blockedUntil-- }}},
		{lastCopyFails, rabbitMQ(), last(func(b *books) { b.s.down.written = b.network.bandwidth }), drop, changes{
			"the network was busy for less than a second": func(b *books) { b.s.down.written-- },
			"the network was busy only earlier":           last(func(b *books) { b.s.down.arrived = b.s.down.written }),
		}},
		{lastCopyFails, rabbitMQ(), last(func(b *books) { b.manager.until, b.safety.kind = time.Hour-redeclareLimit, missing }), drop, changes{
			"the queue exists":                   last(func(b *books) { b.safety.kind = letters }),
			"there was time to declare it again": func(b *books) { b.manager.until-- },
		}},
		{lookUpIsRefused, rabbitMQ(), func(b *books) { b.in.keepsRejected, b.in.lookUpRefused = true, true }, copyOnce, changes{
			"the look-up was answered":      func(b *books) { b.in.lookUpRefused = false },
			"the consumer has NoSafetyCopy": func(b *books) { b.c.consumers[0].noSafetyCopy = true },
		}},
		{outcomeCanBeLost, rabbitMQ(), func(b *books) { failWhileAt(b, b.otherReceiver()) }, copyAgain, changes{
			"the message has not returned": func(b *books) { failWhileAt(b, b.r) },
			"it is the third copy":         aThird,
		}},
		{copyIsSentAgain, rabbitMQ(), func(b *books) { b.m.doomedAt = time.Hour - copyLimit }, copyAgain, changes{
			"the first copy had less time": func(b *books) { b.m.doomedAt++ },
			"it is the third copy":         aThird,
		}},
		{copyIsSentAgain, rabbitMQ(), func(b *books) { b.m.doomedAt, b.s.far.closed[&protocol.Link{}] = time.Hour, true }, copyAgain, changes{"it is the third copy": aThird}},
		{commitMissesInputs, classic(), func(b *books) { b.in.transacted, b.m.transient, b.m.missedDeadLetters = true, true, 1 }, copyAgain, changes{"it is the third copy": aThird}},
	}
}
