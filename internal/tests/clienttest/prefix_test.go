package clienttest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// requireFate checks the same for the failed sends of the other tests.
func TestErrorNamesThePackageOnce(t *testing.T) {
	withRigs(t, map[string]func(*rig) error{
		"Status with two brokers down": func(g *rig) error {
			g.crash()
			time.Sleep(time.Minute)
			return g.Status().Err
		},
		"Send with two brokers down": func(g *rig) error {
			g.crash()
			return g.sendText("q", "a")
		},
		"a job that Close ends": func(g *rig) error {
			ended := g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Limit: 1}, nil)
			require.NoError(g.t, g.Close(g.t.Context()))
			return <-ended
		},
		"SendAll": func(g *rig) error {
			_, err := g.SendAll(g.t.Context(), toQueue("q"), []*amqpjms.Message{nil})
			return err
		},
	}, func(t *testing.T, g *rig, fail func(*rig) error) {
		g.options.Failover = []string{rigURL + ":5673"}
		g.dial()
		err := fail(g)
		require.Error(t, err)
		require.Zero(t, strings.LastIndex(err.Error(), "amqpjms:"), "%v", err)
	})
}

func TestErrorKeepsTheWordsOfOthers(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		_, err := g.Send(t.Context(), toQueue("amqpjms: q"), &amqpjms.Message{Properties: []amqpjms.Entry{{Name: "amqpjms: p", Value: "x"}}})
		require.ErrorContains(t, err, `amqpjms: not sent to queue "amqpjms: q": property "amqpjms: p": `)
		var cause *amqpjms.ValueError
		require.ErrorAs(t, err, &cause)
		require.Regexp(t, "^amqpjms: property", cause.Error())

		own := errors.New("amqpjms: the user's words")
		require.Equal(t, own, g.Transact(t.Context(), func(*amqpjms.Tx) error { return own }))
		g.options.Credentials = func(context.Context) (string, string, error) { return "", "", own }
		_, err = amqpjms.Dial(t.Context(), "amqp://127.0.0.1", &g.options)
		require.ErrorContains(t, err, own.Error())
	})
}
