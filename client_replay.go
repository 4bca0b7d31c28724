package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms/internal/client/throttle"
	"github.com/amqpjms/amqpjms/internal/client/transport"
)

// This file lists and replays dead letters. client_replay_brokers.go has what each broker needs for that.

// DeadLetters calls visit for each letter in a dead-letter queue, in the queue's order, and leaves it there. The queue can be
// a [ConsumeOptions.DeadLetter], a safety queue, or the broker's own. visit runs on the caller's goroutine, and may keep
// the Letter. An error from visit ends the listing, and is returned.
//
// DeadLetters returns nil only if visit has seen every letter that no other consumer holds. It fails if the connection
// is lost, because a new one would start over. On RabbitMQ 3 and Azure Service Bus, the error matches [ErrUnsupported],
// so use the broker's own tools there, or a Consume whose handler calls Resend.
//
// Artemis and Broker-J are listed with a browser. The other brokers need more:
//
//   - ActiveMQ Classic needs permission to send to the queue, because only a marker shows where the queue ends. A call that
//     fails can leave its markers to the next one. The listing fails if the letters exceed the broker's memory.
//   - On RabbitMQ the call opens a second connection to look up the queue, and fails if the queue has another consumer.
//   - A quorum queue deletes a message that returns too often. So the call replaces each letter with a copy, which needs
//     permission to send to the queue. The copy has its user-id in the annotation x-opt-amqpjms-user-id. An interrupted call
//     can duplicate one letter, and leaves those that it has seen at the end of the queue. From RabbitMQ 4.3 on, letters
//     are replaced only after an interrupted call.
//   - A copy would lose nested AMQP 0-9-1 headers. Before RabbitMQ 4.3, the listing of a quorum queue therefore stops with
//     an error at a letter that may have them, or is too large or malformed. Each try counts toward that letter's delivery
//     limit, so more tries can duplicate or delete it. Keep such letters in a classic queue.
func (c *Client) DeadLetters(ctx context.Context, queue Destination, visit func(Letter) error) error {
	if visit == nil {
		return errNilHandler()
	}
	w := letterWalk{client: c, queue: queue, visit: visit}
	return w.run(ctx)
}

// A letterWalk passes once over a dead-letter queue. It either visits the letters, or moves some of them.
//
// It reads its link itself, because a run (workers_run.go) retries, prefetches and reattaches, and each of those can cost a
// letter a delivery. Its keeper has what differs between brokers.
type letterWalk struct {
	client *Client
	queue  Destination
	visit  func(Letter) error // or nil
	replay *replay            // or nil

	conn   *connection
	link   *letterLink
	keeper letterKeeper
	began  time.Time
	seen   int     // letters, apart from the walk's own messages
	batch  []*move // chosen letters that have yet to be sent

	visitErr error // it is returned as it is, unless the walk has failed too
	failure  error // the first one that has let the walk go on
}

// A letterKeeper keeps letters in their queue during a walk, and knows where the queue ends.
type letterKeeper interface {
	// begin is called when the link is attached, before any letter is requested.
	begin(context.Context, *letterWalk) error

	// takeOwn settles or holds a message, and reports true, if it is no letter but something that a walk has sent.
	takeOwn(context.Context, transport.Delivery, View) (bool, error)

	// keep leaves a letter in the queue. After an error the walk ends at once.
	keep(context.Context, transport.Delivery, View) error

	// mustGoOn reports whether the letters would be out of order if the walk ended here.
	mustGoOn() bool

	// isAtEnd reports whether the walk has seen every letter, and must take no more.
	isAtEnd() bool

	// missing returns an error if the queue is known to have letters that the walk has not seen.
	missing() error
}

// A holdingKeeper leaves letters unsettled until the walk ends. The other keepers embed it.
type holdingKeeper struct{ *letterWalk }

func (h *holdingKeeper) begin(_ context.Context, w *letterWalk) error {
	h.letterWalk = w
	return nil
}

func (h *holdingKeeper) keep(_ context.Context, d transport.Delivery, _ View) error {
	h.link.hold(d)
	return nil
}

