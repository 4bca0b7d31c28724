package amqpjms

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const announcedArtemis = "apache-activemq-artemis"

// requestFrom returns a persistent request. kind is the reply-to's stated kind, or UnknownKind.
func requestFrom(replyTo string, kind DestinationKind) View {
	m := &amqp.Message{
		Header:     &amqp.MessageHeader{Durable: true, Priority: 7},
		Properties: &amqp.MessageProperties{MessageID: uint64(42), ReplyTo: &replyTo},
	}
	if kind != UnknownKind {
		m.Annotations = amqp.Annotations{AnnotationReplyTo: kind.entry(AnnotationReplyTo).value()}
	}
	return View{Message: m}
}

// lastIn returns the last message that a queue has got.
func lastIn(t *testing.T, broker *amqptest.Broker, address string) *amqp.Message {
	t.Helper()
	all, m := broker.Messages(address), new(amqp.Message)
	require.NotEmpty(t, all)
	require.NoError(t, m.UnmarshalBinary(all[len(all)-1]))
	return m
}

// framesNamed counts the frames of one performative that a broker has got.
func framesNamed(broker *amqptest.Broker, name string) (n int) {
	for _, f := range broker.Frames() {
		if f.Name == name {
			n++
		}
	}
	return n
}

func TestCourierReplyFollowsItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Product: announcedArtemis}
		c := dialCourier(t, broker.Dial())
		answer := func(request View, reply *amqp.Message) *amqp.Message {
			require.NoError(t, c.Reply(t.Context(), request, reply))
			return lastIn(t, broker, "replies")
		}
		request, reply := requestFrom("replies", Topic), &amqp.Message{Value: "a"}
		request.Message.Properties.ReplyToGroupID = new("basket")
		got := answer(request, reply)
		assert.Equal(t, &amqp.Message{Value: "a"}, reply)
		assert.Equal(t, &amqp.MessageHeader{Durable: true, Priority: 7}, got.Header)
		assert.NotNil(t, got.Properties.MessageID)
		assert.Equal(t, &amqp.MessageProperties{MessageID: got.Properties.MessageID, To: new("replies"), CorrelationID: uint64(42), GroupID: new("basket")}, got.Properties)
		assert.Empty(t, got.Annotations, "after a forwarder, Artemis would drop a reply that states its kind")

		got = answer(request, &amqp.Message{Header: &amqp.MessageHeader{Priority: 2}, Properties: &amqp.MessageProperties{CorrelationID: "own"}, Value: "a"})
		assert.Equal(t, []any{&amqp.MessageHeader{Durable: true, Priority: 2}, "own"}, []any{got.Header, got.Properties.CorrelationID})
		assert.NotNil(t, got.Properties.MessageID)
		forJMS := ForJMS(nil, reply)
		assert.True(t, answer(request, forJMS).Header.Durable, "the header of ForJMS is no choice")
		assert.False(t, forJMS.Header.Durable)

		stated := amqp.Annotations{AnnotationDestination: int8(0), amqp.Symbol(annotationToType): "queue", AnnotationDeliveryDelay: int64(5000)}
		got = answer(request, &amqp.Message{Annotations: stated, Properties: &amqp.MessageProperties{CorrelationID: ""}, Value: "a"})
		assert.Equal(t, []any{amqp.Annotations{AnnotationDeliveryDelay: int64(5000)}, uint64(42)}, []any{got.Annotations, got.Properties.CorrelationID})
		assert.Len(t, stated, 3)

		got = answer(request, &amqp.Message{Data: [][]byte{{'a'}}, Value: "a", ApplicationProperties: map[string]any{"n": 1}})
		assert.Equal(t, []any{"a", "a", int64(1)}, []any{string(got.GetData()), got.Value, got.ApplicationProperties["n"]})

		request.Message.Header = nil
		assert.False(t, answer(request, reply).Header.Durable)
		assert.True(t, answer(request, &amqp.Message{Header: &amqp.MessageHeader{Durable: true}, Value: "a"}).Header.Durable)

		request.Message.Properties.MessageID = int64(7) // AMQP forbids the type
		assert.Equal(t, int64(7), answer(request, reply).Properties.CorrelationID)
		for _, id := range []any{"order 1", int64(8)} {
			request.Message.Properties.CorrelationID = id
			got = answer(request, reply)
			assert.Equal(t, []any{id, new("basket")}, []any{got.Properties.CorrelationID, got.Properties.GroupID})
		}
	})
}

