package clienttest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestScriptedEndlessMessage(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.options.MaxMessageSize = 1000
		p.dial()
		_, result := p.consume("q", nil)
		p.say(0, hexTransfer(0, hexFalse, hexTrue)+strings.Repeat("00", 1001))
		require.ErrorContains(t, <-result, "ClientOptions.MaxMessageSize")
		require.NoError(t, p.ctx.Err())
	})
}

func TestScriptedPeerIgnoresCredit(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.dial()
		result := inBackground(func() error {
			return p.Consume(p.ctx, fromQueue("q"), &amqpjms.ConsumeOptions{Held: 4}, func(context.Context, amqpjms.View) error {
				time.Sleep(time.Second)
				return nil
			})
		})
		var frames []string
		for id := range uint32(3000) {
			frames = append(frames, hexTransfer(id)+hexText("x"))
		}
		p.say(0, frames...)
		require.Len(t, p.heard(codeDetach), 1)
		time.Sleep(time.Minute)
		require.Len(t, p.heard(codeAttach), 2)
		require.Empty(t, result)
	})
}
