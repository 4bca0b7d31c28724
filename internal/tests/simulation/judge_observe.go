package simulation

import (
	"context"
	"errors"
	"slices"

	"github.com/amqpjms/amqpjms"
)

// An operation is a call of a Client's hook, and what has followed it.
type operation struct {
	name     string
	received []amqpjms.View
	about    *message // its first message
	mishap   mishap

	calls    int   // of a handler
	returned bool  // that handler has
	result   error // of that handler
	ends     int
}

// judgeOperationStart checks that an operation has either received or outgoing messages, as its name says.
func (c *client) judgeOperationStart(op *operation, outgoing []*message) {
	isProcess := op.name == "process"
	if isProcess != (len(op.received) > 0) || isProcess == (len(outgoing) > 0) || slices.Contains(outgoing, nil) {
		c.fail(hooksAreRight, nil, "a %q of %s has %d received and %d outgoing messages, or one without a label", op.name, c.name, len(op.received), len(outgoing))
		return
	}
	c.operations = append(c.operations, op)
	if isProcess {
		op.about, _ = c.recognize(op.received[0]) // the handler reports a damaged message
		c.processing[deliveryKey(op.received[0])] = op
	} else {
		op.about = outgoing[0]
	}
	for _, m := range outgoing {
		m.mayLackTrace = m.mayLackTrace || !op.mishap.returns()
	}
	if op.mishap != noMishap && op.about != nil {
		c.event(op.about.label, "the hook of %s %s, for the %q of %s", c.name, op.mishap, op.name, op.about.label)
	}
}

// judgeProcess checks that a handler is called in an operation of its own, and returns that operation. Without a
// hook, or if the operation is missing, it returns one that is not in the books.
func (c *client) judgeProcess(ctx context.Context, first *message, views []amqpjms.View) *operation {
	op := c.processing[deliveryKey(views[0])]
	if op == nil {
		if c.hook != nil {
			c.fail(hooksAreRight, first, "%s is handled without an operation", first.label)
		}
		return &operation{}
	}
	op.calls++
	isSame := func(a, b amqpjms.View) bool { return deliveryKey(a) == deliveryKey(b) && a.Attempt() == b.Attempt() }
	switch cause := context.Cause(ctx); {
	case op.calls > 1 || op.ends > 0:
		c.fail(hooksAreRight, first, "%s is handled in the operation of an earlier call", first.label)
	case !slices.EqualFunc(op.received, views, isSame):
		c.fail(hooksAreRight, first, "the hook is given other messages or attempts than the handler of %s", first.label)
	case op.mishap.returns() && op.mishap != nilContext && ctx.Value(operationKey{}) != op:
		c.fail(hooksAreRight, first, "the handler of %s lacks the values of the hook's context", first.label)
	case cause != nil && cause.Error() == hookFailure:
		c.fail(hooksAreRight, first, "the hook has canceled the handler of %s", first.label)
	}
	return op
}

// judgeOperationEnd checks that a "process" ends after its handler, and with that handler's result.
func (c *client) judgeOperationEnd(op *operation, err error) {
	op.ends++
	if op.name == "process" && (!op.returned || !errors.Is(err, op.result)) {
		c.fail(hooksAreRight, op.about, "a %q ends with %v, but its handler's result is %v (it has returned: %t)", op.name, err, op.result, op.returned)
	}
}

// judgeOperations checks at the end that each operation has ended once, if the hook has returned a function for that.
func (c *client) judgeOperations() {
	for _, op := range c.operations {
		switch {
		case op.ends != 1 && op.mishap.returns() && op.mishap != nilEnd:
			c.fail(hooksAreRight, op.about, "a %q of %s has ended %d times", op.name, c.name, op.ends)
		case op.name == "process" && op.calls == 0:
			c.fail(hooksAreRight, op.about, "a %q of %s has called no handler", op.name, c.name)
		}
	}
}

// judgeTrace checks that a message from a Client with a hook has its own trace key, and that no other message has one.
func (w *world) judgeTrace(e *entry) {
	var want string
	if e.arrival != nil && e.arrival.conn.socket.client.hook != nil {
		want = e.label
	}
	got, _ := amqpjms.Consumer{}.ViewRaw(&e.raw, w.began).ApplicationProperty(traceKey).Text() // "" if it is damaged
	if got.Or("") != want && (got.Or("") != "" || !e.mayLackTrace) {
		w.fail(hooksAreRight, e.message, "%s arrives with the trace key %q, want %q", e.label, got.Or(""), want)
	}
}
