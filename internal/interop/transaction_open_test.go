//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/client/transport"
	"github.com/stretchr/testify/require"
)

// smallQueueBytes fills a queue whose name starts with "block.".
const smallQueueBytes = 100_000

// An openTransaction has a connection of its own, and is never discharged.
type openTransaction struct {
	conn                *amqp.Conn
	sessions            []*amqp.Session
	coordinating        *amqp.Sender
	coordinator, sender *transport.Link
}

// declare starts a transaction that sends to a queue.
func (c *client) declare(t *testing.T, to node) *openTransaction {
	const maxFrame = 1 << 16
	ctx, tx := patiently(t), new(openTransaction)
	socket, err := net.Dial("tcp", c.hostPort)
	require.NoError(t, err)
	wrapped := transport.Wrap(socket, maxFrame, maxFrame)
	t.Cleanup(wrapped.Abort)
	tx.conn, err = amqp.NewConn(ctx, wrapped, &amqp.ConnOptions{SASLType: c.broker.sasl(), MaxFrameSize: maxFrame})
	require.NoError(t, err)
	attach := func(address string, o amqp.SenderOptions) (*amqp.Sender, *transport.Link) {
		session, err := tx.conn.NewSession(ctx, nil)
		require.NoError(t, err)
		tx.sessions = append(tx.sessions, session)
		sender, err := session.NewSender(ctx, address, &o)
		require.NoError(t, err)
		link, follow := wrapped.Sender(sender)
		go follow()
		return sender, link
	}
	name, done := wrapped.Coordinate()
	defer done()
	tx.coordinating, tx.coordinator = attach("", amqp.SenderOptions{Name: name})
	_, tx.sender = attach(c.broker.address(t, to.destination), amqp.SenderOptions{TargetCapabilities: c.broker.kindCapabilities(amqpjms.Queue)})
	require.NoError(t, startTransfer(tx.coordinator, transport.Declare()).accepted(ctx))
	tx.sender.Enlist(tx.coordinator.Declared())
	return tx
}

// send transfers a text of some size, and does not wait for its outcome.
func (tx *openTransaction) send(t *testing.T, size int) rawTransfer {
	encoded, err := text(strings.Repeat("x", size)).MarshalBinary()
	require.NoError(t, err)
	return startTransfer(tx.sender, encoded)
}

// A rawTransfer is a message that a test has passed to the transport.
type rawTransfer struct {
	*transport.Transfer
	wake chan struct{}
}

func startTransfer(link *transport.Link, encoded []byte) rawTransfer {
	wake := make(chan struct{}, 1)
	return rawTransfer{link.Send(encoded, wake), wake}
}

// Wait returns the peer's outcome.
func (r rawTransfer) Wait(ctx context.Context) (amqp.DeliveryState, error) {
	for !r.Done() {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return r.State, r.Err
}

// accepted returns an error unless the peer accepts the message.
func (r rawTransfer) accepted(ctx context.Context) error {
	state, err := r.Wait(ctx)
	if _, ok := state.(*amqp.StateAccepted); !ok && err == nil {
		return fmt.Errorf("not accepted: %v", state)
	}
	return err
}

// By the specification, the end of a coordinator's link rolls back its transactions [amqp 4.2]. These
// brokers wait for the end of the connection, and until then the messages take room in their queue.
func TestBrokersKeepOpenTransactionUntilConnectionEnds(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, s *site) {
		ctx, other, small := patiently(t), s.service(t), s.queue(t, "block."+s.name)
		tx := s.declare(t, small)
		state, err := tx.send(t, smallQueueBytes).Wait(ctx)
		require.NoError(t, err)
		require.IsType(t, &amqp.StateAccepted{}, state)
		require.NoError(t, errors.Join(tx.coordinating.Close(ctx), tx.sessions[0].Close(ctx), tx.sessions[1].Close(ctx)))

		_, err = other.Send(limitedTo(t, 2*time.Second), small.producer(), amqpjms.NewText("blocked"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, tx.conn.Close())
		other.sendTexts(t, small, "taken")
	}, installedActiveMQ(), installedArtemis())
}

// ActiveMQ Classic keeps back its answer to a transfer that finds its queue full. Once there is room it
// rejects one of a transaction, although that is still open, and takes the next.
func TestClassicRejectsTransactedSendThatWaitedForRoom(t *testing.T) {
	t.Parallel()
	s := installedActiveMQ().site(t)
	other, small := s.service(t), s.queue(t, "block."+s.name)
	other.sendTexts(t, small, strings.Repeat("x", smallQueueBytes))
	tx := s.declare(t, small)
	waiting := tx.send(t, 1)
	require.NoError(t, startTransfer(tx.coordinator, transport.Declare()).accepted(patiently(t)), "a round trip behind the transfer")

	other.mailbox(t, small.consumer())
	state, err := waiting.Wait(patiently(t))
	require.NoError(t, err)
	require.Equal(t, &amqp.StateRejected{Error: &amqp.Error{Condition: "failed", Description: "Send transaction completed while waiting for space"}}, state)
	state, err = tx.send(t, 1).Wait(patiently(t))
	require.NoError(t, err)
	require.IsType(t, &amqp.StateAccepted{}, state)
}