// Without the capability, Artemis makes a topic of a new name, and drops the reply. A guess must not be stated, because a plain
// receiver's address can be a topic.
func TestCourierReplyAsksForAQueueOnlyIfTheRequestDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		broker := &amqptest.Broker{Product: announcedArtemis, Answer: func(a amqptest.Attach) amqptest.Answer {
			got = a.Capabilities
			return amqptest.Answer{}
		}}
		c := dialCourier(t, broker.Dial())
		for kind, want := range map[DestinationKind][]string{Queue: {"queue"}, TemporaryTopic: {"temporary-topic"}, UnknownKind: nil, Topic: nil, TemporaryQueue: nil} {
			require.NoError(t, c.Reply(t.Context(), requestFrom("replies"+strconv.Itoa(int(kind)), kind), &amqp.Message{Value: "a"}))
			assert.Equal(t, want, got, kind)
		}
		for _, kind := range []DestinationKind{UnknownKind, Queue} {
			require.NoError(t, c.Reply(t.Context(), requestFrom("shared", kind), &amqp.Message{Value: "a"}))
		}
		assert.Equal(t, []string{"queue"}, got, "the link of the first reply does not serve the second")
	})
}

func TestCourierReplySortsItsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outcomes := map[string][]byte{
			"released": amqptest.Released(), "deleted": amqptest.RejectedWith("amqp:not-found"), "full": amqptest.RejectedWith("amqp:resource-limit-exceeded"),
		}
		answers := map[string]amqptest.Answer{
			"missing": {Refuse: "amqp:not-found"}, "temp-queue://ID:1": {Refuse: "amqp:internal-error", Description: "temp-queue://ID:1"},
			"forbidden": {Refuse: "amqp:unauthorized-access"}, "small": {MaxMessage: 10},
		}
		c := dialCourier(t, (&amqptest.Broker{
			Product: "ActiveMQ",
			Outcome: func(address string, _ []byte) []byte { return outcomes[address] },
			Answer:  func(a amqptest.Attach) amqptest.Answer { return answers[a.Address] },
		}).Dial())
		answer := func(replyTo string) error {
			return c.Reply(t.Context(), requestFrom(replyTo, UnknownKind), &amqp.Message{Value: "a"})
		}
		for _, gone := range []string{"deleted", "missing", "temp-queue://ID:1"} {
			assert.NoError(t, answer(gone), gone)
		}
		for _, failing := range []string{"full", "forbidden", "released"} { // only RabbitMQ's release means that no queue exists
			err := answer(failing)
			assert.Error(t, err, failing)
			assert.NotErrorIs(t, err, ErrPermanent, failing)
		}
		for _, hopeless := range []string{"", "replies?load=100%"} { // for the second, Classic would close the connection
			assert.ErrorIs(t, answer(hopeless), ErrPermanent, hopeless)
		}
		assert.ErrorIs(t, answer(""), ErrNoReplyTo)
		assert.ErrorIs(t, answer("small"), ErrUnsendable)
		for _, unwritable := range []any{"\xff", (*string)(nil)} { // go-amqp panics on the second
			assert.ErrorIs(t, c.Reply(t.Context(), requestFrom("a", Queue), &amqp.Message{Value: unwritable}), ErrUnsendable)
		}
		assert.ErrorIs(t, NewCourier(nil).Reply(t.Context(), requestFrom("a", Queue), new(amqp.Message)), ErrNotSent)
		assert.ErrorIs(t, c.Reply(t.Context(), requestFrom("a", Queue), nil), ErrNotSent)
		assert.ErrorIs(t, c.Reply(t.Context(), View{}, new(amqp.Message)), ErrNoReplyTo)
	})
}

