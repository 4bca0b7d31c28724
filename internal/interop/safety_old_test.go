//go:build interop

package interop

import (
	"net"
	"os/exec"
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// A Client cannot declare a queue on RabbitMQ 3, so a message that it gives up on waits for an operator.
//
// If the source has a dead-letter exchange on RabbitMQ 3, the consumer can set NoSafetyCopy instead. That broker's own dead
// letters may not show their origin, so a DeadLetter is better.
func TestOldRabbitMQKeepsAMessageUntilItsSafetyQueueExists(t *testing.T) {
	onOldRabbitMQ(t, func(t *testing.T, s *site, q node) {
		admin, first, b := s.service(t), s.service(t), newPaymentBook(s.name)
		b.post(t, admin, q, eachMode()...)
		in := first.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		first.requireAdvice(t, safetyQueueOf(q))
		in.stop()

		c := s.service(t)
		healthy := []string{"other", "groups", "go on"}
		admin.sendTexts(t, q, healthy...)
		c.requireHandled(t, q, healthy)
		c.requireAdvice(t, safetyQueueOf(q))

		_, port, _ := net.SplitHostPort(s.hostPort)
		out, err := exec.Command(pika(t), "python/declare.py", port, safetyQueueOf(q).destination.Name, "{}").CombinedOutput()
		require.NoError(t, err, "%s", out)
		c.awaitGivenUp(t, len(b.sent))
		b.requireIn(t, admin, safetyQueueOf(q))
	})
}

// A quorum queue of RabbitMQ 3 has no delivery limit by default, so its messages need no copy.
func TestOldRabbitMQLosesNothingByRedelivery(t *testing.T) {
	for name, failure := range map[string]func(*safetyTrial, *testing.T){
		"hand-backs": (*safetyTrial).handBacks, "restarts": (*safetyTrial).restarts, "crash loop": (*safetyTrial).crashLoop,
	} {
		t.Run(name, func(t *testing.T) {
			s := rabbitMQ3().site(t)
			q := s.declareBy091(t, "quorum")
			failure(&safetyTrial{site: s, paymentBook: newPaymentBook(s.name), admin: s.service(t), to: q, from: q.consumer()}, t)
		})
	}
}
