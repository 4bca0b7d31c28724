//go:build interop

package interop

import (
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ActiveMQ Classic puts the messages of a consumer that leaves behind those that have returned before, and
// marks none of them. So a group stays in order only if the consumer has taken all of its returned
// messages, and nothing tells the consumer how many there are. The receivers here are plain go-amqp.
//
// So a rolling restart on Classic can reorder groups even if the replicas stop gracefully and one at a time, and even with
// transactions. No message is lost or marked as redelivered, and nothing is logged. A backlog of 900 messages is enough, and
// slow handlers make it more likely. Classic moves a stopping replica's groups to other replicas. A stopping Client first
// fetches the messages that were returned earlier, and then returns them all, but those that do not fit in its window stay
// on the broker and overtake the others.
//
// A Held above the backlog, such as 6000 for 5,000 messages, prevents that, also when connections drop. The backlog must
// then fit in memory, and one replica may get all the groups. A Held of 16 costs throughput, and makes reordering rare,
// except in a ConsumeTx whose connection keeps dropping.
func TestClassicPutsReturnedMessagesBehindEarlierOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		takenAgain int // of the four that have returned
		want       []string
	}{
		"all taken again":  {4, []string{"0", "1", "2", "3", "4", "5"}},
		"some taken again": {2, []string{"2", "3", "0", "1", "4", "5"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := installedActiveMQ().site(t)
			j := &jobQueue{node: s.node(t, "queue"), t: t, site: s, groups: 1}
			j.add(6)

			// takeAndLeave returns what a new receiver gets for its credit. It releases all, and detaches.
			takeAndLeave := func(credit int) (texts []string) {
				r, err := s.tryOpen(t, j.node, amqp.ReceiverOptions{Credit: -1})
				require.NoError(t, err)
				require.NoError(t, r.IssueCredit(uint32(credit)))
				var held []*amqp.Message
				for range credit {
					m := r.take(t, 3*patience)
					require.NotNil(t, m.Message, "only %q arrived", texts)
					texts = append(texts, textIn(m.view))
					assert.EqualValues(t, 1, m.view.DeliveryCount(), "deliveries of job %s", textIn(m.view))
					held = append(held, m.Message)
				}
				for _, m := range held {
					require.NoError(t, r.ReleaseMessage(patiently(t), m))
				}
				require.NoError(t, r.Close(patiently(t)))
				return texts
			}
			first := takeAndLeave(4)
			require.Equal(t, []string{"0", "1", "2", "3"}, first)
			require.Equal(t, first[:c.takenAgain], takeAndLeave(c.takenAgain))
			assert.Equal(t, c.want, takeAndLeave(j.sent))
		})
	}
}