func greetAsRabbitMQ41(amqptest.Login) amqptest.Greeting {
	return amqptest.Greeting{Properties: map[string][]byte{"product": wire.AppendString(nil, "RabbitMQ"), "version": wire.AppendString(nil, "4.1.3")}}
}

// RabbitMQ 4.0 and 4.1 end a session that attaches to a missing queue or exchange.
func TestCourierReplyAttachesToNoAddressOfRabbitMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent amqp.Message
		broker := &amqptest.Broker{
			Greet: greetAsRabbitMQ41,
			Answer: func(a amqptest.Attach) amqptest.Answer {
				assert.Empty(t, a.Address)
				return amqptest.Answer{}
			},
			Outcome: func(_ string, encoded []byte) []byte {
				assert.NoError(t, sent.UnmarshalBinary(encoded))
				return amqptest.Released()
			},
		}
		c := dialCourier(t, broker.Dial())
		for replyTo, want := range map[string]string{"gone": "/queues/gone", "/exchanges/gone/key": "/exchanges/gone/key"} {
			request := requestFrom(replyTo, UnknownKind)
			request.Message.Header.Durable = false
			require.NoError(t, c.Reply(t.Context(), request, &amqp.Message{Value: "a"}))
			assert.Equal(t, want, *sent.Properties.To)
			assert.False(t, sent.Header.Durable)
		}
		assert.Equal(t, []int{1, 2}, []int{framesNamed(broker, "attach"), framesNamed(broker, "transfer")})
	})
}

func TestCourierReplyAddsABodyOnlyIfRabbitMQNeedsOne(t *testing.T) {
	for _, row := range []struct {
		greet func(amqptest.Login) amqptest.Greeting
		reply amqp.Message
		body  string
	}{
		{nil, amqp.Message{}, ""},
		{greetAsRabbitMQ41, amqp.Message{}, "\x00\x53\x77\x40"},
		{greetAsRabbitMQ41, amqp.Message{Value: "a"}, "\x00\x53\x77\xa1\x01a"},
		{greetAsRabbitMQ41, amqp.Message{Data: [][]byte{{'a'}}}, "\x00\x53\x75\xa0\x01a"},
		{greetAsRabbitMQ41, amqp.Message{Sequence: [][]any{{}}}, "\x00\x53\x76\x45"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var raw RawMessage
			broker := &amqptest.Broker{Greet: row.greet, Outcome: func(_ string, encoded []byte) []byte {
				assert.NoError(t, raw.Parse(encoded))
				return amqptest.Accepted()
			}}
			require.NoError(t, dialCourier(t, broker.Dial()).Reply(t.Context(), requestFrom("replies", Queue), &row.reply))
			assert.Equal(t, row.body, string(raw.Body))
		})
	}
}

// RabbitMQ releases a reply whose queue is gone, and rejects one whose queue is full.
func TestCourierReplyOnRabbitMQFailsOnlyForAQueueThatExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged, outcome := defaultLog(t), amqptest.Rejected()
		c := dialCourier(t, (&amqptest.Broker{Greet: greetAsRabbitMQ41, Outcome: func(string, []byte) []byte { return outcome }}).Dial())
		assert.ErrorIs(t, answerOn(t.Context(), c, "full"), ErrNotAccepted)
		assert.Empty(t, logged())

		outcome = amqptest.Released()
		assert.NoError(t, answerOn(t.Context(), c, "gone"))
		assert.Contains(t, logged(), "WARN amqpjms: reply dropped, no queue has that name")
	})
}

// RabbitMQ would end the link, the session or the connection for this reply.
func TestCourierReplySendsNothingFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Greet: greetAsRabbitMQ41}
		c := dialCourier(t, broker.Dial())
		err := c.Reply(t.Context(), requestFrom("replies", Queue), &amqp.Message{Annotations: amqp.Annotations{"note": "a"}, Data: [][]byte{{'a'}}, Value: "a"})
		assert.ErrorIs(t, err, ErrUnsendable)
		assert.Zero(t, framesNamed(broker, "transfer"))
	})
}

