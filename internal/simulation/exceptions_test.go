package simulation

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExceptionsStandInTheManual(t *testing.T) {
	manual, source := read(t, "../../docs/*.md"), read(t, "exceptions.go")
	cited := regexp.MustCompile(`(\w+) exception = ("(?:[^"\\]|\\.)*")`).FindAllStringSubmatch(source, -1)
	require.NotEmpty(t, cited)
	require.Len(t, cited, strings.Count(source, "exception ="))
	for _, c := range cited {
		sentence, err := strconv.Unquote(c[2])
		require.NoError(t, err)
		assert.True(t, strings.Contains(manual, sentence), "the manual lacks the sentence of %s: %s", c[1], sentence)
	}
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