func (*holdingKeeper) takeOwn(context.Context, transport.Delivery, View) (bool, error) {
	return false, nil
}
func (*holdingKeeper) mustGoOn() bool { return false }
func (*holdingKeeper) isAtEnd() bool  { return false }
func (*holdingKeeper) missing() error { return nil }

// chooseKeeper sets the keeper for the broker, and returns the consumer to attach.
func (w *letterWalk) chooseKeeper() (Consumer, error) {
	broker, from := &w.conn.peer, Consumer{Destination: w.queue}
	switch name := w.conn.peer.plainName(w.queue); {
	case w.queue.Kind != Queue || name == "" || !broker.namesOneQueue(name):
		return from, invalid("dead-letter destination", w.queue.brief(), "want the name of one queue")
	case broker.runsDrySilently():
		w.keeper, from.Destination = &classicKeeper{}, exclusiveOnClassic(name)
	case broker.describesQueues():
		w.keeper = &rabbitKeeper{}
	case broker.limitsDeliveries() && w.replay != nil:
		w.keeper = &artemisKeeper{}
	case broker.Browses:
		w.keeper, from.Browse = &holdingKeeper{}, w.replay == nil
	default:
		return from, ErrUnsupported.because("the broker has no browser, and may delete a letter that is read and returned: " +
			"use the broker's own tools, or Consume with a handler that calls Resend; RabbitMQ works from version 4 on")
	}
	return from, nil
}

func (w *letterWalk) run(ctx context.Context) error {
	err := w.attach(ctx)
	if err = cmp.Or(err, w.failure); err != nil {
		err = fmt.Errorf("amqpjms: dead letters in %s: %w", quoteDestination(w.queue), asCause(err))
	}
	if w.visitErr != nil && err != nil && ctx.Err() == nil { // err may warn of harm to a letter
		return fmt.Errorf("%w; also: %v", w.visitErr, asCause(err))
	}
	return cmp.Or(w.visitErr, err)
}

// attach calls pass with a link. It stops when ctx ends, the Client is closed, or the connection is lost.
func (w *letterWalk) attach(ctx context.Context) (err error) {
	c := w.client
	if err := c.addWalk(); err != nil {
		return err
	}
	defer c.consumers.Done()
	running, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(c.consuming, stop)()
	defer func() {
		if err != nil && ctx.Err() == nil {
			err = w.explain(err)
		}
	}()

	if w.conn, err = c.connection(running); err != nil {
		return err
	}
	defer context.AfterFunc(w.conn.ctx, stop)()
	from, err := w.chooseKeeper()
	if err != nil {
		return err
	}
	use := func(ctx context.Context, k *connection, from Consumer, r *clientReceiver) (done bool, _ error) {
		if k != w.conn {
			return true, errWalkLost
		}
		w.link = newLetterLink(k, from, r.transport)
		defer w.link.releaseAll()
		err := w.pass(ctx)
		return true, cmp.Or(err, w.moveBatch(ctx))
	}
	return c.attachUntilDone(running, c.life, throttle.Consumer, from, &ConsumeOptions{}, func(error) {}, use)
}

const errWalkLost = reason("the connection was lost, and a new one would start over")

// explain replaces an error that is only a symptom of a closed Client or a lost connection.
func (w *letterWalk) explain(err error) error {
	switch {
	case w.client.consuming.Err() != nil:
		return cmp.Or(context.Cause(w.client.life), errClientClosed)
	case w.conn != nil && w.conn.lost() && !errors.Is(err, ErrOutcomeUnknown):
		return fmt.Errorf("%w: %v", errWalkLost, asCause(w.conn.lossError()))
	}
	return err
}

// addWalk makes Close wait until a walk has returned its letters.
func (c *Client) addWalk() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.consuming.Err() != nil {
		return cmp.Or(context.Cause(c.life), errClientClosed)
	}
	c.consumers.Add(1)
	return nil
}

