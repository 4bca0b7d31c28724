package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
)

// Replay sends dead letters to a queue again, and removes them from their dead-letter queue. It first lists that queue as
// [Client.DeadLetters] does, and calls choose once for each letter. It then moves each letter to the queue that choose
// has returned, and leaves those for which that is zero. Letters that arrive after the listing stay, so Replay ends even
// if the service refuses them again. It returns how many letters it has moved, even with an error.
//
// If choose is nil, each letter with an Origin returns there. The exception is a safety copy from a quorum queue's last
// delivery, whose Reason ends in "which may have succeeded". It stays, because a replay could repeat finished work.
//
// Replay moves nothing if choose returns a topic, an exchange, a wildcard, a list, the dead-letter queue itself, or a queue
// that is named like the topic of a subscriber's letter. The same holds for the bare name of an Artemis queue that may
// belong to another address; write ADDRESS::QUEUE. If a queue refuses a letter, that letter stays, the others move, and
// the error says so.
//
// Artemis drops a letter that is replayed to a subscription (a multicast queue), and after a divert, its own letter can
// have one as its Origin. Replay asks the broker, and then moves nothing, but only if the user may manage the broker.
//
// A letter moves as by [Client.Resend], so it keeps its id, and loses its user-id on RabbitMQ and Broker-J, and any nested
// AMQP 0-9-1 headers. It also loses its expiration, its DeadLetter properties, and the property "retries", in which the
// manual's recipes count attempts. A letter is removed only after its new queue has accepted it. So a crash or a lost
// connection loses none, but can leave moved letters in both queues. Replay sends up to 16 letters before it waits for the
// broker, so a lost connection can duplicate that many. It sends one at a time on ActiveMQ Classic, which could reorder
// them, and from a quorum queue, where a lost connection would count toward the delivery limit of each.
//
// Replay holds the letters that stay until it has passed the last chosen one. On Artemis, a lost connection counts toward
// their delivery limit, so Replay returns an error instead of holding a letter for which that has happened 8 times.
//
// To enforce a deadline on replayed messages, have the sender put it in a property, and check that in choose. A broker's own
// replay operation, retryMessages, skips the copies that a Client has sent to DeadLetter.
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
