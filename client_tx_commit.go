package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/throttle"
	"github.com/amqpjms/amqpjms/internal/transport"
)

// How long a destination may take nothing before it counts as blocked. Large messages get more time.
const (
	blockedAfter      = 5 * time.Second
	stillBlockedAfter = time.Second // if it was blocked the last time too
	timePerMiB        = time.Second
)

const (
	errBlocked    = reason("the destination takes no messages for now")
	errNoSession  = reason("no session of the connection became free")
	errTooWide    = reason("too many destinations for the connection's sessions")
	errCrowdedOut = reason("the work of other messages may have left no room")
)

// A txUnit is work that is committed whole or not at all: that of Transact, or of one handled message.
type txUnit struct {
	outputs []output
	input   *work // nil for Transact
	err     error // why one of its outputs was not taken; after errCrowdedOut it needs another transaction
}

// A committer runs transactions on a connection, one at a time. Each has these steps:
//
//  1. Claim a lane, and attach its coordinator and a sender for each destination.
//  2. Declare, and send the outputs.
//  3. If one is refused or blocked, roll back, and start again without its unit. No input is accepted
//     yet, so the broker redelivers none.
//  4. Accept the inputs, and commit.
type committer struct {
	client  *Client
	conn    *connection
	blocked map[Destination]bool // at the last try
}

// An acceptor accepts the inputs of a transaction.
type acceptor func(context.Context, transport.TxnID, []*work) error

// A txRoute has the outputs of a transaction for one destination, in order.
type txRoute struct {
	sender   *sender
	outputs  []output
	units    []*txUnit // of each output
	verdicts []verdict // likewise; zero for one that was not started
	singly   bool      // each output waits for the outcome of the one before
	broken   bool      // its link cannot be used again
}

// commit commits the units together, except for those whose err it sets. Its verdict is that on
// the others.
func (c *committer) commit(ctx context.Context, units []*txUnit, accept acceptor) (v verdict) {
	defer func() {
		for _, u := range units {
			switch u.err {
			case nil:
				c.client.sends.add(len(u.outputs), v.fate)
			case errCrowdedOut:
			default:
				c.client.sends.add(len(u.outputs), fateRolledBack)
			}
		}
	}()
	for rest, renewed := slices.Clone(units), false; len(rest) > 0; {
		var failed []*txRoute
		failed, v = c.try(ctx, rest, accept, renewed && len(rest) > 1)
		err := v.cause
		ended := errors.Is(err, errLinkEnded) || err == nil && slices.ContainsFunc(failed, func(r *txRoute) bool {
			return slices.ContainsFunc(r.verdicts, func(v verdict) bool { return endsLink(v.cause) })
		})
		switch {
		case ended && !renewed: // if an output has ended the link, sending singly shows which
			renewed = true
			continue
		case errors.Is(err, errTooWide) && len(rest) > 1: // a consumer has just taken a session
			rest[len(rest)-1].err = errCrowdedOut
		case errors.Is(err, errTooWide) && c.conn.txRoom() > 0:
			rest[0].err = err
		case err != nil || len(failed) == 0:
			return v
		}
		for _, r := range failed {
			c.blame(ctx, r)
		}
		rest = slices.DeleteFunc(rest, func(u *txUnit) bool { return u.err != nil })
	}
	return verdict{fate: fateSent}
}

