package clienttest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestConsumeStopsSoonAfterGraceWhileTheUplinkStalls(t *testing.T) {
	const grace = 2 * time.Second
	for name, settled := range map[string]func(amqpjms.View, error){"plain": nil, "with Settled": func(amqpjms.View, error) {}} {
		t.Run(name, func(t *testing.T) {
			withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
				held, resumed := new(atomic.Bool), make(chan struct{})
				defer close(resumed)
				g.holdWrites(held, resumed)
				g.dial()
				require.NoError(t, g.sendText("large", "attaches the link"))
				g.publish("q", "1", "2", "3")
				ctx, stop := context.WithCancel(t.Context())
				proceed := make(chan struct{})
				ended := inBackground(func() error {
					return consume(ctx, g, &amqpjms.ConsumeOptions{Held: 3, Grace: grace, Settled: settled}, func(context.Context, amqpjms.View) error {
						<-proceed
						return nil
					})
				})
				held.Store(true)
				inBackground(func() error { return g.sendSize("large", 8<<20) })
				start := time.Now()
				stop()
				close(proceed)
				if err := <-ended; err != nil {
					require.ErrorIs(t, err, amqpjms.ErrGraceOverrun)
				}
				require.LessOrEqual(t, time.Since(start), grace+1500*time.Millisecond)
			})
		})
	}
}

func TestStopReturnsTheGroupOfAHandlerThatFailsWithinGrace(t *testing.T) {
	withTxRigs(t, kindsOfConsume(), func(t *testing.T, g *rig, consume consumeCall) {
		g.broker.Product = brokerJProduct // on Artemis, a group stays unsettled
		g.dial()
		g.publish("q", "a/1")
		err := consume(g.within(time.Second), g, &amqpjms.ConsumeOptions{}, func(context.Context, amqpjms.View) error {
			time.Sleep(2 * time.Second)
			return errors.New("has failed")
		})
		require.NoError(t, err)
		require.Equal(t, 1, g.outcomes(""), "the message is settled, not left to the end of its link")
		require.Equal(t, []string{"a/1"}, g.queued("q"))
	})
}
