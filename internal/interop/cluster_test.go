//go:build interop

package interop

import (
	"crypto/rand"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A cluster is a set of running servers of one product. They reach each other at fixed ports of
// 127.0.0.1, without discovery. Clients begin at the first.
type cluster struct {
	broker
	servers []*server

	announces      bool // the first server tells clients the address of the second
	separateStores bool // the messages of a dead server wait for its return
	keepsGroups    bool // a server never passes on a stored message that has a group
}

func (c cluster) url(i int) string { return c.urlAt("amqp", c.servers[i].hostPort) }

// serverAt returns the server with this host and port, or nil.
func (c cluster) serverAt(address string) *server {
	for _, s := range c.servers {
		if s.hostPort == address {
			return s
		}
	}
	return nil
}

// options returns what a Client of the first server needs to reach the others.
func (c cluster) options() (o amqpjms.ClientOptions) {
	if c.announces {
		o.Follow = func(address string) bool { return c.serverAt(address) != nil }
		return o
	}
	for i := 1; i < len(c.servers); i++ {
		o.Failover = append(o.Failover, c.url(i))
	}
	return o
}

func portOf(hostPort string) string {
	_, port, _ := net.SplitHostPort(hostPort)
	return port
}

func launchAll(t *testing.T, servers ...*server) []*server {
	t.Helper()
	for _, s := range servers {
		s.process = s.launch(t)
	}
	return servers
}

// awaitJoined waits until Java brokers have reached their partners.
func awaitJoined(t *testing.T, servers ...*server) {
	t.Helper()
	for _, s := range servers {
		s.process.waitFor(t, "JOINED", startLimit)
	}
}

// artemisAs configures an installed Artemis with one of the roles in ArtemisRole.java.
func artemisAs(role, port, otherPort, dir string) *server {
	b := installedArtemis()
	return embeddedAt(port, "EmbeddedArtemis", "role="+role, "other="+otherPort, "data="+dir, "login="+b.user+":"+b.password)
}

// startArtemisBackup starts a primary and its backup on a shared store.
func startArtemisBackup(t *testing.T) cluster {
	a, b, dir := strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t)), t.TempDir()
	servers := launchAll(t, artemisAs("PRIMARY", a, b, dir), artemisAs("BACKUP", b, a, dir))
	awaitJoined(t, servers...)
	return cluster{broker: installedArtemis(), servers: servers, announces: true}
}

// startArtemisRouter starts a broker that redirects all clients to the shared Artemis.
func startArtemisRouter(t *testing.T) cluster {
	target := installedArtemis().shared(t)
	router := artemisAs("ROUTER", strconv.Itoa(freePort(t)), portOf(target.hostPort), t.TempDir())
	awaitJoined(t, launchAll(t, router)...)
	return cluster{broker: installedArtemis(), servers: []*server{router, target}, announces: true}
}

// startArtemisCluster starts two brokers that move messages to where the consumers are.
//
// Artemis does not redistribute messages that have a group, even dead letters, and a Client does not fail back. So a service
// needs a consumer on every broker.
func startArtemisCluster(t *testing.T) cluster {
	a, b := strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	servers := launchAll(t, artemisAs("MEMBER", a, b, t.TempDir()), artemisAs("MEMBER", b, a, t.TempDir()))
	awaitJoined(t, servers...)
	return cluster{broker: installedArtemis(), servers: servers, separateStores: true, keepsGroups: true}
}

// startClassicNetwork starts two brokers with schedulers, and one duplex connector between them.
//
// While the bridge between two Classic brokers is down, Reply drops replies to the other side, and returns nil.
func startClassicNetwork(t *testing.T) cluster {
	a := embeddedActiveMQ(t, "defaults", "scheduler", "data="+t.TempDir())
	b := embeddedActiveMQ(t, "defaults", "scheduler", "data="+t.TempDir(), "network="+portOf(a.openWire))
	servers := launchAll(t, a, b)
	awaitJoined(t, b)
	return cluster{broker: installedActiveMQ(), servers: servers, separateStores: true}
}

// startRabbitCluster starts three nodes. Their epmd is a process of its own, so that any node may die.
func startRabbitCluster(t *testing.T) cluster {
	epmd, cookie := strconv.Itoa(freePort(t)), rand.Text()
	erlang := func(args ...string) *exec.Cmd {
		return rabbitCommand(t, append([]string{
			"LANG=C.UTF-8", "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=" + epmd,
			"RABBITMQ_CTL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
		}, args...)...)
	}
	startPeer(t, "epmd", erlang("epmd"))
	require.Eventually(t, func() bool { return erlang("epmd", "-names").Run() == nil }, patience, 50*time.Millisecond, "epmd")

	c := cluster{broker: installedRabbitMQ()}
	for i := range 3 {
		name, dir := "node"+strconv.Itoa(i), t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, ".erlang.cookie"), []byte(cookie), 0o400))
		c.servers = append(c.servers, launchAll(t, rabbitServer(t, func(ports ...string) *exec.Cmd {
			return rabbitCommand(t, "./rabbitmq.sh", dir, ports[0], ports[1], epmd, name)
		}))...)
		if i > 0 {
			join := erlang("HOME="+dir, "rabbitmqctl", "--longnames", "--node", name+"@127.0.0.1", "join_cluster", "node0@127.0.0.1")
			require.NoError(t, startPeer(t, "join_cluster", join).finish(startLimit))
		}
	}
	return c
}
