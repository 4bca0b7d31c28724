package compatible

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/amqpjmstest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The file has two dead letters that 214725d2 made for Artemis, one from a queue and one from a topic. Never write it again.
func TestStoredLettersAreListed(t *testing.T) {
	lines, err := os.ReadFile(storedDir + "214725d2-letters.txt")
	require.NoError(t, err)
	for kind, want := range map[string]amqpjms.Letter{
		"queue": {Source: "orders", Origin: amqpjms.Queue.Named("orders")},
		"topic": {Source: "prices"},
	} {
		t.Run(kind, func(t *testing.T) {
			_, rest, _ := strings.Cut(string(lines), kind+" ")
			digits, _, _ := strings.Cut(rest, "\n")
			encoded, err := hex.DecodeString(digits)
			require.NoError(t, err)
			var raw amqpjms.RawMessage
			require.NoError(t, raw.Parse(encoded))

			synctest.Test(t, func(t *testing.T) {
				broker, dead := amqpjmstest.NewBroker(), amqpjms.Queue.Named("dead")
				defer broker.Close()
				client, err := amqpjms.Dial(t.Context(), "amqp://test", broker.Options())
				require.NoError(t, err)
				defer client.Close(t.Context())
				require.NoError(t, client.Forward(t.Context(), dead, amqpjms.Consumer{Peer: amqpjms.Artemis()}.ViewRaw(&raw, time.Now())))

				listed := 0
				require.NoError(t, client.DeadLetters(t.Context(), dead, func(l amqpjms.Letter) error {
					listed++
					assert.Equal(t, want.Source, l.Source)
					assert.Equal(t, want.Origin, l.Origin)
					assert.Equal(t, "out of stock", l.Reason)
					assert.EqualValues(t, 1_800_000_060_123, l.Time.UnixMilli())
					assert.Equal(t, "Ann", l.Property("customer").String())
					text, err := l.Payload()
					assert.Equal(t, "7 apples", string(text))
					return err
				}))
				assert.Equal(t, 1, listed)
			})
		})
	}
}
