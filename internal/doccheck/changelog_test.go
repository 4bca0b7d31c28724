package doccheck

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Users find their release by comparing these times with the time in their pseudo-version.
func TestChangelogHasCommitTimesInOrder(t *testing.T) {
	t.Chdir(root)
	const page = "CHANGELOG.md"
	start := regexp.MustCompile("^[0-9a-f]{7} \\((.*)\\)\n\nCommit time: `(\\d{14})` UTC\n")
	var times []time.Time
	for _, section := range strings.Split(filesMatching(t, page)[page], "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		if heading == "Unreleased" {
			continue
		}
		match := start.FindStringSubmatch(section)
		require.NotNil(t, match, "%s: want the heading \"ID (DATE)\", and beneath it \"Commit time: `yyyymmddhhmmss` UTC\"", heading)
		committed, err := time.Parse("20060102150405", match[2])
		require.NoError(t, err, heading)
		assert.Equal(t, committed.Format(time.DateOnly), match[1], "%s: the date differs from the commit time", heading)
		if len(times) > 0 {
			assert.True(t, committed.Before(times[len(times)-1]), "%s: the commit time is not earlier than that of the release above", heading)
		}
		times = append(times, committed)
	}
	require.NotEmpty(t, times)
}
