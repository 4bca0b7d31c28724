package clienttest

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// logged returns the first line of the log that has a text.
func (g *rig) logged(text string) string {
	for line := range strings.Lines(g.logs.String()) {
		if strings.Contains(line, text) {
			return line
		}
	}
	require.Failf(g.t, "not logged", "%q in %s", text, g.logs.String())
	return ""
}

func TestRetryWarningNamesTheGroup(t *testing.T) {
	type row struct {
		text string
		key  any
		want string
	}
	long := strings.Repeat("x", 1000)
	withRigs(t, map[string]row{
		"group id":    {text: "billing/1", want: "group=billing "},
		"line break":  {text: "a\nb/1", want: `group=a\nb `},
		"terminal":    {text: "a\x1b[2J\u202e/1", want: `group=a\x1b[2J\u202e `},
		"spaces":      {text: "a b=c/1", want: `group="a b=c"`},
		"digits":      {text: "42/1", want: "group=42 attempt="},
		"long id":     {text: long + "/1", want: `x… (1000 bytes)"`},
		"own key":     {text: "billing/1", key: 42, want: "group=42 groupType=integer"},
		"long binary": {text: "1", key: []byte(long), want: `78… (1000 bytes)"`},
		"no group":    {text: "1"},
	}, func(t *testing.T, g *rig, row row) {
		o := amqpjms.ConsumeOptions{Attempts: 2}
		if row.key != nil {
			o.Key = func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKeyFrom(row.key) }
		}
		g.dial()
		g.publish("q", row.text)
		require.NoError(t, <-g.consume(fromQueue("q"), &o, failFor(row.text, io.EOF)))
		line := g.logged("will retry")
		require.Contains(t, line, row.want)
		require.Equal(t, row.want != "", strings.Contains(line, "group="), line)
		require.Less(t, len(line), 500)
	})
}

func TestRetryWarningCountsTheGroupsOfABatch(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "none", "a/1", "b/1", "a/2")
		require.NoError(t, <-g.consumeBatches(amqpjms.ConsumeOptions{Attempts: 2, Batch: 4, BatchWait: time.Second}, func([]string) error { return io.EOF }))
		require.Contains(t, g.logged("will retry"), "group=a groups=2")
	})
}

func TestRetryWarningOfATransactionNamesTheGroup(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.dial()
		g.publish("q", "a/1")
		require.NoError(t, <-g.consumeTx(deadAfter(2), func(context.Context, *amqpjms.Tx, amqpjms.View) error { return io.EOF }))
		require.Contains(t, g.logged("will retry"), "group=a ")
	})
}
