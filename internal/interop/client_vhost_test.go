//go:build interop

package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// requirePathIsVirtualHost sends by a URL with the path /shop, and finds the message under hostName
// and not in the default virtual host.
func requirePathIsVirtualHost(t *testing.T, b broker, url, hostName string) {
	q := b.node(t, "queue", amqpjms.Queue.Named("orders"))
	send := func(c service, text string) {
		_, err := c.Send(patiently(t), amqpjms.Producer{Destination: q.destination, Mode: b.onlyMode}, amqpjms.NewText(text))
		require.NoError(t, err)
	}
	send(dialService(t, url+"/shop", amqpjms.ClientOptions{}), "for the shop")
	other := dialService(t, url, amqpjms.ClientOptions{})
	send(other, "for the default")
	other.mailbox(t, q.consumer()).expect(t, "for the default")
	shop := dialService(t, url, amqpjms.ClientOptions{Conn: amqp.ConnOptions{HostName: hostName}})
	shop.mailbox(t, q.consumer()).expect(t, "for the shop")
}

func TestClientVirtualHostAtRabbitMQ(t *testing.T) {
	const definitions = `{
		"vhosts": [{"name": "/"}, {"name": "shop"}],
		"users": [{"name": "all", "password": "secret", "tags": []}, {"name": "clerk", "password": "secret", "tags": []}],
		"permissions": [
			{"user": "all", "vhost": "/", "configure": ".*", "read": ".*", "write": ".*"},
			{"user": "all", "vhost": "shop", "configure": ".*", "read": ".*", "write": ".*"},
			{"user": "clerk", "vhost": "shop", "configure": ".*", "read": ".*", "write": ".*"}],
		"queues": [
			{"name": "orders", "vhost": "/", "durable": true, "auto_delete": false, "arguments": {}},
			{"name": "orders", "vhost": "shop", "durable": true, "auto_delete": false, "arguments": {}}]}`
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "definitions.json")
	require.NoError(t, os.WriteFile(file, []byte(definitions), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte("load_definitions = "+file+"\n"), 0o600))
	s := rabbitServer(t, func(ports ...string) *exec.Cmd {
		cmd := exec.Command("./rabbitmq.sh", append([]string{dir}, ports...)...)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Join(cache(t), "rabbitmq", "bin")+string(os.PathListSeparator)+os.Getenv("PATH"))
		return cmd
	})
	s.launch(t)
	all, clerk := "amqp://all:secret@"+s.hostPort, "amqp://clerk:secret@"+s.hostPort
	requirePathIsVirtualHost(t, installedRabbitMQ(), all, "vhost:shop")
	for _, url := range []string{clerk + "/shop", clerk + "?amqp.vhost=vhost:shop", all + "/%2F"} {
		require.True(t, dialService(t, url, amqpjms.ClientOptions{}).Connected(), url)
	}
	require.True(t, dialService(t, all, amqpjms.ClientOptions{Conn: amqp.ConnOptions{HostName: "mq.example.com"}}).Connected())
	_, ignored := amqpjms.Dial(patiently(t), all, &amqpjms.ClientOptions{Conn: amqp.ConnOptions{HostName: "shop"}})
	require.ErrorContains(t, ignored, "default virtual host")
	for _, url := range []string{all + "/missing", clerk + "/%2F"} {
		_, err := amqpjms.Dial(patiently(t), url, nil)
		t.Log(err)
		require.ErrorContains(t, err, "virtual host", url)
	}
	_, err := amqpjms.Dial(patiently(t), "amqps://"+s.hostPort, nil)
	require.ErrorContains(t, err, "amqp instead of amqps")
}

// On its first port the broker takes an unknown name for its default virtual host, and on its second
// it refuses one.
//
// A virtual host in the URL works only if Broker-J's port keeps its default nameAlias. With such a URL, the broker may log a
// failed attempt before Dial succeeds, unless ClientOptions.Peer is BrokerJ().
func TestClientVirtualHostAtBrokerJ(t *testing.T) {
	const configuration = `{
		"name": "broker", "modelVersion": "8.0",
		"authenticationproviders": [{"name": "anonymous", "type": "Anonymous"}],
		"ports": [
			{"name": "lenient", "port": %s, "type": "AMQP", "bindingAddress": "127.0.0.1", "authenticationProvider": "anonymous",
				"virtualhostaliases": [{"name": "name", "type": "nameAlias"},
					{"name": "rest", "type": "patternMatchingAlias", "pattern": ".*", "priority": 5000, "virtualHostNode": "default"}]},
			{"name": "strict", "port": %s, "type": "AMQP", "bindingAddress": "127.0.0.1", "authenticationProvider": "anonymous",
				"virtualhostaliases": [{"name": "name", "type": "nameAlias"}]}],
		"virtualhostnodes": [
			{"name": "default", "type": "Memory", "virtualHostInitialConfiguration": %[3]q},
			{"name": "shop", "type": "Memory", "virtualHostInitialConfiguration": %[3]q}]}`
	const host = `{"type": "Memory", "queues": [{"name": "orders"}]}`
	t.Parallel()
	lenient, strict := strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	startBrokerJWith(t, lenient, fmt.Appendf(nil, configuration, lenient, strict, host))

	requirePathIsVirtualHost(t, brokerJ(), "amqp://127.0.0.1:"+lenient, "shop")
	require.True(t, dialService(t, "amqp://127.0.0.1:"+strict+"/shop?jms.clientID=clerk", amqpjms.ClientOptions{}).Connected())
	_, err := amqpjms.Dial(patiently(t), "amqp://127.0.0.1:"+strict+"/missing", nil)
	t.Log(err)
	require.ErrorContains(t, err, "missing")
	_, err = amqpjms.Dial(patiently(t), "amqp://127.0.0.1:"+strict, nil) // a name that is not its own, as behind a load balancer
	t.Log(err)
	require.ErrorContains(t, err, "such as /default")
	require.True(t, dialService(t, "amqp://127.0.0.1:"+strict+"/default", amqpjms.ClientOptions{}).Connected())
	_, err = amqpjms.Dial(patiently(t), "amqps://127.0.0.1:"+strict, nil)
	require.ErrorContains(t, err, "amqp instead of amqps")
}
