//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// TestRabbitMQ runs the features and the census on two versions of RabbitMQ, from Debian packages, and the consumer
// timeout on the newer one. See README.md.
//
// On RabbitMQ, Dial times out if IdleTimeout is below 2 s. A message over 16 MiB fails with ErrNotSent. A message that omits
// durable is durable in 4.0 and 4.1, but not in 4.2 or 4.3. A Producer.UserID other than the connection's user ends the
// session, and the send's outcome is unknown, although a user tagged impersonator may send any user id (untested). Request
// needs 4.1, which is itself untested. From 4.4, a client whose product property contains "jms", such as Qpid JMS, cannot
// send to topics, and the Client sends no product by default.
//
// After a quorum queue's node was killed, RabbitMQ 4.2.5 can forget a session that had just begun to send. Every send or
// dead letter to that queue then times out. No accepted message is lost. The workaround is to dial a new Client, and to
// repeat the failed sends with the same ids.
func TestRabbitMQ(t *testing.T) {
	versions := []broker{rabbitMQ("4.0", "trixie"), rabbitMQ("4.3", "sid")}
	for _, b := range versions {
		t.Run("census-"+b.name, func(t *testing.T) { takeCensus(t, b) })
	}
	t.Run("consumer-timeout", func(t *testing.T) { checkConsumerTimeout(t, versions[1]) })
	t.Run("listing", func(t *testing.T) { checkListingOfNewQuorumQueues(t, versions[1]) })
	onEach(t, versions...)
}

const rabbit = "RabbitMQ"

// rabbitMQ returns the version of RabbitMQ in a Debian suite.
func rabbitMQ(version, suite string) broker {
	peer := amqpjms.RabbitMQ()
	peer.TemporaryQueues = version != "4.0"
	return broker{
		name:         "R" + version,
		product:      rabbit,
		version:      version + ".",
		configure:    func(t testing.TB) *server { return debianRabbitMQ(t, suite) },
		peer:         peer,
		jmsAddresses: true,
		declared:     true,
	}
}

// runRabbitMQ runs a broker in directory $0, on ports $1 (AMQP), $2 and $3. It removes its data and
// mounts at the end.
const runRabbitMQ = `
mount -t tmpfs tmpfs "$0/var/lib/rabbitmq" &&
mount -t tmpfs tmpfs "$0/tmp" &&
exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 HOME=/var/lib/rabbitmq \
	RABBITMQ_USE_LONGNAME=true RABBITMQ_NODENAME=interop@127.0.0.1 \
	RABBITMQ_NODE_IP_ADDRESS=127.0.0.1 RABBITMQ_NODE_PORT="$1" \
	RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="-kernel inet_dist_use_interface {127,0,0,1}" RABBITMQ_DIST_PORT="$2" \
	ERL_EPMD_ADDRESS=127.0.0.1 ERL_EPMD_PORT="$3" \
	RABBITMQ_LOGS=- RABBITMQ_LOG=warning \
	/usr/lib/rabbitmq/bin/rabbitmq-server`

func debianRabbitMQ(t testing.TB, suite string) *server {
	t.Helper()
	root := debian(t, suite)
	return rabbitServer(t, func(ports ...string) *exec.Cmd {
		return isolated(append([]string{"--mount-proc=" + filepath.Join(root, "proc"), "sh", "-c", runRabbitMQ, root}, ports...)...)
	})
}

// installedRabbitMQ is the rabbitmq-server that .ci/install puts in the cache, or else that of PATH.
func installedRabbitMQ() broker {
	b := rabbitMQ("4.2", "")
	b.configure = func(t testing.TB) *server { return rabbitFrom(t, filepath.Join(cache(t), "rabbitmq"), t.TempDir()) }
	return b
}

// rabbitFrom configures the RabbitMQ that is installed in programs, with its files in dir.
func rabbitFrom(t testing.TB, programs, dir string) *server {
	var epmdPort string
	s := rabbitServer(t, func(ports ...string) *exec.Cmd {
		epmdPort = ports[2]
		return commandFrom(programs, append([]string{"./rabbitmq.sh", dir}, ports...)...)
	})
	s.shell = func(t testing.TB, script string) string {
		t.Helper()
		p := startPeer(t, script, commandFrom(programs,
			"LANG=C.UTF-8", "HOME="+dir, "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+epmdPort,
			"RABBITMQ_CTL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
			"sh", "-ec", `rabbitmqctl() { command rabbitmqctl --longnames --node interop@127.0.0.1 "$@"; }; `+script))
		if err := p.finish(startLimit); err != nil {
			t.Fatal(err)
		}
		return p.log.tail()
	}
	return s
}

// rabbitCommand returns a command that finds the programs of installedRabbitMQ. As for env(1), the
// arguments may begin with variables.
func rabbitCommand(t testing.TB, args ...string) *exec.Cmd {
	return commandFrom(filepath.Join(cache(t), "rabbitmq"), args...)
}

// commandFrom is like rabbitCommand, for the programs that are installed in a directory.
func commandFrom(dir string, args ...string) *exec.Cmd {
	path := filepath.Join(dir, "bin") + string(os.PathListSeparator) + os.Getenv("PATH")
	return exec.Command("env", append([]string{"PATH=" + path}, args...)...)
}

