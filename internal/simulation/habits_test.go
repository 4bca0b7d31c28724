package simulation

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHabitsNameLiveTests(t *testing.T) {
	live, named := read(t, "../interop/*_test.go"), regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(read(t, "habits.go"), -1)
	require.NotEmpty(t, named)
	for _, name := range named {
		assert.True(t, strings.Contains(live, "func "+name+"("), "internal/interop has no %s", name)
	}
}
