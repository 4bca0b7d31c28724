package wildcard

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// internal/interop compares random patterns with the brokers.
func TestMatch(t *testing.T) {
	for _, row := range []struct {
		syntax                   Syntax
		pattern, matches, misses string
		isPattern                bool
	}{
		{Artemis, "a.b", "a.b", "a a.B a.b.c", false},
		{Artemis, "#", "a a.b", "", true},
		{Artemis, "*", "a", "a.b", true},
		{Artemis, "a.#", "a a.b a.b.c", "b ab b.a", true},
		{Artemis, "a.*", "a.b", "a a.b.c", true},
		{Artemis, "*.b", "a.b", "b a.b.c", true},
		{Artemis, "a.*.#", "a.b a.b.c", "a", true},
		{Artemis, "a.#.c", "a.#.c", "a.b.c a.c", true},
		{Artemis, "a*", "a*", "ab", false},
		{Artemis, "a.>", "a.>", "a.b", false},
		{Classic, "a.>", "a a.b a.b.c", "b", true},
		{Classic, "a.#", "a.#", "a.b", false},
	} {
		t.Run(string(row.syntax)+" "+row.pattern, func(t *testing.T) {
			assert.Equal(t, row.isPattern, row.syntax.IsPattern(row.pattern))
			for name := range strings.FieldsSeq(row.matches) {
				assert.True(t, row.syntax.Match(row.pattern, name), name)
			}
			for name := range strings.FieldsSeq(row.misses) {
				assert.False(t, row.syntax.Match(row.pattern, name), name)
			}
		})
	}
}

// A matcher that backtracked would not finish.
func TestMillionWords(t *testing.T) {
	pattern, name := strings.Repeat("*.", 1e6)+"b.#", strings.Repeat("a.", 2e6)+"b"
	matches := true
	assert.Zero(t, testing.AllocsPerRun(1, func() { matches = Artemis.Match(pattern, name) }))
	assert.False(t, matches)
}
