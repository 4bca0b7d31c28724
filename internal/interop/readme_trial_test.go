//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// The README's three commands bring a Java requester its reply from Go. The test changes only their port.
func TestReadmeTrial(t *testing.T) {
	t.Parallel()
	const clone = "../.."
	port := strconv.Itoa(freePort(t))
	onOwnPort := func(text string) string {
		require.Contains(t, text, "5672")
		return strings.ReplaceAll(text, "5672", port)
	}
	recipe := func(target string) *exec.Cmd {
		// TestMain has built interop-java.
		printed := must(exec.Command("make", "-C", clone, "--no-print-directory", "-n", "-o", "interop-java", target).Output())
		cmd := exec.Command("sh", "-ec", onOwnPort(string(printed)))
		cmd.Dir = clone
		return cmd
	}
	replier := filepath.Join(t.TempDir(), "replier")
	require.NoError(t, os.WriteFile(replier+".go", []byte(onOwnPort(pageAt(clone+"/internal/cmd/replier/main.go"))), 0o600))
	outputOf(t, exec.Command("go", "build", "-o", replier, replier+".go"))

	broker := recipe("broker")
	must(broker.StdinPipe()) // it runs until standard input closes
	startPeer(t, "make broker", broker).waitFor(t, "READY", startLimit)
	startPeer(t, "the replier", exec.Command(replier))

	// make ask waits only 10 s, so first wait until the replier answers.
	client, err := amqpjms.Dial(patiently(t), "amqp://127.0.0.1:"+port, nil)
	require.NoError(t, err)
	defer client.Close(patiently(t))
	_, err = client.Request(patiently(t), amqpjms.Producer{Destination: amqpjms.Queue.Named("prices")}, amqpjms.NewText("plums"))
	require.NoError(t, err)

	require.Regexp(t, `replied ID:.*: apples costs 42 EUR`, outputOf(t, recipe("ask")))
}
