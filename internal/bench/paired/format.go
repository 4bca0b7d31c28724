package paired

import (
	"math"
	"strconv"
	"strings"
)

// Speedup returns the table cell that says how many times as fast we are as a peer, given the times of
// both in each round. It marks a tie.
func Speedup(ours, peer []float64) string {
	r := Divide(peer, ours)
	format := func(v float64) string {
		switch { // the decimals matter only near 1
		case min(v, r.Median) < 2 || r.Tie():
			return strconv.FormatFloat(v, 'f', 2, 64)
		case min(v, r.Median) < 10:
			return strconv.FormatFloat(v, 'f', 1, 64)
		}
		return Whole(v)
	}
	median, span := format(r.Median), " ("+format(r.Min)+"–"+format(r.Max)+")"
	if r.Tie() {
		return "tie, " + median + span
	}
	return median + span
}

// Figure formats v with at least three digits.
func Figure(v float64) string {
	switch {
	case v < 9.995:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case v < 99.95:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return Whole(v)
}

// Whole formats v, which is not negative, as an integer with commas between thousands.
func Whole(v float64) string {
	s := strconv.FormatFloat(math.Round(v), 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Table returns a Markdown table between empty lines, or "" if there are no rows. All columns but the
// first are aligned right. Short rows end in empty cells.
func Table(head []string, rows [][]string) string {
	if len(rows) == 0 {
		return ""
	}
	line := func(cells []string) string {
		return "| " + strings.Join(cells, " | ") + " |" + strings.Repeat(" |", len(head)-len(cells)) + "\n"
	}
	var text strings.Builder
	text.WriteString("\n" + line(head) + "|---|" + strings.Repeat("---:|", len(head)-1) + "\n")
	for _, row := range rows {
		text.WriteString(line(row))
	}
	return text.String() + "\n"
}