// try runs one transaction. If it returns routes, they have failed, and nothing is committed.
func (c *committer) try(ctx context.Context, units []*txUnit, accept acceptor, singly bool) (failed []*txRoute, v verdict) {
	k, routes := c.conn, routesOf(units)
	l, err := k.claimLane(ctx, len(routes))
	if err != nil {
		return nil, fateKept.because(err)
	}
	v.fate = fateRolledBack
	for _, r := range routes {
		r.sender, r.singly = l.hold(r.outputs[0].to), singly
	}
	if failed = c.each(ctx, routes, c.attach); len(failed) == 0 {
		if err = l.declare(ctx); err == nil {
			failed = c.each(ctx, routes, c.send)
		}
	}
	if err == nil && len(failed) == 0 {
		if err = l.awaitCredit(ctx); err == nil && accept != nil {
			err = accept(ctx, l.id, inputsOf(units))
		}
		if err == nil {
			v = l.commit(ctx)
			err = v.cause
		}
		if err == nil {
			l.release(nil)
			for _, r := range routes {
				delete(c.blocked, r.sender.to)
				c.noteRequester(ctx, r.outputs[0], throttle.Taken)
			}
			return nil, v
		}
	}
	released := make(chan struct{})
	k.spawn(&k.finishing, func() {
		defer close(released)
		l.release(routes)
	})
	select {
	case <-released:
	case <-ctx.Done():
	}
	if err = cmp.Or(err, ctx.Err()); err == nil && k.lost() { // which is not the fault of a unit
		err = cmp.Or(k.amqp.Err(), error(&amqp.ConnError{}))
	}
	return failed, v.because(err)
}

func inputsOf(units []*txUnit) []*work {
	inputs := make([]*work, len(units))
	for i, u := range units {
		inputs[i] = u.input
	}
	return inputs
}

func routesOf(units []*txUnit) (routes []*txRoute) {
	for _, u := range units {
		for _, o := range u.outputs {
			i := slices.IndexFunc(routes, func(r *txRoute) bool { return r.outputs[0].to == o.to })
			if i < 0 {
				i, routes = len(routes), append(routes, new(txRoute))
			}
			r := routes[i]
			r.outputs, r.units, r.verdicts = append(r.outputs, o), append(r.units, u), append(r.verdicts, verdict{})
		}
	}
	return routes
}

// each takes a step on all routes at once, and returns those on which it failed.
func (c *committer) each(ctx context.Context, routes []*txRoute, step func(context.Context, *txRoute)) []*txRoute {
	var wg sync.WaitGroup
	for _, r := range routes {
		wg.Go(func() { step(ctx, r) })
	}
	wg.Wait()
	return slices.DeleteFunc(slices.Clone(routes), func(r *txRoute) bool {
		return !slices.ContainsFunc(r.verdicts, func(v verdict) bool { return v.cause != nil })
	})
}

func (c *committer) attach(ctx context.Context, r *txRoute) {
	r.failFrom(0, awaitLink(ctx, r.sender))
}

// awaitLink waits for a link of a lane, but not for ever: blocked calls of Send, or consumers that
// started after the claim, may have its session.
func awaitLink(ctx context.Context, s *sender) error {
	ctx, cancel := context.WithTimeoutCause(ctx, answerLimit, errNoSession) // longer than a begin and an attach can take
	defer cancel()
	err := s.await(ctx)
	if err != nil && context.Cause(ctx) == errNoSession {
		return errNoSession
	}
	return err
}

// send transfers the outputs of a route, for as long as they make progress.
func (c *committer) send(ctx context.Context, r *txRoute) {
	patience := blockedAfter
	if c.blocked[r.sender.to] {
		patience = stillBlockedAfter
	}
	largest := slices.MaxFunc(r.outputs, func(a, b output) int { return len(a.encoded) - len(b.encoded) })
	patience += 4*c.conn.roundTrip + time.Duration(len(largest.encoded)>>20)*timePerMiB
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(patience, cancel)
	defer timer.Stop()
	report := func(i int, v verdict) bool {
		err := v.cause
		switch {
		case r.broken: // only the first is to blame for the end of a link
		case err != nil && ctx.Err() != nil:
			r.broken = true
			r.failFrom(i, errBlocked)
		default:
			r.verdicts[i], r.broken = v, endsLink(err)
			timer.Reset(patience)
		}
		return err == nil
	}
	if r.singly {
		for i, o := range r.outputs {
			if !report(i, r.sender.transfer(ctx, o.encoded)) {
				break
			}
		}
	} else {
		r.sender.transferAll(ctx, len(r.outputs), func(i int) ([]byte, error) { return r.outputs[i].encoded, nil }, report)
	}
	if r.broken {
		r.sender.link.Seal()
	}
}

func (r *txRoute) failFrom(first int, err error) {
	for i := first; i < len(r.verdicts); i++ {
		r.verdicts[i] = fateRolledBack.because(err)
	}
}