// rabbitServer configures a broker whose command takes the ports of AMQP, distribution and epmd.
func rabbitServer(t testing.TB, command func(ports ...string) *exec.Cmd) *server {
	t.Helper()
	ports := []string{strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))}
	return &server{hostPort: "127.0.0.1:" + ports[0], launch: func(t testing.TB) *peer {
		t.Helper()
		p := startPeer(t, rabbit, command(ports...))
		p.waitFor(t, " completed with ", startLimit)
		return p
	}}
}

// isolated returns a command in new pid and mount namespaces: its background processes and mounts
// end with it.
func isolated(args ...string) *exec.Cmd {
	return exec.Command("unshare", append([]string{"--mount", "--pid", "--fork", "--kill-child"}, args...)...)
}

// debian returns a directory with the RabbitMQ of a Debian suite. The first call creates it.
func debian(t testing.TB, suite string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("RabbitMQ is installed in a folder of its own, which only root may do")
	}
	for _, tool := range []string{"debootstrap", "unshare", "chroot"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Fatalf("RabbitMQ is installed in a folder of its own, which needs Debian's debootstrap: install it (%v)", err)
		}
	}
	root := filepath.Join(cache(t), suite)
	if _, err := os.Stat(root); err == nil {
		return root
	}
	// Under its own name only when it is whole.
	unfinished := root + ".new"
	if err := os.RemoveAll(unfinished); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(unfinished, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Logf("installing the RabbitMQ of Debian %s in %s", suite, root)
	cmd := isolated("debootstrap", "--variant=minbase", "--include=rabbitmq-server", suite, unfinished)
	if err := startPeer(t, "debootstrap "+suite, cmd).finish(10 * time.Minute); err != nil {
		t.Fatalf("debootstrap %s: %v", suite, err)
	}
	packages, err := filepath.Glob(filepath.Join(unfinished, "var/cache/apt/archives/*.deb"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range packages {
		if err := os.Remove(p); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(unfinished, root); err != nil {
		t.Fatal(err)
	}
	return root
}

// cache returns the directory for downloads.
func cache(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("INTEROP_CACHE"); dir != "" {
		return dir
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "amqpjms-interop")
}

// management is RabbitMQ's management node "/management": a pair of links of the
// same name, requests on one of them, answers on the other.
type management struct {
	conn     *amqp.Conn
	requests *amqp.Sender
	answers  *amqp.Receiver
}

// manage opens the management links of a broker on a separate connection.
//
// RabbitMQ ends the session if a request arrives before the credit for its answer. go-amqp issues a
// new receiver's credit in the background, so the first request may be too early and is repeated.
// Each attempt has a new connection, because RabbitMQ 4.0 may not answer a begin on a channel that
// was just in use.
func manage(t testing.TB, b broker, hostPort string) *management {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		m, err := pair(ctx, b.connect(t, hostPort))
		if err == nil {
			err = m.declareQueue(ctx, "interop", "classic")
		}
		if err == nil {
			return m
		}
		var ended *amqp.SessionError
		if !errors.As(err, &ended) || ended.RemoteErr == nil || ended.RemoteErr.Condition != amqp.ErrCondPreconditionFailed {
			t.Fatalf("management of %s: %v", b.product, err)
		}
	}
}

func pair(ctx context.Context, c *client) (*management, error) {
	const node, name = "/management", "management"
	properties := map[string]any{"paired": true}
	// More credit than there are queues to declare.
	answers, err := c.session.NewReceiver(ctx, node, &amqp.ReceiverOptions{
		Name: name, TargetAddress: node, Properties: properties, Credit: 1000,
	})
	if err != nil {
		return nil, err
	}
	requests, err := c.session.NewSender(ctx, node, &amqp.SenderOptions{
		Name: name, SourceAddress: node, Properties: properties, SettlementMode: amqp.SenderSettleModeSettled.Ptr(),
	})
	if err != nil {
		return nil, err
	}
	return &management{conn: c.conn, requests: requests, answers: answers}, nil
}

// declareQueue declares a classic or quorum queue.
func (m *management) declareQueue(ctx context.Context, name, queueType string) error {
	return m.declare(ctx, name, map[string]any{"x-queue-type": queueType})
}

// declare declares a durable queue.
func (m *management) declare(ctx context.Context, name string, arguments map[string]any) error {
	return m.call(ctx, "PUT", "/queues/"+name, map[string]any{"durable": true, "arguments": arguments})
}

func (m *management) call(ctx context.Context, verb, to string, body map[string]any) error {
	replyTo := "$me"
	request := &amqp.Message{
		Properties: &amqp.MessageProperties{MessageID: to, To: &to, Subject: &verb, ReplyTo: &replyTo},
		Value:      body,
	}
	if err := m.requests.Send(ctx, request, nil); err != nil {
		return err
	}
	answer, err := m.answers.Receive(ctx, nil)
	if err != nil {
		return err
	}
	if err := m.answers.AcceptMessage(ctx, answer); err != nil {
		return err
	}
	if code := answer.Properties.Subject; code == nil || !strings.HasPrefix(*code, "20") {
		return fmt.Errorf("answered %v", answer.Value)
	}
	return nil
}
