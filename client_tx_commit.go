package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/throttle"
)

// A txUnit holds the outputs of a call of Transact, or of one handled message. They are committed together or not
// at all.
type txUnit struct {
	outputs []output
	input   *work // nil for Transact

	// err says why the unit is left out. After errCrowdedOut the unit only needs another transaction. An
	// error that matches errBlameless is not known to be the unit's fault.
	err     error
	inDoubt bool // an output may have arrived although it was rolled back
}

// mayFailLate reports whether the broker may reject a commit of the unit after storing the commit.
func (u *txUnit) mayFailLate() bool {
	return slices.ContainsFunc(u.outputs, func(o output) bool { return o.failsLate })
}

// A committer commits work on a connection, one transaction after another. While a transaction is open,
// lane.ping may declare a second transaction, which stays empty. Each transaction with work has these steps:
//
//  1. Claim a lane, and attach its coordinator and a sender for each destination (client_tx_lane.go).
//  2. Declare, and send the outputs on a route to each destination.
//  3. If an output is refused or blocked, roll back, and start again without its unit; see blame.
//     No input is accepted yet, so the broker redelivers none.
//  4. Accept the inputs, and commit.
type committer struct {
	client       *Client
	conn         *connection
	stopping     context.Context // of ConsumeTx, which then waits only briefly for sessions; nil for Transact
	grace        time.Duration   // of ConsumeTx
	accept       acceptor        // nil for Transact
	destinations map[Destination]backpressure
}

// commit commits the units together. It sets the err of each unit that it leaves out, and returns the verdict
// on the other units.
func (c *committer) commit(ctx context.Context, units []*txUnit) verdict {
	v := c.commitRest(ctx, slices.Clone(units))
	for _, u := range units {
		if u.err != errCrowdedOut {
			c.client.sends[u.fateIn(v)].Add(int64(len(u.outputs)))
		}
	}
	return v
}

// fateIn returns the fate of the unit's outputs, given the verdict of commit.
func (u *txUnit) fateIn(v verdict) fate {
	switch {
	case u.err == nil && !v.isNotSent():
		return v.fate
	case u.inDoubt:
		return fateUnknown
	}
	return fateRolledBack
}

// commitRest tries transactions until one is committed, or no unit is left. Each try leaves out the units that
// have failed so far.
func (c *committer) commitRest(ctx context.Context, rest []*txUnit) verdict {
	start := time.Now()
	relinked := false // a link has ended once, and was replaced
	for len(rest) > 0 {
		singly := relinked && len(rest) > 1 // which shows the output that ends the link
		failed, v := c.try(ctx, rest, singly)
		mayRepeat := c.accept != nil || !rest[0].inDoubt // Transact never sends twice
		shortage := c.shortageError(rest, v.cause)
		switch {
		case shortage != nil:
			rest[len(rest)-1].err = shortage
		case c.accept != nil && c.stopping.Err() == nil && isUnanswered(v.cause): // nothing is declared, so the inputs can stay on their link
			for _, u := range rest {
				u.err = errBlameless.mark(v.cause)
			}
		case mayRepeat && !relinked && hasLostLink(failed, v):
			relinked = true
		case v.cause != nil, len(failed) == 0: // it has failed as a whole, or is committed
			return v
		case mayRepeat && slices.ContainsFunc(failed, (*txRoute).onlyWaited) && time.Since(start) < blockedAfter:
			// The destination has room again, so the same units get another try.
		default:
			for _, r := range failed {
				c.blame(ctx, r)
			}
		}
		rest = slices.DeleteFunc(rest, func(u *txUnit) bool { return u.err != nil })
	}
	return verdict{fate: fateSent}
}

// shortageError returns why the last unit must be left out of a transaction that has too few sessions. It
// returns nil after any other result, and if no transaction with an output could ever run.
func (c *committer) shortageError(units []*txUnit, cause error) error {
	var wide tooWideError
	switch {
	case !errors.As(cause, &wide):
		return nil
	case len(units) > 1: // a consumer has just taken a session
		return errCrowdedOut
	case units[0].input != nil && c.conn.isPassingShortage(cause):
		return errBlameless.mark(cause)
	case wide.sessions > 2:
		return cause
	}
	return nil
}

// hasLostLink reports whether a try has failed because its coordinator or one of its senders has ended.
func hasLostLink(failed []*txRoute, v verdict) bool {
	if v.cause != nil {
		return errors.Is(v.cause, errLinkEnded)
	}
	return slices.ContainsFunc(failed, func(r *txRoute) bool { return r.failedWith(endsLink) })
}

