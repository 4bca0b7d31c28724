package amqpjms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/amqpjms/amqpjms/internal/transport"
)

// These annotations of a rewritten letter keep what RabbitMQ would act on.
const (
	annotationUserID = "x-opt-amqpjms-user-id" // it refuses another user's id
	annotationCC     = "x-opt-amqpjms-cc"      // it would route the copy by these keys too
)

// A quorumKeeper serves a quorum queue, which deletes a message that has returned more often than a limit. A policy can
// set that limit, and a client cannot see it. So the keeper rewrites each letter: it sends a copy to the end of the queue,
// and then accepts the letter. After a whole round, the letters are in their old order.
//
// From RabbitMQ 4.3 on a release does not count, so the keeper holds the letters. A lost link still counts for all of them.
// So from the first letter that has a count, the keeper rewrites them, which resets their counts.
type quorumKeeper struct {
	rabbitKeeper
	id             string
	countsReleases bool
	rewrites       bool
	mayBeOvertaken bool // a letter has had a high priority, so copies and new letters can come before the last old one
}

func (q *quorumKeeper) begin(ctx context.Context, _ *letterWalk) error {
	q.link.ahead = 1 // a lost link costs each letter that has left the queue a delivery
	q.id, q.countsReleases = NewID().String(), quorumCountsReleases(q.conn.amqp.Properties())
	if !q.countsReleases || q.isAtEnd() {
		return nil
	}
	q.rewrites = true
	if err := q.checkRoom(ctx); err != nil {
		return fmt.Errorf("reading a quorum queue means sending its letters to it again: %w", asCause(err))
	}
	return nil
}

// checkRoom returns an error if the queue is known to refuse copies. Finding that out with a letter would cost a delivery.
func (q *quorumKeeper) checkRoom(ctx context.Context) error {
	limit, err := ValueOf("x-max-length", q.declared.arguments["x-max-length"]).Long()
	if err == nil && int64(q.declared.messages) > limit {
		return errors.New("the queue is full: move its letters to a classic queue with a shovel")
	}
	return q.conn.attachOnly(ctx, q.queue)
}

// takeOwn holds a copy that has overtaken the last old letter. That costs the copy its first delivery, which any limit
// above 0 allows.
func (q *quorumKeeper) takeOwn(_ context.Context, d transport.Delivery, v View) (bool, error) {
	q.mayBeOvertaken = q.mayBeOvertaken || v.Priority() > DefaultPriority
	if textOf(v.Annotation(annotationWalk)) != q.id {
		return false, nil
	}
	q.link.hold(d)
	return true, nil
}

// mustGoOn is true, because both a copy and a released letter go behind letters that the walk has yet to see.
func (q *quorumKeeper) mustGoOn() bool { return true }

func (q *quorumKeeper) isAtEnd() bool {
	return q.missing() == nil && (!q.mayBeOvertaken || q.isOutrun())
}

func (q *quorumKeeper) keep(ctx context.Context, d transport.Delivery, v View) error {
	returns := q.returnsOf(v)
	if returns == 0 && !q.rewrites {
		return q.holdingKeeper.keep(ctx, d, v)
	}
	err := checkRewrite(d, v)
	if err == nil {
		err = q.sendCopy(ctx, v)
	}
	q.rewrites = q.countsReleases || err == nil
	if err == nil {
		return q.link.accept(d)
	}

	q.link.hold(d)
	advice := "each try counts toward the queue's delivery limit"
	switch {
	case errors.Is(err, ErrOutcomeUnknown), ctx.Err() != nil:
		return err
	case !q.countsReleases && returns <= q.limit()/2: // only more lost links could delete it
		return nil
	case !q.countsReleases:
		advice = "lost links have brought it near the queue's delivery limit"
	case err == errHiddenHeaders && (returns == 1 || returns == q.limit()):
		// This release can delete the letter. The first case is for a lower limit in a policy.
		err = cmp.Or(q.sendCopy(ctx, v), fmt.Errorf("%w; such a copy was added anyway, in case this try has deleted the letter", err))
	}
	return fmt.Errorf("stopped at letter %d, which cannot be replaced by a copy: %w; %s, "+
		"so do not try again: move the letters to a classic queue with a shovel", q.seen, asCause(err), advice)
}

