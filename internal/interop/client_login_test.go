//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// startBrokerJWith starts a Broker-J with a configuration of the test's own, which must have this port.
func startBrokerJWith(t *testing.T, port string, configuration []byte) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "interop"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "interop", "broker-j.json"), configuration, 0o600))
	cmd := java("EmbeddedBrokerJ", port)
	cmd.Args = slices.Insert(cmd.Args, 1, "-Xbootclasspath/a:"+dir) // before the usual configuration
	_, err := cmd.StdinPipe()                                       // it runs until standard input closes
	require.NoError(t, err)
	startPeer(t, "EmbeddedBrokerJ", cmd).waitFor(t, "READY "+port, startLimit)
}

// Without TLS, neither provider offers PLAIN. Broker-J's initial configuration has one of the type Plain.
//
// Broker-J offers PLAIN only over TLS, and go-amqp lacks SCRAM, so plain amqp.Dial fails with "no supported auth mechanism".
// The ways out are amqps:// and the Client. SCRAM needs a user and password in printable ASCII, has no channel binding, and
// does not encrypt messages. With amqp.saslMechanisms=SCRAM-SHA-256,PLAIN, the Client can use either mechanism, and prefers
// SCRAM. Without TLS, anyone who impersonates the broker can obtain the password by offering PLAIN, unless
// amqp.saslMechanisms excludes PLAIN.
func TestClientLogsInWithSCRAMAtBrokerJ(t *testing.T) {
	const configuration = `{
		"name": "broker", "modelVersion": "8.0",
		"authenticationproviders": [
			{"name": "scram", "type": "SCRAM-SHA-256", "users": %[6]s},
			{"name": "plain", "type": "Plain", "users": %[3]s}],
		"ports": [
			{"name": "scram", "port": %[1]s, "type": "AMQP", "bindingAddress": "127.0.0.1", "authenticationProvider": "scram", "virtualhostaliases": %[4]s},
			{"name": "plain", "port": %[2]s, "type": "AMQP", "bindingAddress": "127.0.0.1", "authenticationProvider": "plain", "virtualhostaliases": %[4]s}],
		"virtualhostnodes": [{"name": "shop", "type": "Memory", "virtualHostInitialConfiguration": %[5]q}]}`
	const (
		users   = `[{"name": "clerk", "type": "managed", "password": "hunter2"}, {"name": "cn=a,o=b", "type": "managed", "password": "x=1, y"}]`
		aliases = `[{"name": "name", "type": "nameAlias"}]`
		host    = `{"type": "Memory", "queues": [{"name": "orders"}]}`

		// The same passwords as the SCRAM provider stores them: salt, stored key, server key and iterations.
		// Python's hashlib has computed the keys.
		hashed = `[
			{"name": "clerk", "type": "managed", "password": "c2FsdA==,,fh4CAB6/A6O4+VZWGkbvoLEOxfZ7/7EflpDX8uFLdeI=,nzckszM6AJb2+heSDW1B/mJNNA9uVNXfsZLK+Uf3nkk=,4096"},
			{"name": "cn=a,o=b", "type": "managed", "password": "c2FsdA==,,ihtaocgRTn7lnK5MJhcmE8cZVIvWJdUaV6UFtGFtqEA=,sR5C7ani/jUGNTuA21hskMZjKc9ENJ2UdT5758zVVhM=,4096"}]`
	)
	t.Parallel()
	scram, plain := strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	startBrokerJWith(t, scram, fmt.Appendf(nil, configuration, scram, plain, users, aliases, host, hashed))

	for provider, port := range map[string]string{"SCRAM-SHA-256": scram, "Plain": plain} {
		t.Run(provider, func(t *testing.T) {
			proxy := startFaultProxy(t, "127.0.0.1:"+port, withoutTaps)
			at := proxy.hostPort + "/shop"
			password := amqp.ConnOptions{SASLType: amqp.SASLTypePlain("cn=a,o=b", "x=1, y")}
			_, err := amqp.Dial(patiently(t), "amqp://"+proxy.hostPort, &password)
			require.ErrorContains(t, err, "no supported auth mechanism", "PLAIN is on offer")

			s := dialService(t, "amqp://clerk:hunter2@"+at, amqpjms.ClientOptions{})
			proxy.cut()
			s.awaitLog(t, "connected again")
			orders := amqpjms.Queue.Named("orders")
			s.send(t, amqpjms.Producer{Destination: orders, Mode: brokerJ().onlyMode}, amqpjms.NewText("after the cut"))
			other := dialService(t, "amqp://"+at, amqpjms.ClientOptions{Conn: password})
			other.mailbox(t, amqpjms.Consumer{Destination: orders}).expect(t, "after the cut")
			require.False(t, s.log.contains("hunter2"))

			for _, user := range []string{"clerk:hunter22@", "nobody:hunter2@"} {
				_, err = amqpjms.Dial(patiently(t), "amqp://"+user+at, nil)
				require.ErrorIs(t, err, amqpjms.ErrUnauthorized)
				require.NotContains(t, err.Error(), "hunter2")
			}
			_, err = amqpjms.Dial(patiently(t), "amqp://"+at, nil)
			t.Log(err)
			require.ErrorContains(t, err, `"SCRAM-SHA-256"`)
			require.ErrorContains(t, err, "give a user and a password")
		})
	}
}
