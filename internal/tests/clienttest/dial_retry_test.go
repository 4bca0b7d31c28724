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

func TestRetryDial(t *testing.T) {
	const (
		deadline    = 2 * time.Minute
		cured       = 47 * time.Second
		wrongLogin  = "amqp://user:wrong@127.0.0.1"
		longestWait = 5 * time.Second
	)
	isDown := func(g *rig) { g.down.Store(true) }
	startsLate := func(g *rig) {
		isDown(g)
		time.AfterFunc(cured, func() { g.down.Store(false) })
	}
	credentials := func(password string, err error, until time.Duration) func(*rig) {
		return func(g *rig) {
			began := time.Now()
			g.options.Credentials = func(context.Context) (string, string, error) {
				if time.Since(began) < until {
					return "user", password, err
				}
				return "user", rigPassword, nil
			}
		}
	}
	type row struct {
		url    string
		before func(*rig)
		took   time.Duration // at least
		says   string        // "" for success
		is     error
	}
	withRigs(t, map[string]row{
		"the broker is up":            {url: rigURL},
		"the broker starts late":      {url: rigURL, before: startsLate, took: cured},
		"the secret is mounted late":  {url: rigURL, before: credentials("", errors.New("no such file"), cured), took: cured},
		"the password changes":        {url: rigURL, before: credentials("old", nil, cured), took: cured},
		"the broker never starts":     {url: rigURL, before: isDown, took: deadline, says: "broker is down", is: context.DeadlineExceeded},
		"the password never changes":  {url: rigURL, before: credentials("old", nil, time.Hour), took: deadline, says: "deadline", is: amqpjms.ErrUnauthorized},
		"a wrong password":            {url: wrongLogin, says: "127.0.0.1", is: amqpjms.ErrUnauthorized},
		"a wrong password, seen late": {url: wrongLogin, before: startsLate, took: cured, says: "127.0.0.1", is: amqpjms.ErrUnauthorized},
		"an invalid URL":              {url: "http://127.0.0.1", says: "URL"},
		"without the option":          {url: rigURL, before: func(g *rig) { isDown(g); g.options.RetryDial = false }, says: "broker is down"},
	}, func(t *testing.T, g *rig, row row) {
		g.options.RetryDial = true
		if row.before != nil {
			row.before(g)
		}
		began := time.Now()
		var err error
		g.Client, err = amqpjms.Dial(g.within(deadline), row.url, &g.options)
		require.WithinRange(t, time.Now(), began.Add(row.took), began.Add(row.took+min(row.took, longestWait)))
		require.Equal(t, row.took > 0, strings.Contains(g.logs.String(), "cannot connect, will retry"), g.logs.String())
		if row.says != "" {
			require.ErrorContains(t, err, row.says)
			if row.is != nil {
				require.ErrorIs(t, err, row.is)
			}
			return
		}
		require.NoError(t, err)
		require.Zero(t, g.Status().Reconnects)
		time.Sleep(2 * deadline)
		require.NoError(t, g.sendText("q", "the Client outlives the deadline of Dial"))
	})
}

func TestSignalEndsRetryDialAtOnce(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.RetryDial = true
		g.down.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		began := time.Now()
		time.AfterFunc(time.Hour, cancel)
		_, err := amqpjms.Dial(ctx, rigURL, &g.options)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "broker is down")
		require.Equal(t, time.Hour, time.Since(began))
	})
}
