//go:build interop

package interop

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestMain compiles the Java programs, and stops the shared brokers at the end.
func TestMain(m *testing.M) {
	if err := buildJava(); err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
		os.Exit(1)
	}
	defer stopSharedServers()
	m.Run()
}

func buildJava() error {
	for _, tool := range []string{"java", "javac", "mvn"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("the live tests need a Java development kit, 25 or later, and Maven 3.10 (%w)", err)
		}
	}
	if out, err := exec.Command("java/build.sh").CombinedOutput(); err != nil {
		return fmt.Errorf("java/build.sh: %w\n%s", err, out)
	}
	if out, err := exec.Command("java/old/build.sh", oldReleases()...).CombinedOutput(); err != nil {
		return fmt.Errorf("java/old/build.sh: %w\n%s", err, out)
	}
	return nil
}

// java returns the command for a Java main class.
func java(class string, args ...string) *exec.Cmd {
	program, options := javaFor(class)
	// These processes live for seconds: keep them small and quick to start.
	options = append(options, "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "interop."+class)
	return exec.Command(program, append(options, args...)...)
}

// buildProgram compiles the Go program in a directory, and returns its path. The program stays beside the Java classes,
// so that later tests need not link it again.
func buildProgram(t testing.TB, dir string) string {
	t.Helper()
	program := must(filepath.Abs(filepath.Join("java", "target", "go", filepath.Base(dir))))
	if out, err := exec.Command("go", "build", "-tags", "interop", "-o", program, "./"+dir).CombinedOutput(); err != nil {
		t.Fatalf("go build %s: %v\n%s", dir, err, out)
	}
	return program
}

// A peer is a process that ends with its test.
type peer struct {
	name   string
	log    *peerLog
	exited chan struct{} // closed when the process has ended
	err    error         // exit status, once exited is closed
	kill   func() error  // kills the process and waits for it
	done   bool          // it succeeded; do not log its output on failure
}

// guard runs a command in its process group, and kills the group when file 3 closes. This process
// has the other end of file 3, so a peer cannot outlive it, even after a panic, a timeout or a
// signal.
const guard = `(cat <&3 >/dev/null 2>&1; kill -KILL 0) >/dev/null 2>&1 & exec "$@" 3<&-`

// startPeer starts cmd in a new process group that the test kills at its end. Unless cmd has an
// output, the peer logs it, and the test prints the log on failure.
func startPeer(t testing.TB, name string, cmd *exec.Cmd) *peer {
	t.Helper()
	p := &peer{name: name, log: newPeerLog(), exited: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = p.log
	}
	cmd.Stderr = p.log
	held, line, err := os.Pipe()
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	cmd.ExtraFiles = []*os.File{held}
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Setpgid = true
	cmd.WaitDelay = time.Second
	cmd.Args = append([]string{"sh", "-c", guard, "sh", cmd.Path}, cmd.Args[1:]...)
	if cmd.Path, err = exec.LookPath("sh"); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	err = cmd.Start()
	held.Close()
	if err != nil {
		line.Close()
		t.Fatalf("%s did not start: %v", name, err)
	}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	p.kill = sync.OnceValue(func() error {
		// The process leads the group and the guard is in it, so the number cannot be reused before
		// both have ended.
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
		line.Close()
		<-p.exited
		return nil
	})
	t.Cleanup(func() {
		if err := p.kill(); err != nil {
			t.Errorf("%s could not be stopped: %v", name, err)
		}
		if t.Failed() && !p.done {
			t.Logf("log of %s:\n%s", name, p.log.tail())
		}
	})
	return p
}

// waitFor waits until the peer's log contains text.
func (p *peer) waitFor(t testing.TB, text string, limit time.Duration) {
	t.Helper()
	deadline := time.After(limit)
	for {
		written := p.log.next()
		if p.log.contains(text) {
			return
		}
		select {
		case <-written:
		case <-p.exited:
			t.Fatalf("%s ended before it was ready: %v", p.name, p.err)
		case <-deadline:
			t.Fatalf("%s was not ready in %v: no %q in its log", p.name, limit, text)
		}
	}
}

// finish waits for a peer to end.
func (p *peer) finish(limit time.Duration) error {
	select {
	case <-p.exited:
		p.done = p.err == nil
		return p.err
	case <-time.After(limit):
		return fmt.Errorf("not finished in %v", limit)
	}
}

// A peerLog holds the output of a peer.
type peerLog struct {
	mu      sync.Mutex
	text    bytes.Buffer
	written chan struct{} // closed by the next write
}

func newPeerLog() *peerLog { return &peerLog{written: make(chan struct{})} }

var _ io.Writer = (*peerLog)(nil)

func (l *peerLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.written)
	l.written = make(chan struct{})
	return l.text.Write(b)
}

func (l *peerLog) next() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written
}

func (l *peerLog) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Contains(l.text.Bytes(), []byte(text))
}

func (l *peerLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Count(l.text.Bytes(), []byte(text))
}

// tail returns the end of the log.
func (l *peerLog) tail() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	const most = 16 << 10
	b := l.text.Bytes()
	if len(b) > most {
		return "..." + string(b[len(b)-most:])
	}
	return string(b)
}

// givenPorts holds the results of freePort, whose brokers may not be listening yet.
var givenPorts sync.Map

// freePort returns a free port of 127.0.0.1 below those that the system assigns to clients.
func freePort(t testing.TB) int {
	t.Helper()
	const low, high = 20000, 32768
	for range 100 {
		port := low + rand.IntN(high-low)
		if _, given := givenPorts.LoadOrStore(port, true); given {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			l.Close()
			return port
		}
	}
	t.Fatalf("no free port on 127.0.0.1 from %d to %d", low, high-1)
	return 0
}
