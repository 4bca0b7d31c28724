package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// manualBlocks returns the blocks of commands in docs/jmswire.md.
func manualBlocks(t *testing.T) (blocks []string) {
	page, err := os.ReadFile("../../../docs/jmswire.md")
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)\n```").FindAllStringSubmatch(strings.ReplaceAll(string(page), "\r\n", "\n"), -1) {
		blocks = append(blocks, block[1])
	}
	return blocks
}

// typed runs a command line of the manual against a test broker, and returns what a terminal would show.
func (s deadSite) typed(line string) string {
	var stdin string
	if echo, command, piped := strings.Cut(line, " | "); piped {
		stdin, line = strings.TrimPrefix(echo, "echo "), command
	}
	var args []string
	for _, word := range regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`).FindAllStringSubmatch(line, -1) {
		args = append(args, strings.ReplaceAll(strings.Join(word[1:], ""), "amqp://app@localhost", s.url))
	}
	require.Equal(s.t, "jmswire", args[0])
	code, out, errs := jmswire(stdin, args[1:]...)
	require.Zero(s.t, code, "%s: %s", line, errs)
	return out + errs
}

func TestManualCommands(t *testing.T) {
	blocks := manualBlocks(t)
	require.Len(t, blocks, 3)

	t.Run("browsing and sending", func(t *testing.T) {
		s := newDeadSite(t)
		var shown string
		for line := range strings.Lines(blocks[0]) {
			shown = s.typed(line)
		}
		assert.Regexp(t, `"order 1"`, shown)
		assert.Contains(t, shown, `"total":{"t":"int","v":42}`)
		assert.Len(t, s.Messages(amqpjms.Queue.Named("orders")), 1)
	})

	t.Run("dead letters", func(t *testing.T) {
		s := newDeadSite(t)
		for _, l := range []struct {
			id, source, kind, reason, body string
			time                           int64
		}{
			{"ID:7", "payments", "queue", "card service is down", "order 7", 1772333887114},
			{"ID:8", "sales", "topic", "no such region", "sale 8", 1772333981530},
		} {
			require.NoError(t, s.sender.Send(t.Context(), &amqp.Message{
				Properties: &amqp.MessageProperties{MessageID: l.id},
				ApplicationProperties: map[string]any{
					"DeadLetterSource": l.source, "DeadLetterSourceKind": l.kind, "DeadLetterReason": l.reason, "DeadLetterTime": l.time,
				},
				Value: l.body,
			}, nil))
		}
		var shown string
		for line := range strings.Lines(blocks[1]) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				shown += line + s.typed(command)
			}
		}
		assert.Equal(t, blocks[1]+"\n", shown)
	})

	t.Run("input", func(t *testing.T) {
		assert.Regexp(t, `body +string "hello"`, deadSite{t: t}.typed(blocks[2]))
	})
}
