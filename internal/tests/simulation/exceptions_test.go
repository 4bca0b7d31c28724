package simulation

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestExceptionsAreDocumented(t *testing.T) {
	source := read(t, "exceptions.go")
	cited := regexp.MustCompile(`(\w+) exception = "([^"#]+)#([^" ]+) ([^"]+)"`).FindAllStringSubmatch(source, -1)
	require.NotEmpty(t, cited)
	require.Len(t, cited, strings.Count(source, "exception ="))
	seen := map[string]bool{}
	for _, c := range cited {
		constant, path, name, words := c[1], c[2], c[3], c[4]
		assert.False(t, seen[words], "two exceptions have the words %s", words)
		seen[words] = true
		t.Run(constant, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("../../..", path))
			require.NoError(t, err)
			place := `(?mi)^#+ ` + strings.ReplaceAll(name, "-", "[- ]") + `\r?$` // a heading
			if filepath.Ext(path) == ".go" {
				place = `(?m)^//.*\ntype ` + name + ` ` // a type with a comment
			}
			assert.Len(t, regexp.MustCompile(place).FindAllString(string(text), -1), 1, "places named %q in %s", name, path)
		})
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