// A secured Artemis or Classic refuses the reply to a requester that has left. Workers would retry each such request forever,
// until those requests filled Held. A named queue that is only full must keep its requests.
func TestCourierReplyGivesUpOnARequesterThatKeepsRefusing(t *testing.T) {
	for name, row := range map[string]struct {
		kind      DestinationKind
		condition string
		givesUp   bool
	}{
		"forbidden temporary queue": {TemporaryQueue, "amqp:unauthorized-access", true},
		"forbidden queue":           {Queue, "amqp:unauthorized-access", true},
		"full temporary queue":      {TemporaryQueue, "amqp:resource-limit-exceeded", true},
		"full queue":                {Queue, "amqp:resource-limit-exceeded", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				outcome := amqptest.RejectedWith(row.condition)
				c := dialCourier(t, (&amqptest.Broker{Outcome: func(string, []byte) []byte { return outcome }}).Dial())
				reply := func() error { return c.Reply(t.Context(), requestFrom("replies", row.kind), &amqp.Message{Value: "a"}) }
				for range 3 {
					err := reply()
					require.ErrorContains(t, err, row.condition)
					require.NotErrorIs(t, err, ErrPermanent)
					time.Sleep(10 * time.Second)
				}
				err := reply()
				assert.Equal(t, row.givesUp, errors.Is(err, ErrPermanent))
				assert.ErrorContains(t, err, row.condition)

				refusal := outcome
				outcome = amqptest.Accepted()
				require.NoError(t, reply())
				outcome = refusal
				assert.NotErrorIs(t, reply(), ErrPermanent, "the requester has recovered in between")
			})
		})
	}
}

// The error ends the connection, or a session with two messages in flight. So it may be about another message.
func TestCourierBlamesNoMessageForAnErrorThatOthersShare(t *testing.T) {
	const end, closing, tooLarge = 0x17, 0x18, "amqp:link:message-size-exceeded"
	reply := func(t *testing.T, c *Courier) error {
		return c.Reply(endingIn(t, time.Minute), requestFrom("replies", Queue), &amqp.Message{Value: "a"})
	}
	letter := func(t *testing.T, c *Courier) error {
		return c.DeadLetter(t.Context(), fromOrders(t, Artemis(), &amqp.Message{Value: "a"}), Queue.Named("dead"), errNoStock)
	}
	for name, row := range map[string]struct {
		call      func(*testing.T, *Courier) error
		calls     int
		frame     byte
		condition string
	}{
		"a reply, not found":       {reply, 1, closing, "amqp:not-found"},
		"a reply, too large":       {reply, 1, closing, tooLarge},
		"a letter, too large":      {letter, 1, closing, tooLarge},
		"two replies in a session": {reply, 2, end, tooLarge},
	} {
		synctest.Test(t, func(t *testing.T) {
			socket := (&amqptest.Broker{NeverSettles: true}).Dial()
			fromBroker, toClient := io.Pipe()
			defer fromBroker.Close()
			go func() {
				if _, err := io.Copy(toClient, socket); !errors.Is(err, os.ErrDeadlineExceeded) {
					toClient.CloseWithError(err)
				}
			}()
			c := dialCourier(t, fedSocket{socket, fromBroker})
			time.AfterFunc(time.Second, func() {
				assert.NoError(t, socket.SetReadDeadline(time.Now())) // hides the answers of the broker, which knows nothing of this frame
				synctest.Wait()
				failure := amqptest.Failure(row.condition, nil)
				channel := map[byte]byte{end: 1}[row.frame] // the Courier's session follows that of dialOwn
				header := []byte{0, 0, 0, byte(14 + len(failure)), 2, 0, 0, channel, 0, 0x53, row.frame, 0xc0, byte(1 + len(failure)), 1}
				_, _ = toClient.Write(append(header, failure...))
			})
			var calls sync.WaitGroup
			for range row.calls {
				calls.Go(func() {
					err := row.call(t, c)
					if assert.Error(t, err, name) && row.frame == closing { // after an end, a reply can be sent again
						assert.ErrorContains(t, err, row.condition, name)
					}
					assert.NotErrorIs(t, err, ErrUnsendable, name)
				})
			}
			calls.Wait()
		})
	}
}