// pass takes the queue's messages until the walk needs no more. It can leave a last batch.
func (w *letterWalk) pass(ctx context.Context) error {
	w.began = time.Now()
	if err := w.keeper.begin(ctx, w); err != nil {
		return err
	}
	for !w.keeper.isAtEnd() && (w.wantsMore() || w.keeper.mustGoOn()) {
		expectsMore := w.keeper.missing() != nil || w.replay.hasMore()
		d, err := w.link.next(ctx, expectsMore)
		if err == errRanDry {
			return w.keeper.missing()
		}
		if err != nil {
			return err
		}
		l, err := w.take(ctx, d)
		if err == nil && w.isBatchDue() {
			err = w.moveBatch(ctx)
		}
		if err != nil || w.hasCaughtUp(l) {
			return err
		}
	}
	return nil
}

func (w *letterWalk) wantsMore() bool {
	return w.visitErr == nil && (w.replay == nil || w.replay.hasMore())
}

// hasCaughtUp reports whether only new letters are arriving. Without this, a walk would not end while they keep coming.
func (w *letterWalk) hasCaughtUp(l Letter) bool {
	sent, _ := l.Timestamp()
	isNew := l.Time.After(w.began) || sent > w.began.UnixMilli()
	return isNew && w.link.followsEmpty && w.keeper.missing() == nil || w.replay.hasLookedEnough(w.seen)
}

// hasSeenTwice reports whether a walk has taken more new letters than the queue's old ones, which numbered n.
func (w *letterWalk) hasSeenTwice(n int) bool { return w.seen > 2*n+lettersAhead }

// take keeps one message, or adds it to the batch. It returns the zero Letter if the message is not a letter.
func (w *letterWalk) take(ctx context.Context, d transport.Delivery) (Letter, error) {
	v, err := w.conn.view(w.link.from, d) // a malformed letter is visited too, and has its bytes
	if err == errAborted {
		return Letter{}, nil
	}
	if isOwn, err := w.keeper.takeOwn(ctx, d, v); isOwn {
		return Letter{}, err
	}
	w.seen++
	l := w.conn.peer.letterOf(v, w.queue)
	if d.Extent == transport.TooLarge {
		w.failure = cmp.Or(w.failure, errUnlisted.mark(err))
		return l, w.keeper.keep(ctx, d, v)
	}
	if to := w.replay.targetOf(l); !to.IsZero() {
		w.batch = append(w.batch, &move{delivery: d, view: v, to: to})
		return l, nil
	}
	if err := w.keeper.keep(ctx, d, v); err != nil { // first, so that a crash in visit costs no delivery
		return l, err
	}
	if w.visit != nil && w.visitErr == nil {
		w.visitErr = w.visit(l)
	}
	return l, nil
}

// errUnlisted marks the error of a listing that has shown what it can, so that a replay may move those letters.
const errUnlisted = reason("some letters are out of reach")

