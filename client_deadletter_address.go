package amqpjms

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/throttle"
)

// checkDeadLetterQueue returns an error if Artemis would accept the dead letters and drop them, as it does if DeadLetter
// is the bare name of a queue whose address has another name. It asks the broker before the link's first letter. After
// an error it asks again at each try, so that the letters move once an operator has repaired the queue.
//
// A slow answer only fails this try, so that it does not block the handler. A message that cannot return to the broker is
// then sent unchecked instead, because a stop would lose it.
func (s *consumption) checkDeadLetterQueue(ctx context.Context) error {
	k := s.conn
	if !k.peer.routesByAddress() || !k.isIdentified() || k.management.isSilent() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, k.briefLimit())
	defer cancel()
	_, err := s.deadLetterCheck.get(ctx, k, func() (bool, error) {
		name, address := k.findOtherAddress(s.options.DeadLetter)
		if address == "" {
			return true, nil
		}
		return false, stuckError(fmt.Sprintf("a message waits, because Artemis would drop its dead letter: "+
			"the queue's address has another name, so name it %q (ConsumeOptions.DeadLetter)", address+"::"+name))
	})
	switch {
	case err == nil || err != ctx.Err():
		return err
	case !s.canReturn():
		return nil
	}
	return fmt.Errorf("the broker has yet to say whether the queue can be reached: %w", err)
}

// noteFailedCopy repeats the check of a missing queue, because an operator may create that queue on any address.
func (s *consumption) noteFailedCopy(err error) {
	if isCondition(err, amqp.ErrCondNotFound) {
		s.deadLetterCheck.reset()
	}
}

// findOtherAddress returns a queue's name and address, if Artemis says that a message sent to the queue would reach
// nothing. Otherwise the address is "". That includes every failure to ask, so that a user without the permission to
// manage the broker can still send dead letters.
//
// No link can find this out safely. Artemis refuses a receiver on NAME::NAME in this case. But if NAME is an address
// whose queue has another name, even a browser creates a second queue there, which then takes half of the messages.
func (k *connection) findOtherAddress(queue Destination) (name, address string) {
	name = k.peer.plainName(queue)
	if strings.Contains(name, "::") {
		return name, ""
	}
	k.askArtemis(func(ctx context.Context, m *management) {
		found, err := readAttribute[string](ctx, m, "queue."+name, "address")
		// The attach creates what the first letter would create. If it is refused, the letter fails by itself.
		if err != nil || found == name || k.attachOnly(ctx, queue) != nil {
			return
		}
		// The address of that name may have a queue or a divert of its own. It has the prefix, unless the acceptor removes that.
		written, _ := k.peer.Address(queue)
		for _, target := range []string{name, written} {
			bindings, err := readAttribute[[]string](ctx, m, "address."+target, "bindingNames")
			if len(bindings) > 0 || err != nil && err != errNoResource {
				return
			}
		}
		address = found
	})
	return name, address
}

// askArtemis calls ask if it can reach Artemis's management service.
func (k *connection) askArtemis(ask func(context.Context, *management)) {
	if k.budget.Senders() < 2 || k.management.isSilent() { // a request and its reply need a session each
		return
	}
	ctx, cancel := context.WithTimeout(k.ctx, connectLimit)
	defer cancel()
	defer func() {
		if ctx.Err() != nil { // as if the broker has another management address
			k.management.timedOut.Store(true)
		}
	}()
	if k.attachOnly(ctx, artemisManagement()) != nil {
		return
	}
	m, leave, err := k.openManagement(ctx)
	if err != nil {
		return
	}
	defer leave(ctx)
	ask(ctx, m)
}

// attachOnly attaches a sender, and sends nothing.
func (k *connection) attachOnly(ctx context.Context, to Destination) error {
	s := k.holdSender(senderKey{to: to})
	defer k.releaseSender(s)
	return s.await(ctx)
}

// artemisManagement returns the default address of Artemis's management service. As a topic, it makes a broker with
// another management address drop the request, instead of creating a queue for it.
func artemisManagement() Destination { return Destination{Kind: Topic, Address: "activemq.management"} }

// A managementHistory says how Artemis's management service has behaved on a connection.
type managementHistory struct{ answered, timedOut atomic.Bool }

// isSilent reports whether it is useless to ask. A service that has ever answered was only slow.
func (h *managementHistory) isSilent() bool { return h.timedOut.Load() && !h.answered.Load() }

// A management reads attributes from Artemis's management service, one at a time.
type management struct {
	conn    *connection
	from    Consumer
	replies *clientReceiver
}

// openManagement creates a temporary queue for the replies. It does not use the connection's replyQueue, which would keep
// a session from the transactions for good.
func (k *connection) openManagement(ctx context.Context) (_ *management, leave func(context.Context), _ error) {
	from := k.withPeer(Consumer{Destination: Destination{Kind: TemporaryQueue}})
	l, options, err := from.receiverOptions(1, -1)
	if err != nil {
		return nil, nil, err
	}
	replies, leave, err := k.receive(ctx, throttle.Request, from, l, options, nil)
	return &management{k, from, replies}, leave, err
}

const errNoResource = reason("the broker has no such resource, or does not show it")

// readAttribute returns an attribute of a resource, such as a queue.
func readAttribute[T string | []string](ctx context.Context, m *management, resource, attribute string) (none T, _ error) {
	replyTo, addressErr := m.conn.peer.Address(m.replies.Destination)
	request, err := (&amqp.Message{
		Properties:            &amqp.MessageProperties{ReplyTo: &replyTo},
		ApplicationProperties: map[string]any{"_AMQ_ResourceName": resource, "_AMQ_Attribute": attribute},
		Value:                 "[]",
	}).MarshalBinary()
	if err := cmp.Or(addressErr, err); err != nil {
		return none, err
	}
	link := m.replies.transport
	link.IssueCredit(1)
	if v := m.conn.transfer(ctx, artemisManagement(), request); v.cause != nil {
		return none, v.cause
	}
	d, err := link.Receive(ctx)
	if err != nil {
		return none, err
	}
	m.conn.management.answered.Store(true)
	reply, err := m.conn.view(m.from, d)
	if err := cmp.Or(err, link.Settle(ctx, Accepted.state(), &d)); err != nil {
		return none, err
	}
	if succeeded, _ := reply.Property("_AMQ_OperationSucceeded").Bool(); !succeeded {
		return none, errNoResource
	}
	text, _ := reply.Text() // another body is not valid JSON
	var result [1]T
	err = json.Unmarshal([]byte(text.v), &result)
	return result[0], err
}
