//go:build interop

package interop

import (
	"testing"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/assert"
)

// classicRights make the anonymous user an operator. The user "shop" has every right to names with its prefix, "reader" may
// only read them, and "writer" may also write to ActiveMQ.DLQ, but not create it.
const classicRights = `
<!-- inside <transportConnectors> -->
<transportConnector name="amqp" uri="amqp://0.0.0.0:5672"/>
<!-- inside <plugins> -->
<simpleAuthenticationPlugin anonymousAccessAllowed="true" anonymousGroup="operators"><users>
  <authenticationUser username="shop" password="secret" groups="shop"/>
  <authenticationUser username="reader" password="secret" groups="reader"/>
  <authenticationUser username="writer" password="secret" groups="reader,writer"/>
</users></simpleAuthenticationPlugin>
<authorizationPlugin><map><authorizationMap><authorizationEntries>
  <authorizationEntry queue=">" read="operators" write="operators" admin="operators"/>
  <authorizationEntry topic=">" read="operators" write="operators" admin="operators"/>
  <authorizationEntry queue="shop.>" read="shop,reader" write="shop" admin="shop"/>
  <authorizationEntry topic="shop.>" read="shop,reader" write="shop" admin="shop"/>
  <authorizationEntry queue="ActiveMQ.DLQ" write="writer"/>
  <authorizationEntry topic="ActiveMQ.Advisory.>" read="shop,reader" write="shop,reader" admin="shop,reader"/>
</authorizationEntries></authorizationMap></map></authorizationPlugin>`

func TestSafetyCopyOnSecuredClassic(t *testing.T) {
	t.Parallel()
	c, letters := classicWith(t, classicRights), declaredQueue("ActiveMQ.DLQ")
	admin := c.service(t)
	as := func(t *testing.T, user string) service {
		return dialService(t, "amqp://"+user+":secret@"+c.hostPort, amqpjms.ClientOptions{ClientID: user})
	}
	// blocked starts a consumer whose copy of a non-persistent message fails.
	blocked := func(t *testing.T, consumer service, q node) (*paymentBook, *mailbox) {
		b := newPaymentBook(t.Name())
		b.post(t, admin, q, amqpjms.NonPersistent)
		in := consumer.start(t, q.consumer(), amqpjms.ConsumeOptions{}, refuseAll)
		consumer.requireAdvice(t, letters)
		return b, in
	}

	t.Run("an operator creates the queue", func(t *testing.T) { // comes first, while there is no such queue
		writer := as(t, "writer")
		b, _ := blocked(t, writer, declaredQueue("shop.writer"))
		b.requireIn(t, admin, letters) // a consumer creates its queue
		writer.awaitGivenUp(t, 1)
	})
	for _, user := range []string{"shop", "reader"} {
		t.Run(user, func(t *testing.T) {
			consumer, q := as(t, user), declaredQueue("shop."+user)
			b, in := blocked(t, consumer, q)
			persistent := newPaymentBook(user) // which the broker itself moves, whatever the user's rights
			persistent.post(t, admin, q, amqpjms.Persistent)
			persistent.requireIn(t, admin, letters)
			in.stop()
			b.requireIn(t, admin, q)
			assert.Zero(t, consumer.Status().Reconnects)
		})
	}

	// A change of rights takes a restart, which only a persistent message survives. That needs a copy if it is from a topic.
	t.Run("an operator grants the right", func(t *testing.T) {
		b, news := newPaymentBook("granted"), node{destination: amqpjms.Topic.Named("shop.news")}
		shop := as(t, "shop")
		shop.start(t, amqpjms.Consumer{Destination: news.destination, Subscription: "all", Durable: true}, amqpjms.ConsumeOptions{}, refuseAll).attached(t, 1)
		b.post(t, admin, news, amqpjms.Persistent)
		shop.requireAdvice(t, letters)
		insertAfter(t, c.path, `queue="ActiveMQ.DLQ" write="`, "shop,")
		c.server.restart(t)
		shop.awaitGivenUp(t, 1)
		b.requireIn(t, c.service(t), letters)
	})
}