// Replay sends dead letters to a queue again, and removes them from their dead-letter queue. It first lists that queue as
// [Client.DeadLetters] does, and calls choose once for each letter. It then moves each letter to the queue that choose
// has returned, and leaves those for which that is zero. Letters that arrive after the listing stay, so Replay ends even
// if the service refuses them again. It returns how many letters it has moved, even with an error.
//
// If choose is nil, each letter with an Origin returns there. The exception is a safety copy from a quorum queue's last
// delivery, whose Reason ends in "which may have succeeded". It stays, because a replay could repeat finished work.
// To enforce a deadline on replayed messages, have the sender put it in a property, and check that in choose.
//
// Replay moves nothing if choose returns a topic, an exchange, a wildcard, a list, the dead-letter queue itself, or a queue
// that is named like the topic of a subscriber's letter. The same holds for the bare name of an Artemis queue that may
// belong to another address; write ADDRESS::QUEUE. If a queue refuses a letter, that letter stays, the others move, and
// the error says so.
//
// Artemis drops a letter that is replayed to a subscription (a multicast queue), and after a divert, its own letter can
// have one as its Origin. It also drops a letter for ADDRESS::QUEUE if the address is wrong. Replay asks the broker, and
// then moves nothing, but only if the user may manage the broker.
//
// A letter moves as by [Client.Resend], so it keeps its id, and loses its user-id on RabbitMQ and Broker-J, and any nested
// AMQP 0-9-1 headers. It also loses its expiration, its DeadLetter properties, and the property "retries", in which the
// manual's recipes count attempts. A letter is removed only after its new queue has accepted it. So a crash or a lost
// connection loses none, but can leave moved letters in both queues. Replay sends up to 16 letters before it waits for the
// broker, so a lost connection can duplicate that many. It sends one at a time on ActiveMQ Classic, which could reorder
// them, and from a quorum queue, where a lost connection would count toward the delivery limit of each. If ctx ends,
// Replay waits up to 5 s more for the letters in flight, so that they are not duplicated.
//
// Replay holds the letters that stay until it has passed the last chosen one. On Artemis, a lost connection counts toward
// their delivery limit, so Replay returns an error instead of holding a letter for which that has happened 8 times.
//
// A broker's own replay operation, retryMessages, skips the copies that a Client has sent to DeadLetter.
func (c *Client) Replay(ctx context.Context, queue Destination, choose func(Letter) Destination) (replayed int, err error) {
	if choose == nil {
		choose = originUnlessDone
	}
	r := replay{client: c, seed: maphash.MakeSeed(), plan: map[uint64][]Destination{}, targets: map[Destination]bool{}}
	listErr := c.DeadLetters(ctx, queue, func(l Letter) error { return r.add(l, choose(l), queue) })
	if r.chosen == 0 || listErr != nil && !errors.Is(listErr, errUnlisted) {
		return 0, listErr
	}
	if err := r.checkAddresses(ctx); err != nil {
		return 0, err
	}
	w := letterWalk{client: c, queue: queue, replay: &r}
	walkErr := w.run(ctx)
	if r.moved == r.chosen && errors.Is(walkErr, errUnlisted) { // it has found all that it looked for
		walkErr = nil
	}
	if errors.Is(r.failure, ErrNotSent) && ctx.Err() == nil { // the walk has canceled the send
		r.failure = w.explain(r.failure)
	}
	err = cmp.Or(walkErr, r.failure, r.refusal)
	if errors.Is(r.failure, ErrOutcomeUnknown) { // it says that a letter may be in both queues
		err = r.failure
	}
	switch {
	case r.moved == r.chosen:
		return r.moved, cmp.Or(err, listErr)
	case err == nil:
		err = errors.New("the others are gone or out of reach: another consumer may have them, " +
			"or the broker cannot pass over so many letters, so that earlier ones must be moved first")
	}
	return r.moved, fmt.Errorf("amqpjms: replayed %d of the %d chosen letters: %w", r.moved, r.chosen, asCause(err))
}

func originUnlessDone(l Letter) Destination {
	if l.Reason == lastDeliveryReason {
		return Destination{}
	}
	return l.Origin
}

// A replay holds the plan that a listing has made, and carries it out in a second walk. The plan has only a hash of each
// letter, so it is small. A letter that fails again is not in the plan.
type replay struct {
	client  *Client
	seed    maphash.Seed
	plan    map[uint64][]Destination // one for each of the letters with that hash, in order
	targets map[Destination]bool

	listed, chosen, tried, moved int

	refusal error // the first one, after which the other letters may fare better
	failure error // it ends the replay
}

// add plans to move a letter, or to leave it if to is zero. Otherwise it could take the place of a chosen one with its hash.
func (r *replay) add(l Letter, to, dead Destination) error {
	r.listed++
	key := l.hash(r.seed)
	r.plan[key] = append(r.plan[key], to)
	if to.IsZero() {
		return nil
	}
	r.chosen++
	r.targets[to] = true
	return l.checkTarget(to, dead)
}

// checkTarget returns an error if a replay to a destination would loop, or could miss the letter's consumer.
func (l Letter) checkTarget(to, dead Destination) error {
	peer := &l.from().peer
	name := peer.plainName(to)
	address, _, _ := strings.Cut(name, "::")
	switch {
	case to.Kind != Queue || name == "" || peer.kindOfPrefix(to.written()).IsTopic():
		return invalid("replay to", to.brief(), "want a named queue, as a topic would deliver the letter to every subscriber")
	case !peer.namesOneQueue(name):
		return invalid("replay to", to.brief(), "want the name of one queue")
	case peer.withoutAddress(name) == peer.withoutAddress(peer.plainName(dead)):
		return invalid("replay to", to.brief(), "the dead-letter queue itself")
	case address == l.topic:
		return invalid("replay to", to.brief(), "the letter is a subscriber's, and that is its topic's name")
	case peer.routesByAddress() && !strings.Contains(to.written(), "::") &&
		name == peer.plainName(Queue.Named(l.Source)) && l.ApplicationProperty(propertyDeadLetterSentTo).Exists():
		return invalid("replay to", to.brief(), "the letter was sent to another address, so Artemis may drop it: use the name ADDRESS::QUEUE")
	}
	return nil
}