// blame fails the units whose outputs have failed on a route, but drops replies that nobody waits for.
// A failure after the destination has taken an output of another unit proves nothing, as uncommitted
// messages can fill a queue. From there on the units are crowded out, which keeps their order.
func (c *committer) blame(ctx context.Context, r *txRoute) {
	client, to := c.client, r.sender.to
	var taken *txUnit // the first of which the destination took an output
	crowded := false
	for i, v := range r.verdicts {
		err := v.cause
		if err == nil {
			taken = cmp.Or(taken, r.units[i])
		}
		crowded = crowded || err != nil && taken != nil && taken != r.units[i]
		if err == errBlocked {
			if c.blocked == nil || len(c.blocked) >= maxSenders {
				c.blocked = map[Destination]bool{}
			}
			c.blocked[to] = true
		}
		switch u, reply := r.units[i], r.outputs[i].reply; {
		case u.err != nil:
		case crowded:
			u.err = errCrowdedOut
		case err == nil:
		case reply && v.isGone(to):
			client.logDroppedReply(ctx, client.report(to, v))
			u.outputs = slices.DeleteFunc(u.outputs, func(o output) bool { return o.reply && o.to == to })
			if u.input != nil { // for the next transaction, if it is crowded out of this one
				u.input.outputs = u.outputs
			}
		case c.noteRequester(ctx, r.outputs[i], throttle.NotTaken):
			u.err = v.stuck(to).err(to)
		default:
			u.err = v.err(to)
		}
	}
}

// noteRequester records the result of a reply to a temporary destination, and reports whether that is
// stuck by the rule of [Client.Reply].
func (c *committer) noteRequester(ctx context.Context, o output, result throttle.Result) (stuck bool) {
	return o.reply && o.to.Kind.IsTemporary() && c.conn.requesters.Do(ctx, o.to, throttle.Patience, func(context.Context) throttle.Result { return result })
}

// A lane is the set of links of one transaction: a coordinator, and senders that no other call uses
// meanwhile. They stay in the connection's cache for the next transaction that gets the lane's number.
type lane struct {
	conn        *connection
	number      int
	coordinator *sender
	senders     []*sender
	id          transport.TxnID // from the declare to the discharge
}

// txRoom returns to how many destinations the connection has sessions for one transaction.
func (k *connection) txRoom() int {
	return min(cap(k.sessions)-len(k.receiving), maxSenders) - 1 // for the coordinator
}

// claimLane waits until there are sessions for all links of a transaction. If it took them one by one,
// several transactions could each wait for those of the others.
func (k *connection) claimLane(ctx context.Context, destinations int) (*lane, error) {
	number, err := k.lanes.Claim(ctx, destinations+1, k.txRoom())
	if err != nil {
		return nil, err
	}
	if destinations > k.txRoom() { // which may have changed during the wait
		k.lanes.Free(number)
		why := fmt.Sprintf("the connection has too few sessions for a transaction that needs %d: one for each destination, and one more", destinations+1)
		return nil, ErrUnsupported.mark(errTooWide.because(why))
	}
	return &lane{conn: k, number: number, coordinator: k.holdLiveSender(senderKey{lane: number})}, nil
}

func (l *lane) hold(to Destination) *sender {
	s := l.conn.holdLiveSender(senderKey{to, l.number})
	l.senders = append(l.senders, s)
	return s
}

// holdLiveSender is like holdSender, but replaces a link that has ended in the cache.
func (k *connection) holdLiveSender(key senderKey) *sender {
	s := k.holdSender(key)
	if !isDone(s.ready) || s.err != nil || !s.link.Ended() {
		return s
	}
	k.dropSender(s)
	k.releaseSender(s)
	return k.holdSender(key)
}

// control sends a message to the coordinator. After a failure the next transaction gets a new link, and
// the end of this one rolls back whatever is still open [amqp 4.2].
func (l *lane) control(ctx context.Context, name string, message []byte) verdict {
	defer l.conn.expectAnswer(name)()
	v := l.coordinator.transfer(ctx, message)
	if v.fate != fateSent {
		l.conn.dropSender(l.coordinator)
	}
	return v
}