// limit returns the delivery limit, unless a policy has changed it.
func (q *quorumKeeper) limit() int64 {
	limit, err := ValueOf("x-delivery-limit", q.declared.arguments["x-delivery-limit"]).Long()
	switch {
	case err != nil:
		return defaultDeliveryLimit
	case limit < 0:
		return math.MaxInt64
	}
	return limit
}

// returnsOf returns the number that the queue compares with its limit. A letter that arrives for the first time can still
// have the annotation of its source.
func (q *quorumKeeper) returnsOf(v View) int64 {
	if !q.countsReleases {
		return int64(v.raw.Header.DeliveryCount.v)
	}
	if v.raw.Header.FirstAcquirer.v {
		return 0
	}
	returns, _ := v.Annotation("x-delivery-count").Long()
	return returns
}

const errHiddenHeaders = reason("it may have nested AMQP 0-9-1 headers, which a copy would lose")

// checkRewrite returns an error if a letter's copy could lack a part of it.
func checkRewrite(d transport.Delivery, v View) error {
	switch {
	case d.Extent == transport.TooLarge:
		return errors.New("it is larger than ClientOptions.MaxMessageSize")
	case len(v.raw.Rest) == 0: // as after an error of Parse
		return errors.New("it is malformed")
	case v.raw.mayHideHeaders() && !v.Annotation(annotationWalk).Exists():
		return errHiddenHeaders
	}
	return nil
}

// sendCopy outlasts ctx for a moment, so that a canceled walk leaves neither a duplicate nor a returned letter.
func (q *quorumKeeper) sendCopy(ctx context.Context, v View) error {
	rewritten, err := v.raw.rewritten(q.id)
	if err != nil {
		return err
	}
	ctx, cancel := outlast(q.conn.ctx, ctx, leaveLimit)
	defer cancel()
	return q.client.record(q.queue, q.conn.transfer(ctx, q.queue, rewritten))
}

// mayHideHeaders reports whether a message has the shape that RabbitMQ gives one from AMQP 0-9-1. That conversion omits
// the headers that hold a table or an array, and nothing shows whether there were any (convert_to in mc_amqpl.erl).
func (m *RawMessage) mayHideHeaders() bool {
	for _, f := range []PropertiesField{FieldTo, FieldSubject, FieldAbsoluteExpiryTime, FieldGroupSequence, FieldReplyToGroupID} {
		if value, _ := m.Property(f); value != nil {
			return false
		}
	}
	form, _, rest := m.firstSection()
	return form == formData && len(rest) == 0
}

// rewritten returns a letter's copy for its own queue. It is not made from a draft, whose rules would change or refuse a
// letter's delay, properties and body. This peer has already stored those.
func (m *RawMessage) rewritten(walk string) ([]byte, error) {
	header := m.Header
	header.FirstAcquirer, header.DeliveryCount = Opt[bool]{}, Opt[uint32]{}
	c := Change{Header: Some(header), Annotations: []Entry{{annotationWalk, walk}, {Name: "x-delivery-count"}, {Name: "x-acquired-count"}}}
	if user, _ := m.Property(FieldUserID); user != nil {
		c.Fields = map[PropertiesField]any{FieldUserID: nil}
		c.Annotations = append(c.Annotations, Entry{annotationUserID, user})
	}
	if cc := (View{raw: m}).Annotation("x-cc"); cc.Exists() {
		c.Annotations = append(c.Annotations, Entry{Name: "x-cc"}, Entry{annotationCC, cc})
	}
	return c.AppendTo(nil, m)
}