// A fedSocket reads from another source than its connection.
type fedSocket struct {
	net.Conn
	source io.Reader
}

func (c fedSocket) Read(b []byte) (int, error) { return c.source.Read(b) }

func TestCourierRepliesLeaveNoGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) (answer amqptest.Answer) {
			if strings.HasSuffix(a.Address, "0") {
				answer.Refuse = "amqp:not-found"
			}
			return answer
		}}
		c := dialCourier(t, broker.Dial())
		goroutinesAfter := func(requesters int) int {
			for i := range requesters {
				require.NoError(t, c.Reply(t.Context(), requestFrom(strconv.Itoa(i), TemporaryQueue), &amqp.Message{Value: "a"}))
			}
			synctest.Wait()
			return runtime.NumGoroutine()
		}
		before := goroutinesAfter(20)
		assert.LessOrEqual(t, goroutinesAfter(1000), before+10) // other tests may run meanwhile
		assert.Equal(t, maxOutlets, framesNamed(broker, "attach")-framesNamed(broker, "detach"))
	})
}

func TestCourierReplyKeepsItsLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		c := dialCourier(t, broker.Dial())
		broker.ForgetFrames()
		for i := range 100 {
			require.NoError(t, c.Reply(t.Context(), requestFrom(strconv.Itoa(i%4), Queue), &amqp.Message{Value: "a"}))
		}
		assert.Equal(t, []int{4, 4, 100}, []int{framesNamed(broker, "begin"), framesNamed(broker, "attach"), framesNamed(broker, "transfer")})
		for i := range 100 {
			require.NoError(t, c.Reply(t.Context(), requestFrom(strconv.Itoa(4+i), Queue), &amqp.Message{Value: "a"}))
		}
		synctest.Wait()
		assert.Equal(t, []int{maxOutlets, 104, 104 - maxOutlets}, []int{framesNamed(broker, "begin"), framesNamed(broker, "attach"), framesNamed(broker, "detach")})
	})
}

// The error of the kept link says that the queue is gone, but the queue exists again.
func TestCourierReplyBelievesNoOldError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := new(amqptest.Broker)
		c := dialCourier(t, broker.Dial())
		for range 3 {
			require.NoError(t, c.Reply(t.Context(), requestFrom("replies", Queue), &amqp.Message{Value: "a"}))
			broker.Delete("replies")
			synctest.Wait()
		}
		assert.Len(t, broker.Messages("replies"), 3)
	})
}

func TestCourierReplyKeepsItsDeadlineFromTheSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		least := time.Hour
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Silence: a.Address == "silent", Blocked: a.Address == "full"}
		}}
		c := dialCourier(t, watchedSocket{broker.Dial(), &least})
		for to, want := range map[string]error{"replies": nil, "silent": context.DeadlineExceeded, "full": context.DeadlineExceeded} {
			began := time.Now()
			assert.ErrorIs(t, c.Reply(endingIn(t, time.Second), requestFrom(to, Queue), &amqp.Message{Value: "a"}), want)
			assert.LessOrEqual(t, time.Since(began), time.Second)
		}
		synctest.Wait()
		assert.Greater(t, least, time.Second)
	})
}

// The deadlines pass at each step of the call. A broker closes a connection that has too many sessions or links.
func TestCourierReplyLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Sessions: 1 + maxOutlets}
		c := dialCourier(t, slowSocket{broker.Dial()})
		var calls sync.WaitGroup
		for caller := range 20 {
			calls.Go(func() {
				for i := range 50 {
					request := requestFrom(strconv.Itoa(caller+i), Queue)
					if err := c.Reply(endingIn(t, time.Duration(i*i)*time.Millisecond), request, &amqp.Message{Value: "a"}); err != nil {
						assert.ErrorIs(t, err, context.DeadlineExceeded)
					}
				}
			})
		}
		calls.Wait()
		require.NoError(t, c.Reply(t.Context(), requestFrom("last", Queue), &amqp.Message{Value: "a"}))
		time.Sleep(time.Minute)
		assert.LessOrEqual(t, framesNamed(broker, "attach")-framesNamed(broker, "detach"), maxOutlets)
	})
}

