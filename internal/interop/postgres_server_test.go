//go:build interop

package interop

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A postgres is a PostgreSQL server of one test. Its port and its data outlast a restart.
type postgres struct {
	t              *testing.T
	bin, dir       string
	port, password string
	owner          *syscall.Credential // nil unless the test runs as root, which PostgreSQL refuses to do
	stop           func(os.Signal)     // SIGINT is a clean shutdown, and SIGQUIT is like a crash
}

func startPostgres(t *testing.T) *postgres {
	dir, err := os.MkdirTemp("", "amqpjms-postgres") // another user cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(dir)) })
	db := &postgres{t: t, bin: postgresBin(t), dir: dir, port: strconv.Itoa(freePort(t)), password: rand.Text()}
	passwordFile := filepath.Join(dir, "password")
	require.NoError(t, os.WriteFile(passwordFile, []byte(db.password), 0o600))
	if os.Geteuid() == 0 {
		const nobody = 65534
		db.owner = &syscall.Credential{Uid: nobody, Gid: nobody}
		require.NoError(t, os.Chown(dir, nobody, nobody))
		require.NoError(t, os.Chown(passwordFile, nobody, nobody))
	}
	outputOf(t, db.command("initdb", "-D", "data", "-U", "shop", "-A", "scram-sha-256", "--pwfile", passwordFile, "-E", "UTF8", "--no-sync"))
	db.start()
	return db
}

// postgresBin returns the directory of PostgreSQL's programs, which Debian keeps out of PATH.
func postgresBin(t *testing.T) string {
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(debian) > 0 {
		return filepath.Dir(debian[len(debian)-1])
	}
	initdb, err := exec.LookPath("initdb")
	require.NoError(t, err, "this test needs PostgreSQL 13 or later, which .ci/install gets")
	return filepath.Dir(initdb)
}

func (db *postgres) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(db.bin, program), args...)
	cmd.Dir, cmd.Env = db.dir, []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: db.owner}
	return cmd
}

func (db *postgres) start() {
	cmd := db.command("postgres", "-D", "data", "-h", "127.0.0.1", "-p", db.port, "-k", "")
	p := startPeer(db.t, "PostgreSQL", cmd)
	db.stop = func(signal os.Signal) {
		_ = cmd.Process.Signal(signal) // it may have stopped already
		<-p.exited
	}
	db.t.Cleanup(func() { db.stop(syscall.SIGQUIT) }) // SIGKILL would leave its shared memory behind
	p.waitFor(db.t, "ready to accept connections", startLimit)
}

func (db *postgres) url() string {
	return "postgres://shop:" + db.password + "@127.0.0.1:" + db.port + "/postgres?sslmode=disable"
}

// psql returns a command for PostgreSQL's own client, so that this module needs no driver.
func (db *postgres) psql(args ...string) *exec.Cmd {
	return db.command("psql", append(args, "--no-psqlrc", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", db.url())...)
}

// query runs SQL, and returns a line for each row, with "|" between the columns.
func (db *postgres) query(sql string) string {
	db.t.Helper()
	return outputOf(db.t, db.psql("-c", sql))
}

// await repeats a query until it has this result.
func (db *postgres) await(sql, want string) {
	db.t.Helper()
	awaitResult(db.t, sql, want, func() string { return db.query(sql) })
}

// awaitResult is like require.Eventually, but get may fail the test.
func awaitResult(t *testing.T, what, want string, get func() string) {
	t.Helper()
	ctx := limitedTo(t, 6*patience)
	for got := get(); got != want; got = get() {
		require.NoError(t, ctx.Err(), "%s: got %s, want %s", what, got, want)
		time.Sleep(100 * time.Millisecond)
	}
}

// lock runs a statement in a transaction that stays open, so that a program stops at a known row.
func (db *postgres) lock(sql string) (rollBack func()) {
	cmd := db.psql()
	input, err := cmd.StdinPipe()
	require.NoError(db.t, err)
	p := startPeer(db.t, "psql", cmd)
	fmt.Fprintf(input, "BEGIN; %s; SELECT 'locked';\n", sql)
	p.waitFor(db.t, "locked", 3*patience)
	return func() { input.Close() }
}

// awaitBlocked waits until a program has reached a locked row.
func (db *postgres) awaitBlocked() {
	db.t.Helper()
	db.await("SELECT count(*) FROM pg_locks WHERE NOT granted", "1")
}

// outputOf runs a command that must succeed.
func outputOf(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", cmd, out)
	return strings.TrimSpace(string(out))
}
