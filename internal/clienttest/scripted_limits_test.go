package clienttest

import (
	"strings"
	"testing"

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
