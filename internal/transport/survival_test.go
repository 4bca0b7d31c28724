package transport

import (
	"testing"
	"testing/synctest"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

// A round trip on the session also succeeds if the peer has detached the link before its answer.
func TestSurvivalNeedsTheLink(t *testing.T) {
	withDuets(t, map[string]bool{"kept": false, "detached": true}, func(d *duet, detached bool) {
		l, answered := d.sender(), make(chan error)
		sent := l.Send(nil, nil)
		start(func() error { return l.ProveSurvival(d.t.Context(), func() error { return <-answered }) })
		result := start(func() error { return sent.AwaitSurvival(d.soon()) })
		if !detached {
			answered <- nil
			require.NoError(d.t, <-result)
			return
		}
		l.Seal() // as the Conn does at a detach, before go-amqp has said why
		answered <- nil
		synctest.Wait()
		d.say(list(performDetach, u(0), yes, someError))
		require.ErrorAs(d.t, <-result, new(*amqp.LinkError))
	})
}