// try runs one transaction. If it returns routes, those routes have failed, and nothing is committed. The
// verdict then has a cause only if the transaction has failed as a whole.
func (c *committer) try(ctx context.Context, units []*txUnit, singly bool) (failed []*txRoute, v verdict) {
	k, routes := c.conn, routesOf(units)
	l, err := c.claimLane(ctx, routes)
	if err != nil {
		return nil, fateUnsent.because(err)
	}
	for _, r := range routes {
		r.lane, r.sender = l, l.hold(r.to)
	}
	release := func(committed bool) {
		l.release(func() {
			for _, r := range routes {
				c.client.routes.remove(r)
				if k.lost() && !committed && r.hasSent() {
					c.client.routes.addLost(r.to)
				}
				if r.broken {
					k.dropSender(r.sender)
				}
			}
		})
	}
	failed = eachRoute(routes, func(r *txRoute) { r.attach(ctx) })
	if len(failed) == 0 {
		err = l.declare(ctx)
		if err == nil {
			failed = eachRoute(routes, func(r *txRoute) { r.send(ctx, &c.client.routes, c.destinations[r.to].patience(), singly) })
		}
	}
	v = fateRolledBack.because(err)
	if err == nil && len(failed) == 0 {
		v = c.finish(ctx, l, units)
	}
	if v.fate == fateSent {
		release(true)
		c.noteCommitted(routes)
		return nil, v
	}
	released := make(chan struct{})
	k.spawn(&k.finishing, func() {
		defer close(released)
		release(false)
	})
	select {
	case <-released:
	case <-ctx.Done():
	}
	for _, r := range failed {
		r.noteDoubts()
		if r.failedWith(func(err error) bool { return err == errOutsideTx }) {
			return failed, fateUnknown.because(fmt.Errorf("%s: %w", quoteDestination(r.to), errOutsideTx))
		}
	}
	v.cause = cmp.Or(v.cause, ctx.Err())
	if v.cause == nil && k.lost() { // which is not the fault of a unit
		v.cause = k.explainSize(largestSent(failed), k.lossError())
	}
	return failed, v
}

// claimLane is like connection.claimLane, but does not hold up the end of ConsumeTx. If a destination is
// contested, no other lane runs a transaction meanwhile.
func (c *committer) claimLane(ctx context.Context, routes []*txRoute) (*lane, error) {
	use := throttle.Transaction
	if slices.ContainsFunc(routes, func(r *txRoute) bool { return c.destinations[r.to].contested }) {
		use = throttle.SoleTransaction
	}
	if c.stopping != nil {
		var cancel func()
		ctx, cancel = outlast(ctx, c.stopping, time.Second)
		defer cancel()
	}
	return c.conn.claimLane(ctx, use, len(routes))
}

// finish accepts the inputs of a transaction whose outputs are all taken, and commits it.
func (c *committer) finish(ctx context.Context, l *lane, units []*txUnit) verdict {
	err := l.awaitCredit(ctx)
	if err == nil && c.accept != nil {
		inputs := make([]*work, len(units))
		for i, u := range units {
			inputs[i] = u.input
		}
		err = c.accept(ctx, l.id, inputs)
	}
	if err != nil {
		return fateRolledBack.because(err)
	}
	mayFailLate := slices.ContainsFunc(units, (*txUnit).mayFailLate)
	v := l.commit(ctx, mayFailLate)
	if mayFailLate && c.accept != nil && v.fate == fateUnknown && ctx.Err() != nil {
		// The input's link has ended. Unless the next run knows of a rejection, it repeats the stored outputs. Any other
		// answer proves nothing, since the commit may have missed the input.
		if err := l.lateRejection(c.stopping, min(time.Second, c.grace/2)); err != nil {
			return fateUnknown.because(errCommitRefused.mark(err)).in("commit")
		}
	}
	return v
}

// growAfter is the number of commits after which the limit for a destination with little room is doubled.
const growAfter = 100

// A backpressure holds what earlier transactions have shown about a destination's room. It is zero for most
// destinations.
type backpressure struct {
	blocked   bool // at the last try
	contested bool // another transaction may have taken the room, so the next transaction runs alone
	room      int  // how many bytes the outputs of several units may have together; 0 for no limit
	commits   int  // since room last changed
}

func (t backpressure) patience() time.Duration {
	if t.blocked {
		return stillBlockedAfter
	}
	return blockedAfter
}

func (c *committer) setBackpressure(to Destination, t backpressure) {
	if t == (backpressure{}) {
		delete(c.destinations, to)
		return
	}
	if c.destinations == nil || len(c.destinations) >= maxSenders {
		c.destinations = map[Destination]backpressure{}
	}
	c.destinations[to] = t
}

// noteCommitted notes that the routes' destinations have taken their outputs.
func (c *committer) noteCommitted(routes []*txRoute) {
	for _, r := range routes {
		t := c.destinations[r.to]
		t.blocked, t.contested, t.commits = false, false, t.commits+1
		if t.commits >= growAfter {
			t.room, t.commits = 2*t.room, 0
		}
		if t.room == 0 || t.room > fullTxBytes {
			t = backpressure{}
		}
		c.setBackpressure(r.to, t)
		c.noteRequester(r.outputs[0], throttle.Taken)
	}
}

