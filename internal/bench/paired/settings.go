package paired

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
)

// Settings are the variables that make bench-client and make bench-peers share.
type Settings struct {
	Rows   *regexp.Regexp // ROWS selects rows by their first cell
	Rounds int            // ROUNDS is the number of measured rounds
	Scale  float64        // SCALE multiplies the length of each measurement and warm-up
}

// ReadSettings reads the variables with getenv. The default is every row at full length, in seven
// rounds: equally fast sides then fail to tie in one comparison of 64.
func ReadSettings(getenv func(string) string) (Settings, error) {
	rows, err := regexp.Compile(getenv("ROWS"))
	if err != nil {
		return Settings{}, fmt.Errorf("ROWS: %w", err)
	}
	rounds, err := strconv.Atoi(cmp.Or(getenv("ROUNDS"), "7"))
	if err != nil || rounds < 1 {
		return Settings{}, fmt.Errorf("ROUNDS: got %q, want a positive integer", getenv("ROUNDS"))
	}
	scale, err := strconv.ParseFloat(cmp.Or(getenv("SCALE"), "1"), 64)
	if err != nil || !(scale > 0 && scale <= 100) {
		return Settings{}, fmt.Errorf("SCALE: got %q, want a number above 0 and up to 100", getenv("SCALE"))
	}
	return Settings{rows, rounds, scale}, nil
}

// Scaled returns n times the scale, and at least 1.
func (s Settings) Scaled(n int) int { return max(1, int(float64(n)*s.Scale)) }