// echoing returns a broker that returns each request as its reply, a second later, and a function that asks it.
func echoing(t *testing.T) (*amqptest.Broker, func(limit time.Duration, m *amqp.Message) (*amqp.Message, error)) {
	broker := &amqptest.Broker{Product: announcedArtemis, Sessions: 3}
	broker.Outcome = func(_ string, encoded []byte) []byte {
		var request amqp.Message
		if request.UnmarshalBinary(encoded) == nil {
			time.AfterFunc(time.Second, func() { broker.Publish(*request.Properties.ReplyTo, encoded) })
		}
		return amqptest.Accepted()
	}
	conn, session := dialOwn(t, broker.Dial())
	sender, err := Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session)
	require.NoError(t, err)
	c := NewCourier(conn)
	return broker, func(limit time.Duration, m *amqp.Message) (*amqp.Message, error) {
		return c.Request(endingIn(t, limit), sender, m)
	}
}

func TestCourierRequestServesManyCallsInOneSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, ask := echoing(t)
		for i := range 100 { // their late replies must reach no other call
			_, err := ask(time.Duration(i)*time.Microsecond, &amqp.Message{Value: "late"})
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		var calls sync.WaitGroup
		for i := range int64(600) {
			calls.Go(func() {
				if reply, err := ask(2*time.Second, &amqp.Message{Value: i}); assert.NoError(t, err) {
					assert.Equal(t, i, reply.Value)
				}
			})
		}
		calls.Wait()
		assert.Equal(t, 2, framesNamed(broker, "begin"), "the user's session, and that of the queue")
	})
}

func TestCourierRequestChangesOnlyItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ask := echoing(t)
		request := func() *amqp.Message {
			return &amqp.Message{Annotations: amqp.Annotations{"x-own": "a"}, Properties: &amqp.MessageProperties{MessageID: "own"}, Value: "a"}
		}
		m := request()
		sent, err := ask(time.Minute, m)
		require.NoError(t, err)
		assert.Equal(t, request(), m)
		assert.False(t, sent.Header.Durable)
		assert.Equal(t, sent.Properties.MessageID, sent.Properties.CorrelationID)
		replyTo, err := View{Message: sent}.ReplyTo()
		require.NoError(t, err)
		assert.Equal(t, TemporaryQueue, replyTo.Kind)

		_, err = ask(time.Minute, nil)
		assert.ErrorIs(t, err, ErrNotSent)
	})
}

func TestCourierRequestThatCannotBeSentFailsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Outcome: func(string, []byte) []byte { return amqptest.Released() }}
		conn, session := dialOwn(t, broker.Dial())
		sender := must(Producer{Destination: Queue.Named("prices")}.Open(t.Context(), session))
		c, began := NewCourier(conn), time.Now()
		ask := func(c *Courier, s *amqp.Sender) error {
			_, err := c.Request(endingIn(t, time.Minute), s, &amqp.Message{Value: "a"})
			return err
		}
		assert.ErrorIs(t, ask(c, sender), ErrReleased)
		assert.ErrorIs(t, ask(c, nil), ErrNotSent)
		assert.ErrorIs(t, ask(nil, sender), ErrNotSent)
		assert.ErrorContains(t, (*Courier)(nil).Close(t.Context()), "NewCourier")
		assert.Zero(t, time.Since(began))
		for id := range c.replies.waiting.Range {
			t.Errorf("the Courier still keeps the request %v", id)
		}
	})
}

func TestCourierWarnsOnceOfRepliesWithAWrongID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := defaultLog(t)
		broker, ask := echoing(t)
		reply := must(ask(time.Minute, &amqp.Message{Value: "a"}))
		for warnings, ids := range [][]any{{reply.Properties.CorrelationID}, {"wrong", "wrong too", "wrong again"}, {nil, nil}} {
			for _, id := range ids { // several, because an idFilter can take one for a known id
				broker.Publish(*reply.Properties.ReplyTo, must((&amqp.Message{Properties: &amqp.MessageProperties{CorrelationID: id}, Value: "a"}).MarshalBinary()))
			}
			synctest.Wait()
			assert.Equal(t, warnings, strings.Count(logged(), "WARN amqpjms: reply dropped"), ids)
		}
	})
}

func TestCourierRequestAfterItsQueueIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, ask := echoing(t)
		sent, err := ask(time.Minute, &amqp.Message{Value: "a"})
		require.NoError(t, err)
		for _, lose := range []func(){func() { broker.Delete(*sent.Properties.ReplyTo) }, broker.Cut} {
			_, err = ask(time.Minute, &amqp.Message{Value: "a"})
			require.NoError(t, err, "the second time, on a new queue")
			time.AfterFunc(time.Millisecond, lose)
			began := time.Now()
			_, err = ask(time.Hour, &amqp.Message{Value: "a"})
			require.ErrorIs(t, err, ErrOutcomeUnknown)
			require.True(t, errors.As(err, new(*amqp.LinkError)) || errors.As(err, new(*amqp.ConnError)), err)
			require.Equal(t, time.Millisecond, time.Since(began))
		}
		_, err = ask(time.Hour, &amqp.Message{Value: "a"})
		require.ErrorIs(t, err, ErrNotSent)
		time.Sleep(time.Second)
	})
}

// The requests of the stuck requester fill Held, so the next one arrives only once they have become letters.
func TestOneStuckRequesterDoesNotStopTheResponder(t *testing.T) {
	for name, row := range map[string]struct {
		stuck    amqptest.Answer
		deadline time.Duration
	}{
		"no credit":                {amqptest.Answer{Blocked: true}, 10 * time.Second},
		"a short deadline":         {amqptest.Answer{Blocked: true}, time.Second},
		"refused without an error": {amqptest.Answer{RefuseSilently: true}, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := &amqptest.Broker{Product: announcedArtemis, Answer: func(a amqptest.Attach) amqptest.Answer {
					return map[string]amqptest.Answer{"stuck": row.stuck}[a.Address]
				}}
				c := dialCourier(t, broker.Dial())
				w := workersWithLetters(c)
				w.Retries, w.Handlers = 0, maxOutlets
				for i, replyTo := range append(slices.Repeat([]string{"stuck"}, w.Held), "good") {
					m := requestFrom(replyTo, TemporaryQueue).Message
					m.Value = int64(i)
					broker.Publish("orders", must(m.MarshalBinary()))
				}
				open := must(w.Consumer.Open(t.Context(), c.conn, 1, -1))
				_ = w.Run(endingIn(t, 5*time.Minute), open.Receiver, func(ctx context.Context, v View) (Outcome, error) {
					ctx, cancel := context.WithTimeout(ctx, row.deadline)
					defer cancel()
					return Accepted, c.Reply(ctx, v, &amqp.Message{Value: "a"})
				})
				require.NoError(t, open.Leave(t.Context()))
				assert.Len(t, broker.Messages("good"), 1)
				assert.Len(t, broker.Messages("dead"), w.Held)
			})
		})
	}
}

// Many callers keep each link busy. With more requesters than outlets, none of them may starve.
func TestConcurrentRepliesShareTheirLinks(t *testing.T) {
	for _, requesters := range []int{1, 2, maxOutlets, 3 * maxOutlets} {
		synctest.Test(t, func(t *testing.T) {
			broker := &amqptest.Broker{Lag: func(string) time.Duration { return time.Second }}
			c := dialCourier(t, broker.Dial())
			var callers sync.WaitGroup
			for caller := range 48 {
				callers.Go(func() {
					time.Sleep(time.Duration(caller) * 20 * time.Millisecond)
					for range 20 {
						assert.NoError(t, c.Reply(endingIn(t, 8*time.Second), requestFrom(strconv.Itoa(caller%requesters), Queue), &amqp.Message{Value: "a"}))
					}
				})
			}
			callers.Wait()
			if requesters <= maxOutlets {
				assert.Equal(t, requesters, framesNamed(broker, "attach"))
			}
		})
	}
}

func TestAFullReplyQueueHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &amqptest.Broker{Answer: func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Blocked: a.Address == "full"} }}
		c, reply := dialCourier(t, broker.Dial()), &amqp.Message{Value: "a"}
		var replies sync.WaitGroup
		for range 2 * maxOutlets {
			replies.Go(func() {
				assert.ErrorIs(t, c.Reply(endingIn(t, time.Minute), requestFrom("full", Queue), reply), context.DeadlineExceeded)
			})
		}
		synctest.Wait()
		assert.NoError(t, c.Reply(endingIn(t, time.Second), requestFrom("other", Queue), reply))
		replies.Wait()
	})
}

// On RabbitMQ, the next address would get the same link, which has no address of its own.
func TestCourierReplacesALinkOnWhichAReplyIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attaches atomic.Int32
		broker := &amqptest.Broker{Greet: greetAsRabbitMQ41, Answer: func(amqptest.Attach) amqptest.Answer {
			return amqptest.Answer{Blocked: attaches.Add(1) == 1}
		}}
		c, reply := dialCourier(t, broker.Dial()), &amqp.Message{Value: "a"}
		var replies sync.WaitGroup
		for range 2 {
			replies.Go(func() { assert.Error(t, c.Reply(endingIn(t, time.Minute), requestFrom("full", Queue), reply)) })
			time.Sleep(time.Second)
		}
		replies.Wait()
		assert.NoError(t, c.Reply(endingIn(t, time.Second), requestFrom("other", Queue), reply))
	})
}

// A stallingSocket writes nothing between two times.
type stallingSocket struct {
	net.Conn
	from, until time.Time
}

func (s stallingSocket) Write(b []byte) (int, error) {
	if time.Now().After(s.from) {
		time.Sleep(time.Until(s.until))
	}
	return s.Conn.Write(b)
}

// The requester is healthy, but its replies time out for a minute.
func TestCourierBlamesNoRequesterForOtherDelays(t *testing.T) {
	for name, row := range map[string]struct {
		stall      time.Duration
		fullQueues int
	}{"a stalled network": {stall: time.Minute}, "full queues on all outlets": {fullQueues: maxOutlets}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker := &amqptest.Broker{
					Lag:    func(string) time.Duration { return 50 * time.Millisecond },
					Answer: func(a amqptest.Attach) amqptest.Answer { return amqptest.Answer{Blocked: a.Address != "live"} },
				}
				began := time.Now().Add(time.Second)
				c := dialCourier(t, stallingSocket{broker.Dial(), began, began.Add(row.stall)})
				time.Sleep(2 * time.Second)
				var callers sync.WaitGroup
				keepReplying := func(request View) {
					callers.Go(func() {
						for ; time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
							assert.NotErrorIs(t, c.Reply(endingIn(t, 10*time.Second), request, &amqp.Message{Value: "a"}), ErrPermanent)
						}
					})
					time.Sleep(time.Millisecond)
				}
				for i := range row.fullQueues {
					keepReplying(requestFrom(strconv.Itoa(i), Queue))
				}
				keepReplying(requestFrom("live", TemporaryQueue))
				callers.Wait()
				time.Sleep(time.Minute)
			})
		})
	}
}

// The broker has a limit that it does not announce. It closes the link for a large reply, and answers no other on that link.
func TestCourierBelievesASizeErrorOnlyForALoneMessage(t *testing.T) {
	for _, starts := range [][]time.Duration{{0}, {0, 0}, {0, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			transfers, together := 0, len(starts)
			broker := &amqptest.Broker{Outcome: func(string, []byte) []byte {
				transfers++
				return map[bool][]byte{true: amqptest.NoAnswer(), false: amqptest.Accepted()}[transfers <= together]
			}}
			c := dialCourier(t, broker.Dial())
			var replies sync.WaitGroup
			for _, start := range starts {
				replies.Go(func() {
					time.Sleep(start)
					err := c.Reply(t.Context(), requestFrom("replies", Queue), &amqp.Message{Value: "a"})
					assert.Equal(t, together == 1, errors.Is(err, ErrUnsendable), err)
				})
			}
			time.Sleep(2 * time.Second)
			broker.CloseWith("replies", amqptest.Failure("amqp:link:message-size-exceeded", nil))
			replies.Wait()
		})
	}
}