func (l *lane) declare(ctx context.Context) error {
	if err := awaitLink(ctx, l.coordinator); err != nil {
		return fmt.Errorf("declare: %w", err)
	}
	if err := l.control(ctx, "declare", transport.Declare()).cause; err != nil {
		refused := isCondition(err, amqp.ErrCondNotImplemented, amqp.ErrCondNotAllowed, amqp.ErrCondUnauthorizedAccess)
		if refused && !errors.As(err, new(*amqp.ConnError)) {
			err = ErrUnsupported.mark(err)
		}
		return fmt.Errorf("declare: %w", err)
	}
	if l.id = l.coordinator.link.Declared(); l.id == nil {
		return errors.New("declare: the peer's answer has no transaction id")
	}
	for _, s := range l.senders {
		s.link.Enlist(l.id)
	}
	return nil
}

// awaitCredit waits until a commit can leave at once. If the commit itself waited, the consumer's link
// could be lost after the last look at it.
func (l *lane) awaitCredit(ctx context.Context) error {
	defer l.conn.expectAnswer("flow")()
	return l.coordinator.link.AwaitRoom(ctx)
}

func (l *lane) commit(ctx context.Context) verdict {
	if err := ctx.Err(); err != nil {
		return fateRolledBack.because(err)
	}
	v := l.control(ctx, "commit", transport.Discharge(l.id, false))
	l.id = nil
	switch err := v.cause; {
	case err == nil:
		return v
	case errors.Is(err, errLinkEnded): // not wrapped, since accepted inputs rule out another try
		return fateRolledBack.because(fmt.Errorf("commit: %v", err))
	case v.fate == fateRefused, isCondition(err, "amqp:transaction:rollback", "amqp:transaction:timeout"): // perhaps in a detach [amqp 4.2]
		return fateRolledBack.because(fmt.Errorf("%w: %w", errCommitRefused, err))
	case ctx.Err() == nil && !l.conn.lost() && !errors.As(err, new(*amqp.ConnError)): // in doubt, but a message that comes back was refused
		v.cause = errCommitRefused.mark(err)
	}
	return v.in("commit")
}

// release rolls back a transaction that is still open, and frees the lane without its broken routes.
func (l *lane) release(routes []*txRoute) {
	k := l.conn
	if l.id != nil {
		_ = l.control(k.ctx, "rollback", transport.Discharge(l.id, true)) // a failure rolls back too
	}
	for _, r := range routes {
		if r.broken {
			k.dropSender(r.sender)
		}
	}
	for _, s := range append(l.senders, l.coordinator) {
		k.releaseSender(s)
	}
	k.lanes.Free(l.number)
}

// checkTransactions returns an error unless the peer has a coordinator.
func (k *connection) checkTransactions(ctx context.Context) error {
	if k.peer.lacksTransactions() || k.detected.lacksTransactions() {
		return ErrUnsupported.because("amqpjms: RabbitMQ has no transactions over AMQP 1.0")
	}
	_, err := k.coordinates.get(ctx, k, func() (bool, error) {
		l, err := k.claimLane(k.ctx, 1)
		if err != nil {
			return false, err
		}
		defer l.release(nil)
		err = l.coordinator.await(k.ctx)
		if err != nil && !k.lost() && (failsForGood(err, false) || isCondition(err, amqp.ErrCondNotAllowed, amqp.ErrCondPreconditionFailed)) {
			err = ErrUnsupported.mark(fmt.Errorf("amqpjms: the peer offers no transactions: %w", err))
		}
		return true, err
	})
	return err
}

// attachCoordinator is attachSender for the coordinator of a lane.
func (k *connection) attachCoordinator(ctx context.Context, session *amqp.Session, s *sender) error {
	name, done := k.transport.Coordinate()
	defer done()
	err := k.openSender(ctx, session, s, "", &amqp.SenderOptions{Name: name})
	if err == nil && !s.link.Coordinates() {
		return errors.New("its answer to the attach names no coordinator")
	}
	return err
}
