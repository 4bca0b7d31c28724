//go:build interop

package interop

import (
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/testkit/testsize"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestClusterBackup kills an Artemis primary. Clients that know only its URL reach the backup if
// Follow allows it.
func TestClusterBackup(t *testing.T) {
	c := startArtemisBackup(t)
	primary, backup := c.servers[0], c.servers[1]
	withoutFollow := dialService(t, c.url(0), amqpjms.ClientOptions{})
	withBothURLs := dialService(t, c.url(0), amqpjms.ClientOptions{Failover: []string{c.url(1)}})
	admin := administerArtemis(t, c.dial(t, primary.hostPort))
	early, earlyInFull := admin.misplaceQueue("early")
	late, lateInFull := admin.misplaceQueue("late")
	withBothURLs.requireRefused(t, early, earlyInFull)

	ledgerAcrossFailover(t, c, "classic")

	awaitMove(t, withBothURLs.Client, primary)
	withBothURLs.requireRefused(t, late, lateInFull) // so the ledger's Clients have had their names checked on both brokers
	withoutFollow.awaitLog(t, "Follow")
	withoutFollow.awaitLog(t, backup.hostPort)
	status := withoutFollow.Status()
	assert.Error(t, status.Err)
	assert.Equal(t, primary.hostPort, status.Address)
}

// TestClusterRouter dials an Artemis that redirects its clients.
func TestClusterRouter(t *testing.T) {
	c := startArtemisRouter(t)
	target := c.servers[1]

	for name, options := range map[string]amqpjms.ClientOptions{
		"allowed by Follow": c.options(),
		"configured":        {Failover: []string{c.url(1)}},
	} {
		t.Run(name, func(t *testing.T) {
			direct := c.dial(t, target.hostPort)
			q, routed := direct.queue(t, rand.Text()), dialService(t, c.url(0), options)
			assert.Equal(t, target.hostPort, routed.Status().Address)
			routed.sendTexts(t, q, "routed")
			assert.Equal(t, "routed", textIn(direct.receive(t, q).view))
		})
	}

	for name, follow := range map[string]func(string) bool{
		"without Follow":    nil,
		"refused by Follow": func(string) bool { return false },
	} {
		t.Run(name, func(t *testing.T) {
			log := newPeerLog()
			_, err := amqpjms.Dial(patiently(t), c.url(0), &amqpjms.ClientOptions{Follow: follow, Logger: slog.New(slog.NewTextHandler(log, nil))})
			require.Error(t, err)
			said := err.Error() + "\n" + log.tail()
			assert.Contains(t, said, "Follow")
			assert.Contains(t, said, target.hostPort)
			assert.NotContains(t, said, c.password)
		})
	}
}

// TestClusterLongLedger runs the ledger on the clusters in which every broker serves clients.
//
// In a cluster, one group's messages can go to several consumers. On Artemis, that happens unless the brokers have grouping
// handlers. In a Classic network, it happens unless all of the group's producers use one broker. After a failover, newer
// messages overtake those on the dead broker.
func TestClusterLongLedger(t *testing.T) {
	t.Run("ART", func(t *testing.T) { ledgerAcrossFailover(t, startArtemisCluster(t), "classic") })
	t.Run("AMQ", func(t *testing.T) { ledgerAcrossFailover(t, startClassicNetwork(t), "classic") })
	t.Run("quorum", func(t *testing.T) { ledgerAcrossFailover(t, startRabbitCluster(t), "quorum") })
}

// ledgerAcrossFailover accounts for every message while the broker of both Clients dies.
func ledgerAcrossFailover(t *testing.T, c cluster, queueType string) {
	r := startLedger(t, c, queueType, testsize.Pick(3000, 100_000), testsize.Pick(100, 1000))
	defer r.with(func() { r.audit(t) })
	r.sendThrough([]ledgerFault{r.failOver})
	r.finish()
}

// awaitMove waits until a Client is healthy at another server.
func awaitMove(t *testing.T, c *amqpjms.Client, from *server) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		status := c.Status()
		assert.NoError(t, status.Err)
		assert.NotEqual(t, from.hostPort, status.Address)
	}, startLimit, 10*time.Millisecond)
}
