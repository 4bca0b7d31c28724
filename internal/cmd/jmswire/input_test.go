package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// succeeds runs the command, and returns its output.
func succeeds(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	code, out, errs := jmswire(stdin, args...)
	require.Zero(t, code, "%q: %s", args, errs)
	return out
}

// The results are those of testdata/pasted/README.md.
func TestPasted(t *testing.T) {
	files, _ := filepath.Glob(root + "pasted/[0-9a-z]*")
	require.NotEmpty(t, files)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		switch in := string(data); filepath.Base(file) {
		case "attach-frame.txt", "attach-wrapped.txt":
			require.Equal(t, 1, strings.Count(succeeds(t, in, "link"), "\n  selector "), file)
			require.Equal(t, 2, strings.Count(succeeds(t, in+"\n"+in, "link"), "\n  selector "), file)
		case "link-escape.hex":
			require.Contains(t, succeeds(t, in, "link"), `selector       "a='\x1b[31m'"`)
			require.NotContains(t, succeeds(t, in, "link"), "\x1b")
		case "trailing-space.trace":
			want := succeeds(t, strings.ReplaceAll(in, " \n", "\n"), "groups")
			require.Equal(t, want, succeeds(t, in, "groups"))
			require.Equal(t, want, succeeds(t, "\ufeff"+strings.ReplaceAll(in, "\n", "\r"), "groups"))
		case "empty.txt":
			for _, args := range []string{"inspect", "inspect -lines", "select TRUE", "link"} {
				code, out, errs := jmswire(in, strings.Fields(args)...)
				require.Equal(t, 1, code, args)
				require.Equal(t, "jmswire: standard input: empty input\n", out+errs, args)
			}
		default:
			require.Regexp(t, `(?s)message of 29 bytes.*type +text.*body +string "hello"`, succeeds(t, "", "inspect", file))
			require.Contains(t, succeeds(t, "", "select", "JMSMessageID = 'ID:1'", file), ": selected: true")
		}
	}
}

func TestMessagePerLineInEachForm(t *testing.T) {
	for _, line := range []string{"AFN1oAFh", "[0 83 117 160 1 97]", `b'\x00Su\xa0\x01a'`, transfer + "005375a00161"} {
		require.Equal(t, 2, strings.Count(succeeds(t, line+"\n"+line, "inspect"), "message of 6 bytes"), line)
	}
}

func TestFormFlag(t *testing.T) {
	_, _, errs := jmswire("AFN5RQ==", "inspect", "-form", "base64")
	require.Contains(t, errs, "unknown section descriptor 0x79")
}

func TestEmptySequenceIsEmptyArray(t *testing.T) {
	require.Contains(t, succeeds(t, "00537645", "inspect", "-json"), `"body":{"t":"list","v":[]}`)
}
