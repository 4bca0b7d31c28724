package clienttest

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/require"
)

func TestClientDeadLetterAndBack(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		m := amqpjms.NewText(privateBody)
		m.GroupID, m.Properties = amqpjms.Some("a"), []amqpjms.Entry{{Name: "n", Value: 7}, {Name: "_AMQ_DUPL_ID", Value: "once"}}
		must(g.Send(t.Context(), amqpjms.Producer{Destination: amqpjms.Queue.Named("q"), TimeToLive: 3 * time.Hour, DeliveryDelay: 2 * time.Hour}, m))
		want := g.stored("q")[0].Properties
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}, failFor(privateBody, io.EOF)))

		dead := g.stored("dead")[0]
		*want.To, want.AbsoluteExpiryTime = "dead", nil
		require.Equal(t, want, dead.Properties)
		require.Equal(t, &amqp.MessageHeader{Durable: true, Priority: 4}, dead.Header)
		require.NotContains(t, dead.Annotations, "x-opt-delivery-time")
		require.Equal(t, map[string]any{"n": int64(7), "DeadLetterReason": "EOF", "DeadLetterSource": "q", "DeadLetterSourceKind": "queue"}, g.withoutTime(dead))

		*want.To = "q"
		for i, v := range []amqpjms.View{viewAsReceived(dead), amqpjms.Consumer{Peer: amqpjms.Artemis()}.View(dead, time.Now())} {
			require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), v))
			require.Equal(t, want, g.stored("q")[i].Properties)
			require.Equal(t, privateBody, g.stored("q")[i].Value)
		}
		requireFate(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), amqpjms.View{}), amqpjms.ErrNotSent)
	})
}

func TestClientDeadLettersUnparsableBytes(t *testing.T) {
	withRigs(t, map[string]string{
		"not AMQP":             privateBody,
		"truncated header":     "\x00\x53\x70\xc0\x09",
		"malformed properties": "\x00\x53\x73\xc0\x02\x01\x3f\x00\x53\x77\x40",
	}, func(t *testing.T, g *rig, encoded string) {
		g.dial()
		g.broker.Publish("q", []byte(encoded))
		g.publish("q", "next")
		require.NoError(t, <-g.consume(fromQueue("q"), &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, nil))
		require.Equal(t, "next", g.handled.String())
		require.Equal(t, encoded, string(g.stored("dead")[0].GetData()))
		require.Contains(t, g.stored("dead")[0].ApplicationProperties["DeadLetterReason"], "at byte")
		require.Empty(t, g.stored("q"))
	})
}

// The Views are forwarded after their handlers have returned.
func TestClientCarriesWhatGoAMQPCannotDecode(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		bodies := []string{
			"005377c10902a101637300000041",                   // char
			"005377c10902a101637422500001",                   // decimal
			"005377e00601c003015401",                         // array of lists
			"005377c10d0200a30178c003015401a10176",           // described list as key
			"005377c10702a00101a10176",                       // binary as key
			"00537700537045",                                 // header as value
			"00a311616d71703a616d71702d76616c75653a2aa10178", // symbolic descriptor
		}
		g.dial()
		var kept []amqpjms.View
		ended := g.consume(newsSubscriber(), nil, func(_ context.Context, v amqpjms.View) error {
			kept = append(kept, v)
			return nil
		})
		for _, body := range bodies {
			g.broker.Publish("news", must(hex.DecodeString(body)))
		}
		require.NoError(t, <-ended)
		require.Len(t, kept, len(bodies))
		for i, body := range bodies {
			require.Equal(t, body, hex.EncodeToString(kept[i].Encoded()))
			require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("out"), kept[i]))
			require.Regexp(t, body+"$", hex.EncodeToString(g.broker.Messages("out")[i]))
		}
	})
}

