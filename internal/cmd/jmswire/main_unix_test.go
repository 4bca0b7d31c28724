//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// An error is a single line, whatever the name of the file. Windows allows no line break in a name.
func TestNameOfTwoLines(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a\nb\r")
	shown := strings.NewReplacer("\n", `\n`, "\r", `\r`).Replace(file)
	for _, command := range []string{"inspect", "groups"} {
		code, _, errs := jmswire("", command, file)
		require.Equal(t, 1, code)
		require.Equal(t, "jmswire: open "+shown+": no such file or directory\n", errs, command)
	}
	require.NoError(t, os.WriteFile(file, []byte("00"), 0o600))
	code, out, errs := jmswire("", "inspect", file)
	require.Equal(t, 1, code)
	require.Empty(t, out)
	require.Equal(t, "jmswire: "+shown+": amqpjms: message at byte 1: unexpected EOF\n", errs)
	require.NoError(t, os.WriteFile(file, []byte("00537740"), 0o600))
	code, out, errs = jmswire("", "inspect", file)
	require.Equal(t, 0, code)
	require.Empty(t, errs)
	require.Contains(t, out, shown+": message of 4 bytes\n")
}
