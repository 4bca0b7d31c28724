package boltqueue

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A limit on the size of files stands in for the full disk. It would also hit the log of go test, so the test runs
// in a process of its own.
func TestFirstOpenOnAFullDiskLeavesNoFile(t *testing.T) {
	if os.Getenv("BOLTQUEUE_ALONE") == "" {
		t.Setenv("BOLTQUEUE_ALONE", "1")
		output, err := exec.Command(os.Args[0], "-test.run", t.Name()).CombinedOutput()
		require.NoError(t, err, "%s", output)
		return
	}
	dir, config := t.TempDir(), Config{Damaged: func(*DamageError) {}}
	var usual syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 10_000, Max: usual.Max}))
	_, err := Open(filepath.Join(dir, "queues.db"), config)
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual))
	require.ErrorIs(t, err, syscall.EFBIG)
	require.Empty(t, must(os.ReadDir(dir)))

	require.NoError(t, must(Open(filepath.Join(dir, "queues.db"), config)).Close())
	require.Len(t, must(os.ReadDir(dir)), 1)
}