// checkAddresses returns an error if Artemis says that it would accept the letters for some queue, and drop them.
func (r *replay) checkAddresses(ctx context.Context) error {
	k, err := r.client.connection(ctx)
	if err != nil || !k.peer.routesByAddress() || !k.isIdentified() {
		return err
	}
	for to := range r.targets {
		if err := k.checkArtemisQueue(to); err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		if k.management.isSilent() { // only the next replay asks again
			break
		}
	}
	return nil
}

// hash identifies a letter across deliveries and rewrites. It omits what those can change.
func (l Letter) hash(seed maphash.Seed) uint64 {
	if len(l.raw.Rest) == 0 { // it is malformed
		return hashBytes(seed, l.Encoded())
	}
	facts := fmt.Appendf(nil, "%q %q %d", l.Source, l.Reason, l.Time.UnixMilli())
	for f := range PropertiesField(propertiesFields) {
		if value, _ := l.raw.Property(f); f != FieldUserID {
			facts = append(append(facts, byte(f)), value...)
		}
	}
	return hashBytes(seed, facts, l.raw.ApplicationProperties, l.raw.Body)
}

func (r *replay) hasMore() bool { return r != nil && r.tried < r.chosen && r.failure == nil }

// hasLookedEnough ends a walk that looks for letters that are gone, while new ones keep arriving. It allows for as many new
// letters as old ones, because those with a higher priority come first.
func (r *replay) hasLookedEnough(seen int) bool { return r != nil && seen > 2*r.listed }

// targetOf takes a letter out of the plan, and returns its new queue, or zero if it stays.
func (r *replay) targetOf(l Letter) Destination {
	if !r.hasMore() {
		return Destination{}
	}
	key := l.hash(r.seed)
	targets := r.plan[key]
	if len(targets) == 0 {
		return Destination{}
	}
	r.plan[key] = targets[1:]
	if !targets[0].IsZero() {
		r.tried++
	}
	return targets[0]
}

// A move is a chosen letter on its way. A broker writes to its disk before it accepts a message, so a replay sends a batch
// of letters before it waits. A batch has only letters that the link has requested together. That bounds its memory and its
// duplicates, and a lost link costs no more letters a delivery than it would without batches.
type move struct {
	delivery transport.Delivery
	view     View
	to       Destination
	arrived  bool // the new queue has accepted the copy
}

// isBatchDue reports whether the batch must move before the walk takes another letter.
func (w *letterWalk) isBatchDue() bool { return !w.link.hasCredit() || w.conn.peer.reordersWhenFull() }

// moveBatch sends the batch's copies. It then removes the letters whose copies have arrived, and keeps the others.
func (w *letterWalk) moveBatch(ctx context.Context) (err error) {
	batch := w.batch
	w.batch = nil
	byTarget := map[Destination][]*move{} // two spellings of one queue count as two queues
	for _, m := range batch {
		byTarget[m.to] = append(byTarget[m.to], m)
	}
	for _, m := range batch {
		w.replay.sendAll(ctx, m.to, byTarget[m.to])
		delete(byTarget, m.to)
	}
	for _, m := range batch {
		if m.arrived {
			err = cmp.Or(err, w.link.accept(m.delivery))
		} else {
			err = cmp.Or(err, w.keeper.keep(ctx, m.delivery, m.view))
		}
	}
	return err
}

