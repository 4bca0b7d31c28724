package amqpjms

import (
	"context"
	"strings"

	"github.com/Azure/go-amqp"
)

// newReceiver attaches the receiver of l with its options. For a plain subscriber of a topic it asks
// for unsettled deliveries: an unset mode means mixed [amqp 2.7.3], and Qpid C++ then pre-settles.
//
// go-amqp closes a link whose peer answers with another mode. So newReceiver then attaches again
// without one, and never asks for a durable or shared subscription, which closing could delete.
func newReceiver(ctx context.Context, s *amqp.Session, l Link, options *amqp.ReceiverOptions) (*amqp.Receiver, error) {
	if l.Name == "" && !l.PreSettled && kindOfCapability(l.Capabilities) == Topic {
		unsettled := *options
		unsettled.RequestedSenderSettleMode = amqp.SenderSettleModeUnsettled.Ptr()
		r, err := s.NewReceiver(ctx, l.Address, &unsettled)
		if err == nil || !strings.HasPrefix(err.Error(), "amqp: sender settlement mode") { // it has no type
			return r, err
		}
	}
	return s.NewReceiver(ctx, l.Address, options)
}
