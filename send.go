package amqpjms

import (
	"context"
	"errors"

	"github.com/Azure/go-amqp"
)

// Send sends m and waits for its outcome. Unlike go-amqp's Send, it returns an error unless the
// message is accepted: the peer's error, or else a *[ValueError]. RabbitMQ 4 releases messages to
// queues that do not exist.
func Send(ctx context.Context, s *amqp.Sender, m *amqp.Message) error {
	receipt, err := s.SendWithReceipt(ctx, m, nil)
	if err != nil {
		return err
	}
	state, err := receipt.Wait(ctx)
	if err != nil {
		return err
	}
	outcome := "unknown"
	switch state := state.(type) {
	case *amqp.StateAccepted:
		return nil
	case *amqp.StateRejected:
		if state.Error != nil {
			return state.Error
		}
		outcome = "rejected"
	case *amqp.StateReleased:
		outcome = "released"
	case *amqp.StateModified:
		outcome = "modified"
	}
	return &ValueError{What: "outcome of the message", Value: outcome, Err: errors.New("not accepted by the peer")}
}