// sendAll sends the copies for one queue in order. Unlike [Client.SendAll], it goes on after a refusal.
func (r *replay) sendAll(ctx context.Context, to Destination, moves []*move) {
	for len(moves) > 0 && r.failure == nil {
		v := r.client.onConnection(ctx, to, func(k *connection) (v verdict) {
			moves, v = r.transfer(ctx, k, to, moves)
			return v
		})
		if v.fate == fateUnsent {
			r.conclude(ctx, moves[0], v)
			moves = moves[1:]
		}
	}
}

// transfer sends copies on one link, and returns the moves that it has not concluded. If the first of those could not start,
// the verdict says why, so that onConnection can try another link. Otherwise the verdict is fateSent.
func (r *replay) transfer(ctx context.Context, k *connection, to Destination, moves []*move) (rest []*move, stop verdict) {
	s := k.holdSender(senderKey{to: to})
	defer k.releaseSender(s)
	if err := s.await(ctx); err != nil {
		return moves, fateUnsent.because(err)
	}
	var buffer []byte
	encode := func(i int) (_ []byte, err error) {
		buffer, err = moves[i].appendCopy(ctx, k, buffer[:0])
		return buffer, err
	}
	rest, stop = moves, verdict{fate: fateSent}
	linger, cancel := outlast(k.ctx, ctx, leaveLimit) // so that a canceled replay leaves no letter in both queues
	defer cancel()
	s.transferAll(ctx, len(moves), encode, func(i int, v verdict) bool {
		if v.late != nil {
			if final := v.late.await(linger); final.late == nil {
				v = final
			}
		}
		if v.fate == fateUnsent && r.failure == nil { // no later copy has started either
			stop = v
			return false
		}
		r.conclude(ctx, moves[i], v)
		rest = moves[i+1:]
		return r.failure == nil
	})
	return rest, stop
}

// appendCopy appends the letter's copy to dst, and checks it as [Client.Resend] does.
func (m *move) appendCopy(ctx context.Context, k *connection, dst []byte) ([]byte, error) {
	r, err := newResend(m.to, m.view, &ResendOptions{NoExpiration: true, Properties: []Entry{
		{Name: propertyDeadLetterReason}, {Name: propertyDeadLetterSource}, {Name: propertyDeadLetterKind}, {Name: propertyDeadLetterTime},
		{Name: propertyDeadLetterSentTo}, {Name: propertyClassicCause}, {Name: "retries"},
	}}, time.Now())
	if err != nil {
		return dst, err
	}
	o, err := k.composeResend(ctx, dst, &r)
	if err != nil {
		return dst, err
	}
	return o.encoded, k.check(ctx, o.encoded[len(dst):], o.sending)
}

// conclude counts a copy's verdict.
func (r *replay) conclude(ctx context.Context, m *move, v verdict) {
	switch err := r.client.record(m.to, v); {
	case err == nil:
		m.arrived = true
		r.moved++
	case errors.Is(err, ErrNotSent) && ctx.Err() == nil:
		r.refusal = cmp.Or(r.refusal, err)
	case !errors.Is(r.failure, ErrOutcomeUnknown): // which must be reported, as a letter may be in both queues
		r.failure = err
	}
}

const (
	// A walk requests at most this many letters at a time, and fewer if they would exceed lettersAheadSize. The comment of
	// Client.Replay gives the number.
	lettersAhead     = 16
	lettersAheadSize = 2 << 20

	// pauseForMissing replaces pauseBetweenDrains if the queue should have more letters, as the broker may be reading its store.
	pauseForMissing = 2 * time.Second

	errRanDry = reason("the broker has no more messages for the link")
)

// A letterLink receives the messages of a letterWalk. Only the walk's goroutine uses it.
type letterLink struct {
	conn      *connection
	from      Consumer
	transport *transport.Link

	ahead        int // the most letters to request at a time
	largest      int // the size of the largest letter so far
	taken        int64
	draining     bool // no credit may be issued until the drain has ended
	followsEmpty bool // the broker had no message just before the last one

	held []*transport.Delivery // unsettled, and without their bytes
}

func newLetterLink(k *connection, from Consumer, link *transport.Link) *letterLink {
	return &letterLink{conn: k, from: from, transport: link, ahead: lettersAhead}
}

