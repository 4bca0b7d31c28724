package paired

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadSettings(t *testing.T) {
	read := func(env map[string]string) (Settings, error) {
		return ReadSettings(func(name string) string { return env[name] })
	}
	s, err := read(nil)
	require.NoError(t, err)
	require.True(t, s.Rows.MatchString("any row"))
	require.Equal(t, []int{7, 200}, []int{s.Rounds, s.Scaled(200)})

	s, err = read(map[string]string{"ROWS": "MiB", "ROUNDS": "3", "SCALE": "0.25"})
	require.NoError(t, err)
	require.False(t, s.Rows.MatchString("send, 256 B"))
	require.Equal(t, []int{3, 50, 1}, []int{s.Rounds, s.Scaled(200), s.Scaled(2)})

	for _, bad := range [][2]string{{"ROWS", "("}, {"ROUNDS", "0"}, {"ROUNDS", "few"}, {"SCALE", "0"}, {"SCALE", "NaN"}, {"SCALE", "Inf"}} {
		_, err := read(map[string]string{bad[0]: bad[1]})
		require.ErrorContains(t, err, bad[0], bad[1])
	}
}
