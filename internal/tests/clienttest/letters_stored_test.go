package clienttest

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// Each file has the dead letters that its release made of one order. Never write those files again.
func storedLetter(t *testing.T, release, name string) []byte {
	lines := must(os.ReadFile("../../../testdata/stored/" + release + "-letters.txt"))
	_, rest, found := strings.Cut(string(lines), name+" ")
	require.True(t, found)
	digits, _, _ := strings.Cut(rest, "\n")
	return must(hex.DecodeString(digits))
}

func TestStoredLettersAreListedAndReplayed(t *testing.T) {
	type row struct {
		release, name, product string
		source, caution        string
		address                string // of the origin, if the letter has one
		shows                  amqpjms.Destination
	}
	const virtual, composite = "Consumer.a.VirtualTopic.sales", "Consumer.a.incoming"
	orders := amqpjms.Queue.Named("orders")
	withRigs(t, map[string]row{
		"from a queue":          {"214725d2", "queue", namedArtemis, "orders", "", "orders", orders},
		"from a topic":          {"214725d2", "topic", namedArtemis, "prices", "sent to a topic", "", amqpjms.Destination{}},
		"with a last-value key": {"1812fa50", "last-value", namedArtemis, "orders", "lost its last-value key", "orders", orders},
		"sent to another queue": {"1812fa50", "moved-queue", namedRabbit, "orders", "", "/queues/orders", amqpjms.Queue.Named("incoming")},
		"from a virtual topic":  {"1812fa50", "virtual-topic", namedClassic, virtual, "", "queue://" + virtual, amqpjms.Topic.Named("VirtualTopic.sales")},
		// Without its note of the kind, this would read as the letter of a virtual topic "incoming".
		"from a composite queue": {"2ab2449d", "composite-queue", namedClassic, composite, "", "queue://" + composite, amqpjms.Queue.Named(composite)},
	}, func(t *testing.T, g *rig, row row) {
		g.broker.Publish(g.dialDeadQueue(row.product, 1), storedLetter(t, row.release, row.name))
		letters := must(g.list())
		require.Len(t, letters, 1)
		l := letters[0]
		require.Equal(t, row.source, l.Source)
		require.Equal(t, "out of stock", l.Reason)
		require.EqualValues(t, 1_800_000_060_123, l.Time.UnixMilli())
		require.Equal(t, "7 apples", string(must(l.Payload())))
		require.Equal(t, "Ann", l.Property("customer").String())
		require.Contains(t, l.Caution, row.caution)
		require.Equal(t, row.caution == "", l.Caution == "")
		if row.address == "" {
			require.Zero(t, l.Origin)
			return
		}
		require.Equal(t, amqpjms.Queue.Named(row.source), l.Origin)

		require.Equal(t, 1, must(g.replay(allTo(l.Origin))))
		replayed := g.stored(row.address)[0]
		require.Equal(t, map[string]any{"customer": "Ann"}, replayed.ApplicationProperties)
		require.Equal(t, row.shows.String(), must(amqpjms.Consumer{Peer: g.Peer()}.View(replayed, time.Now()).Destination()).String())
	})
}

// Forward has moved this letter out of Artemis's DLQ. Only x-opt-amqpjms-converted shows that a core client had sent it.
func TestStoredParkedLetterKeepsItsOriginAndCaution(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Publish(g.dialDeadQueue(namedArtemis, 1), storedLetter(t, "2ab2449d", "parked-core-request"))
		l := must(g.list())[0]
		require.Equal(t, amqpjms.Queue.Named("orders"), l.Origin)
		require.Contains(t, l.Caution, "core client's request")

		require.Equal(t, 1, must(g.replay(allTo(l.Origin))))
		replayed := g.stored("orders")[0]
		require.Equal(t, "7 apples", replayed.Value)
		require.Equal(t, map[string]any{"customer": "Ann"}, replayed.ApplicationProperties)
		require.NotContains(t, replayed.Annotations, "x-opt-amqpjms-converted")
	})
}