func TestLogSaysWhatFollowsAFailedDeadLetter(t *testing.T) {
	type row struct {
		from        amqpjms.Consumer
		event, want string
	}
	preSettled := amqpjms.Consumer{Destination: amqpjms.Queue.Named("q"), PreSettled: true}
	withRigs(t, map[string]row{
		"still running":           {fromQueue("q"), "", "will retry"},
		"cut":                     {fromQueue("q"), "cut", "the message returns to the broker"},
		"stop":                    {fromQueue("q"), "stop", "the message returns to the broker"},
		"pre-settled, cut":        {preSettled, "cut", "the message is lost"},
		"pre-settled, in Grace":   {preSettled, "stop", "will retry"},
		"a plain subscriber, cut": {amqpjms.Consumer{Destination: amqpjms.Topic.Named("q")}, "cut", "the message is lost"},
	}, func(t *testing.T, g *rig, r row) {
		g.answer("dead", amqptest.Answer{Blocked: true})
		g.dial()
		ctx, stop := context.WithCancel(t.Context())
		o := &amqpjms.ConsumeOptions{Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		ended := inBackground(func() error { return g.Consume(ctx, r.from, o, failFor("a", io.EOF)) })
		g.publish("q", "a")
		time.Sleep(10 * time.Second)
		switch r.event {
		case "cut":
			g.crash()
		case "stop":
			stop()
		}
		time.Sleep(25 * time.Second)
		logged := g.logs.String()
		stop()
		<-ended
		require.Contains(t, logged, `level=ERROR msg="amqpjms: cannot move a message to the dead-letter queue, `+r.want)
	})
}

func TestSubscriberMayNameItsDeadLetterQueueAfterItsTopic(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.dial()
		o := &amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("news")}
		require.NoError(t, g.Consume(g.within(time.Second), newsSubscriber(), o, accept))
	})
}

// refuseFirstDeadLetter has the broker reject one message for the queue dead.
func (g *rig) refuseFirstDeadLetter(condition string) {
	var refused atomic.Bool
	g.broker.Outcome = func(to string, _ []byte) []byte {
		if to == "dead" && !refused.Swap(true) {
			return amqptest.RejectedWith(condition)
		}
		return amqptest.Accepted()
	}
}

// The handler's error is about another message, such as the reply to a request, so it must not stop the consumer.
func TestDeadLetterIsRetriedIfItsReasonIsALargeMessage(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 1000
		g.refuseFirstDeadLetter("x:no-room")
		g.dial()
		g.publish("other", strings.Repeat("x", 2000))
		tooLarge := <-g.consume(fromQueue("other"), nil, nil)
		g.publish("q", "1")
		o := &amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), o, failFor("1", tooLarge)))
		require.Equal(t, []string{"1"}, g.queued("dead"))
	})
}

func TestRepeatedCommitOfADeadLetterIsNotCountedAsARetry(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.refuseFirstDeadLetter("amqp:link:detach-forced")
		g.dial()
		g.publish("q", "1")
		g.consumeTx(amqpjms.ConsumeOptions{DeadLetter: amqpjms.Queue.Named("dead")}, func(context.Context, *amqpjms.Tx, amqpjms.View) error {
			return amqpjms.Permanent(io.EOF)
		})
		time.Sleep(time.Second)
		require.Equal(t, []string{"1"}, g.queued("dead"))
		require.EqualValues(t, 1, g.consumer().GivenUp)
		require.Zero(t, g.consumer().Retried)
	})
}

func TestConsumeTxRetriesDeadLetterWhoseReasonIsALargeMessage(t *testing.T) {
	withTxRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 1000
		g.refuseFirstDeadLetter("x:no-room")
		g.dial()
		g.publish("other", strings.Repeat("x", 2000))
		tooLarge := <-g.consume(fromQueue("other"), nil, nil)
		g.publish("q", "1")
		o := amqpjms.ConsumeOptions{Limit: 1, Attempts: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consumeTx(o, func(context.Context, *amqpjms.Tx, amqpjms.View) error { return tooLarge }))
		require.Equal(t, []string{"1"}, g.queued("dead"))
	})
}

func TestKeyErrorAboutAnotherLargeMessageGivesUp(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.MaxMessageSize = 1000
		g.dial()
		g.publish("other", strings.Repeat("x", 2000))
		tooLarge := <-g.consume(fromQueue("other"), nil, nil)
		g.publish("q", "1")
		o := amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		o.Key = func(amqpjms.View) (amqpjms.GroupKey, error) { return amqpjms.GroupKey{}, tooLarge }
		require.NoError(t, <-g.consume(fromQueue("q"), &o, nil))
		require.Equal(t, []string{"1"}, g.queued("dead"))
	})
}

func TestDeadLetterReasonHasNoEmojiOnClassic(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.broker.Product = "ActiveMQ"
		g.dial()
		g.publish("queue://q", "1")
		o := &amqpjms.ConsumeOptions{Limit: 1, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), o, func(context.Context, amqpjms.View) error { return amqpjms.Permanent(errors.New("bad 👍")) }))
		require.Equal(t, "bad ?", g.stored("queue://dead")[0].ApplicationProperties["DeadLetterReason"])
	})
}