// next returns the next message. It returns errRanDry after two empty answers to a drain, as an emptyWatch does. It
// requests messages only when it has none, so with l.ahead of 1, no letter leaves the queue before the walk asks for it.
func (l *letterLink) next(ctx context.Context, expectsMore bool) (transport.Delivery, error) {
	watch := dryWatch{pause: pauseBetweenDrains, lastSign: time.Now()}
	if expectsMore {
		watch.pause = pauseForMissing
	}
	for ctx.Err() == nil {
		l.request()
		waiting, cancel := context.WithTimeout(ctx, idleBeforeDrain)
		d, err := l.transport.Receive(waiting)
		cancel()
		if err == nil {
			l.taken++
			l.largest, l.followsEmpty = max(l.largest, len(d.Encoded)), !watch.firstEmpty.IsZero()
			return d, nil
		}
		if err == context.DeadlineExceeded {
			err = l.drain(&watch)
		}
		if err != nil {
			return d, err
		}
	}
	return transport.Delivery{}, ctx.Err()
}

// A dryWatch is the state of one wait for a message.
type dryWatch struct {
	pause      time.Duration // between the two drains
	lastSign   time.Time     // when a drain was sent, or a message was arriving
	firstEmpty time.Time     // of the first empty answer, or zero
	isFinal    bool          // the second drain is under way; it leaves the link without credit
}

// drain sends a drain if one is due, or reads its answer.
func (l *letterLink) drain(w *dryWatch) error {
	answered, empty := l.transport.Drained()
	switch arriving, _ := l.transport.Arriving(l.taken); {
	case arriving:
		w.lastSign = time.Now()
	case !l.draining && time.Since(w.firstEmpty) >= w.pause:
		w.isFinal, w.lastSign = !w.firstEmpty.IsZero(), time.Now()
		l.draining = l.transport.Drain(l.taken, w.isFinal)
	case !l.draining:
	case !answered && time.Since(w.lastSign) >= drainAnswerTimeout:
		return fmt.Errorf("the broker did not say within %v whether it has more letters", drainAnswerTimeout)
	case empty && w.isFinal:
		return errRanDry
	case empty:
		l.draining, w.firstEmpty = false, time.Now()
	case answered:
		l.draining = false
	}
	return nil
}

// hasCredit reports whether the link has requested messages that the walk has yet to take.
func (l *letterLink) hasCredit() bool { return l.transport.Granted() > l.taken }

// request issues credit once the last is used up. Topping it up earlier would make Classic miscount it.
func (l *letterLink) request() {
	if l.hasCredit() {
		return
	}
	if _, empty := l.transport.Drained(); l.draining && empty { // the final drain has taken the credit
		return
	}
	l.draining = false // a drain gets no answer if messages use up its credit
	n := 1
	if l.largest > 0 {
		n = max(min(l.ahead, lettersAheadSize/l.largest), 1)
	}
	l.transport.IssueCredit(uint32(n))
}

// accept removes a message from the queue.
func (l *letterLink) accept(d transport.Delivery) error {
	return l.transport.Settle(l.conn.ctx, Accepted.state(), &d)
}

// hold leaves a message unsettled, so that the broker neither removes it nor delivers it again.
func (l *letterLink) hold(d transport.Delivery) {
	if !l.from.Browse {
		d.Encoded = nil
		l.held = append(l.held, &d)
	}
}

// releaseAll returns the held and the unread messages to the queue. If that fails, the end of the link returns them, but
// brokers count that as a failed delivery. Classic does not count a detach, so there the letters are left to it.
func (l *letterLink) releaseAll() {
	if l.from.Browse || l.conn.peer.stallsOnManyReleases() && l.conn.isIdentified() {
		return
	}
	if l.hasCredit() { // or the released messages would come back
		drainWithin(l.conn.ctx, drainLimit, l.transport.WithdrawCredit)
	}
	for d, ok := l.transport.Poll(); ok; d, ok = l.transport.Poll() {
		l.hold(d)
	}
	l.transport.ReleaseAll(l.held)
	settling, stop := context.WithTimeout(l.conn.ctx, leaveLimit)
	defer stop()
	_ = l.transport.Settle(settling, Released.state(), l.held...) // it waits for an oversized letter that is still arriving
}