// blame fails the units whose outputs have failed on a route, but drops replies that nobody waits for. A
// failure counts against its unit only with evidence; see crowding and isFault.
func (c *committer) blame(ctx context.Context, r *txRoute) {
	t := c.destinations[r.to]
	t.contested = false
	crowded, takenBytes := r.crowding()
	for i, u := range r.units {
		switch v := r.verdicts[i]; {
		case u.err != nil: // another of its outputs has failed
		case i >= crowded:
			u.err = errCrowdedOut
		case v.cause == nil:
		case r.outputs[i].reply && !r.unproven && v.isGone(r.to):
			c.dropReplies(ctx, u, r.to, v)
		case !r.isFault(v.cause):
			u.err = errBlameless.mark(v.err(r.to))
			t.contested = t.contested || r.shared.Load()
		default:
			t.blocked = v.cause == errBlocked
			stuck := c.noteRequester(r.outputs[i], throttle.Refused)
			if stuck {
				v = v.stuck(r.to)
			}
			u.err = v.err(r.to)
		}
	}
	if crowded < len(r.verdicts) {
		err := r.verdicts[crowded].cause
		if c.conn.lacksRoom(err) && (t.room == 0 || !c.conn.isRoomBack(err)) {
			t.room, t.commits = max(takenBytes/2, 1), 0 // half, as the last commit may still be there
		}
	}
	c.setBackpressure(r.to, t)
}

// crowding returns the index of the first output that is crowded out, or else the number of outputs. takenBytes
// is what the destination took before that output.
//
// A failure proves nothing if the destination has already taken an output of another unit, because uncommitted
// messages can fill a queue. The failed unit and all later units then wait for another transaction, which keeps
// their order, and later transactions send less to that destination.
//
// Only earlier outputs count. If ActiveMQ Classic lets later ones overtake a waiting output and fill the queue,
// the waiting output fails as it would at any full queue.
func (r *txRoute) crowding() (index, takenBytes int) {
	var first *txUnit // from which the destination took an output
	for i, v := range r.verdicts {
		switch {
		case v.fate == fateSent:
			first = cmp.Or(first, r.units[i])
			takenBytes += len(r.outputs[i].encoded)
		case v.cause == errCrowdedOut, v.cause != nil && first != nil && first != r.units[i]:
			return i, takenBytes
		}
	}
	return len(r.verdicts), takenBytes
}

// isFault reports whether an error proves that the destination does not take an output. An error proves
// nothing if it rests on time alone, if an operator has closed the link, or if the messages of the Client's
// other transactions may have taken the room. A failure without such proof is retried, and does not count toward
// Attempts.
func (r *txRoute) isFault(err error) bool {
	k := r.lane.conn
	return !r.unproven && !isCondition(err, amqp.ErrCondDetachForced) && !k.isRoomBack(err) && !(k.lacksRoom(err) && r.shared.Load())
}

// lacksRoom reports whether an output has failed because its destination is full.
func (k *connection) lacksRoom(err error) bool {
	return err == errBlocked || err == errCrowdedOut || isCondition(err, amqp.ErrCondResourceLimitExceeded) || k.isRoomBack(err)
}

// isRoomBack reports whether an output has failed only because it had to wait for room.
func (k *connection) isRoomBack(err error) bool {
	var remote *amqp.Error
	return errors.As(err, &remote) && k.detected.saysRoomIsBack(remote)
}

// onlyWaited reports whether the route's first unit has failed only because it had to wait for room.
func (r *txRoute) onlyWaited() bool {
	i := slices.IndexFunc(r.verdicts, func(v verdict) bool { return v.cause != nil })
	return r.units[i] == r.units[0] && r.lane.conn.isRoomBack(r.verdicts[i].cause)
}

// failedWith reports whether the error of any output passes a test.
func (r *txRoute) failedWith(is func(error) bool) bool {
	return slices.ContainsFunc(r.verdicts, func(v verdict) bool { return is(v.cause) })
}

// hasSent reports whether any output has begun to leave.
func (r *txRoute) hasSent() bool {
	return slices.ContainsFunc(r.verdicts, func(v verdict) bool { return v.fate != fateUnsent })
}

// largestSent returns the size of the largest output that has begun to leave.
func largestSent(routes []*txRoute) (size int) {
	for _, r := range routes {
		for i, v := range r.verdicts {
			if v.fate != fateUnsent {
				size = max(size, len(r.outputs[i].encoded))
			}
		}
	}
	return size
}

// noteDoubts marks the units with an output that a rollback may not undo.
func (r *txRoute) noteDoubts() {
	for i, v := range r.verdicts {
		if v.fate == fateUnknown {
			r.units[i].inDoubt = true
		}
	}
}

// dropReplies removes a unit's replies to a requester that has left.
func (c *committer) dropReplies(ctx context.Context, u *txUnit, to Destination, v verdict) {
	c.client.logDroppedReply(ctx, to, c.client.record(to, v))
	u.outputs = slices.DeleteFunc(u.outputs, func(o output) bool { return o.reply && o.to == to })
	if u.input != nil { // for the next transaction, in case the unit is crowded out
		u.input.outputs = u.outputs
	}
}

// noteRequester records the result of a reply to a temporary destination, and reports whether the destination
// is stuck by the rule of [Client.Reply].
func (c *committer) noteRequester(o output, result throttle.Result) (stuck bool) {
	return o.reply && o.to.Kind.IsTemporary() && c.conn.requesters.Note(o.to, result)
}
