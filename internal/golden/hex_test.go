package golden

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHexAbbreviatesRuns(t *testing.T) {
	for text, b := range map[string]string{
		"007373":         "\x00ss",
		"a1 73*70000 40": "\xa1" + strings.Repeat("s", 70_000) + "\x40",
		"00*16 ff*17":    strings.Repeat("\x00", 16) + strings.Repeat("\xff", 17),
	} {
		require.Equal(t, text, FormatHex([]byte(b)))
		parsed, err := parseHex(text)
		require.NoError(t, err)
		require.Equal(t, b, string(parsed))
	}
	for _, text := range []string{"7*2", "73*", "73*-1", "73*2*2", "73*9999999999"} {
		_, err := parseHex(text)
		require.Error(t, err, text)
	}
}
