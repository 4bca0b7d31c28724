package simulation

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// exceptionNames returns the name of each constant in exceptions.go.
func exceptionNames(t *testing.T) map[exception]string {
	source, names := read(t, "exceptions.go"), map[exception]string{}
	for _, c := range regexp.MustCompile(`(\w+) exception = "([^"]+)"`).FindAllStringSubmatch(source, -1) {
		names[exception(c[2])] = c[1]
	}
	require.NotEmpty(t, names)
	require.Len(t, names, strings.Count(source, "exception ="), "each exception needs its own quote")
	return names
}

func TestExceptionsAreDocumented(t *testing.T) {
	for e, name := range exceptionNames(t) {
		path, quote, _ := strings.Cut(string(e), ": ")
		text := strings.ReplaceAll(read(t, filepath.Join("../../..", path)), " // ", " ")
		assert.GreaterOrEqual(t, len(strings.Fields(quote)), 5, "the quote of %s is too short to state a limit", name)
		assert.True(t, strings.Contains(text, quote), "%s does not say %q; quote its new words in %s, or remove that exception", path, quote, name)
	}
}

func TestExceptionsAreNarrow(t *testing.T) {
	all, names := slices.Concat(verdictCases(), onceCases(), healthyCases(), orderCases(), endCases(), copyCases(), nameCases()), exceptionNames(t)
	untested := maps.Clone(names)
	for _, c := range all {
		delete(untested, c.exception)
		judge := func(t *testing.T, change func(*books)) (b *books) {
			synctest.Test(t, func(*testing.T) {
				b = newBooks(c.quirks)
				c.inside(b)
				change(b)
				c.judge(b)
			})
			return b
		}
		t.Run(names[c.exception], func(t *testing.T) {
			b := judge(t, func(*books) {})
			require.Empty(t, b.findings)
			require.Equal(t, map[exception]bool{c.exception: true}, b.allowed)
			require.NotEmpty(t, c.outside)
			for name, change := range c.outside {
				t.Run("but not if "+name, func(t *testing.T) { require.NotEmpty(t, judge(t, change).findings) })
			}
		})
	}
	assert.Empty(t, untested, "these exceptions need a case")
}

// read returns the text of the files that match a pattern, as one line.
func read(t *testing.T, pattern string) string {
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	var words []string
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		words = append(words, strings.Fields(string(text))...)
	}
	return strings.Join(words, " ")
}
