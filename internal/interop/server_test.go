//go:build interop

package interop

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startLimit is how long a broker may take to start on a busy machine.
const startLimit = 5 * time.Minute

// quorumQueueSaved is ample time for RabbitMQ to write the name of a new quorum queue to disk.
const quorumQueueSaved = 3 * time.Second

// A server is a running broker. Its ports and its data outlast a restart.
type server struct {
	hostPort string // for AMQP, and for Artemis's core protocol
	openWire string // host and port, on ActiveMQ Classic

	launch  func(t testing.TB) *peer // returns when the broker listens
	process *peer

	// shell runs a script whose rabbitmqctl controls this broker, and returns its output. Only rabbitFrom sets it.
	shell func(t testing.TB, script string) string
}

// kill ends the broker as a crash would. RabbitMQ loses a quorum queue that was declared a moment
// before, with its accepted messages: wait for quorumQueueSaved first.
func (s *server) kill(t testing.TB) {
	t.Helper()
	require.NoError(t, s.process.kill())
}

// restart kills the broker if it runs, and runs it again until t ends.
func (s *server) restart(t testing.TB) {
	t.Helper()
	s.kill(t)
	s.process = s.launch(t)
}

// own starts a server for this test alone, which may kill and restart it.
func (b broker) own(t testing.TB) *server {
	t.Helper()
	s := b.configure(t)
	s.process = s.launch(t)
	return s
}

// shared returns the server that all tests share, and starts it if necessary. Tests must use
// destinations of their own.
func (b broker) shared(t testing.TB) *server {
	t.Helper()
	entry, _ := sharedServers.LoadOrStore(b.name, new(sharedServer))
	s := entry.(*sharedServer)
	s.once.Do(func() { s.server = b.own(lasting{t, s}) })
	require.NotNil(t, s.server, "%s did not start", b.name)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", b.name, s.process.log.tail())
		}
	})
	return s.server
}

// start returns the host and port of the shared server.
func (b broker) start(t testing.TB) string {
	t.Helper()
	return b.shared(t).hostPort
}

// sharedServers holds a *sharedServer by the name of its broker. TestMain stops them.
var sharedServers sync.Map

type sharedServer struct {
	*server
	once     sync.Once
	cleanups []func()
}

func stopSharedServers() {
	for _, s := range sharedServers.Range {
		for _, cleanup := range slices.Backward(s.(*sharedServer).cleanups) {
			cleanup()
		}
	}
}

// lasting is the test that starts a shared server. Its cleanups run after the last test.
type lasting struct {
	testing.TB
	shared *sharedServer
}

func (l lasting) Cleanup(f func())                { l.shared.cleanups = append(l.shared.cleanups, f) }
func (l lasting) Failed() bool                    { return l.shared.server == nil }
func (l lasting) Logf(format string, args ...any) { fmt.Printf(format+"\n", args...) }

func (l lasting) TempDir() string {
	dir, err := os.MkdirTemp("", "amqpjms-interop")
	require.NoError(l, err)
	l.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// embedded configures a broker that has a Java main class. The comment on each class lists its options.
func embedded(t testing.TB, class string, options ...string) *server {
	t.Helper()
	return embeddedAt(strconv.Itoa(freePort(t)), class, options...)
}

// embeddedAt is like embedded, for a broker whose port another must know in advance.
func embeddedAt(port, class string, options ...string) *server {
	return embeddedWith(nil, port, class, options...)
}

// embeddedWith is like embeddedAt, and also takes options for the JVM.
func embeddedWith(jvmOptions []string, port, class string, options ...string) *server {
	return &server{hostPort: "127.0.0.1:" + port, launch: func(t testing.TB) *peer {
		t.Helper()
		cmd := java(class, append([]string{port}, options...)...)
		cmd.Args = slices.Insert(cmd.Args, 1, jvmOptions...)
		_, err := cmd.StdinPipe() // it runs until standard input closes
		require.NoError(t, err)
		p := startPeer(t, class, cmd)
		p.waitFor(t, "READY "+port, startLimit)
		return p
	}}
}

func embeddedActiveMQ(t testing.TB, options ...string) *server {
	t.Helper()
	port := strconv.Itoa(freePort(t))
	s := embedded(t, "EmbeddedActiveMQ", append(options, "openwire="+port)...)
	s.openWire = "127.0.0.1:" + port
	return s
}
