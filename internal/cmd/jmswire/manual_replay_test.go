package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplayCommandsOfOperationsGuide(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations.md")
	require.NoError(t, err)
	commands := regexp.MustCompile(`(?m)^(jmswire .*?) +#`).FindAllStringSubmatch(string(page), -1)
	require.Len(t, commands, 4)

	s := newDeadSite(t)
	s.add("ID:6", "orders", "declined", "a")
	s.add("ID:7", "orders", "no stock", "b")
	s.add("ID:8", "news", "too long", "c")
	for i, want := range [][4]string{{"abc", ""}, {"ac", "b"}, {"ac", "b"}, {"", "b"}} {
		s.typed(strings.Replace(commands[i][1], "dead.orders", "dead", 1))
		require.Equal(t, want, s.bodies(), commands[i][1])
	}
}
