package amqpjms_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
)

// A Go service sends a JMS application a reminder that is delivered tomorrow.
func ExampleProducer() {
	// What conn.Properties() of go-amqp returned.
	peer, known := amqpjms.DetectPeer(map[string]any{"product": "ActiveMQ", "version": "6.3.1"})
	if !known {
		log.Fatal("unknown broker: set the fields of a Peer")
	}
	reminders := amqpjms.Producer{
		Peer:          peer,
		Destination:   amqpjms.Destination{Kind: amqpjms.Queue, Name: "reminders"},
		Priority:      amqpjms.Some[uint8](7),
		TimeToLive:    48 * time.Hour,
		DeliveryDelay: 24 * time.Hour,
	}
	msg := new(amqp.Message)
	if err := (amqpjms.Editor{Peer: peer}).SetText(msg, "Your parcel waits at the station."); err != nil {
		log.Fatal(err)
	}
	now := time.Date(2026, 11, 30, 8, 0, 0, 0, time.UTC) // time.Now()
	stamp, err := reminders.Prepare(msg, now)
	if err != nil {
		log.Fatal(err)
	}
	// A sender without an address serves all destinations:
	//	sender, err := session.NewSender(ctx, "", nil)
	//	err = amqpjms.Send(ctx, sender, msg)
	fmt.Println("to", stamp.Address)
	fmt.Println("delivered", time.UnixMilli(stamp.DeliveryTime).UTC())
	fmt.Println("expires", time.UnixMilli(stamp.Expiration).UTC())

	// Where the broker cannot delay, nothing is sent.
	reminders.Peer = amqpjms.RabbitMQ()
	_, err = reminders.Prepare(msg, now)
	fmt.Println(err)

	// Output:
	// to queue://reminders
	// delivered 2026-12-01 08:00:00 +0000 UTC
	// expires 2026-12-02 08:00:00 +0000 UTC
	// amqpjms: delivery delay 24h0m0s: the peer cannot delay (Producer.Peer)
}

// A broker without a scheduler rejects a message that asks to be delivered later.
func ExampleDelayRequest() {
	encoded := []byte("\x00\x53\x72\xc1\x1f\x02\xa3\x13x-opt-delivery-time\x81\x00\x00\x01\xa2\x2d\x1b\x91\x75" + "\x00\x53\x77\xa1\x05hello")
	var m amqpjms.RawMessage
	if err := m.Parse(encoded); err != nil {
		log.Fatal(err)
	}
	now := time.UnixMilli(1796053106157) // time.Now()
	delay, err := m.DelayRequest(now)
	if err != nil {
		log.Fatal(err)
	}
	if !delay.Due(now) {
		condition, description := delay.RejectError()
		fmt.Println(condition + ": " + description)
	}
	// Output: amqp:not-implemented: delayed delivery is not supported; the message requests it by x-opt-delivery-time
}

// A Go service finds the request to which a JMS application replied: it keeps the ids that it sent, whatever their type.
func ExampleID() {
	sent, err := amqpjms.IDFrom(uint64(42)) // msg.Properties.MessageID
	if err != nil {
		log.Fatal(err)
	}
	requests := map[amqpjms.ID]string{sent: "price of 4711"}
	fmt.Println("JMSMessageID", sent.JMSMessageID())

	// What the application set as JMSCorrelationID.
	id, err := amqpjms.ParseID("ID:AMQP_ULONG:42")
	fmt.Println(requests[id], err)
	// Output:
	// JMSMessageID ID:AMQP_ULONG:42
	// price of 4711 <nil>
}

// A Go service answers the request of a JMS application, which waits on a temporary queue for a message with the
// correlation id that it expects.
func ExampleView_Reply() {
	peer := amqpjms.ActiveMQ()
	prices := amqpjms.Consumer{Peer: peer, Destination: amqpjms.Destination{Kind: amqpjms.Queue, Name: "prices"}}
	m := receive("PRICE?") // from an amqp.Receiver
	request := prices.View(m, time.Now())
	text, err := request.Text()
	if err != nil {
		log.Fatal(err) // of the body alone: the rest of the message can be read
	}
	if text.Or("") != "PRICE?" {
		return
	}
	reply, to, err := request.Reply(amqpjms.CorrelationIDFirst)
	if err != nil {
		log.Fatal(err) // the request does not ask for a reply
	}
	if err := (amqpjms.Editor{Peer: peer}).SetText(reply, "42 EUR"); err != nil {
		log.Fatal(err)
	}
	producer := amqpjms.Producer{Peer: peer, Destination: to, TimeToLive: time.Minute}
	stamp, err := producer.Prepare(reply, time.Now())
	if err != nil {
		log.Fatal(err)
	}
	// err = amqpjms.Send(ctx, sender, reply), with an amqp.Sender to stamp.Address, or to no address
	fmt.Println(stamp.Destination.Kind, stamp.Address, reply.Properties.CorrelationID, reply.Value)
	// Output: temporary queue temp-queue://ID:1:1 ID:request-1 42 EUR
}

// receive returns a request as go-amqp decodes it.
func receive(text string) *amqp.Message {
	replyTo := "temp-queue://ID:1:1"
	return &amqp.Message{
		Annotations: amqp.Annotations{"x-opt-jms-msg-type": int8(5), "x-opt-jms-reply-to": int8(2)},
		Properties:  &amqp.MessageProperties{MessageID: "ID:request-1", ReplyTo: &replyTo},
		Value:       text,
	}
}

// An order for a JMS application. Other kinds of message are set by SetText, SetBytes, SetStream and SetObject.
func ExampleEditor() {
	w := amqpjms.Editor{Peer: amqpjms.Artemis()}
	m := new(amqp.Message)
	if err := w.SetMap(m, map[string]any{"article": int64(4711), "price": 42.5}); err != nil {
		log.Fatal(err)
	}
	if err := w.SetProperties(m, map[string]any{"region": "north", "JMSXGroupID": "customer 7"}); err != nil {
		log.Fatal(err)
	}
	if err := w.SetReplyTo(m, amqpjms.Destination{Kind: amqpjms.Queue, Name: "confirmations"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(m.Annotations)
	fmt.Println(m.ApplicationProperties, *m.Properties.GroupID, *m.Properties.ReplyTo)

	// A Go int is not a type of JMS.
	fmt.Println(w.SetProperty(m, "items", 3))
	// Output:
	// map[x-opt-jms-msg-type:2 x-opt-jms-reply-to:0]
	// map[region:north] customer 7 confirmations
	// amqpjms: property "items" of type int: want bool, int8, int16, int32, int64, float32, float64, string or nil
}

// A Go service reads a message of any kind, and its properties with JMS's conversions.
func ExampleConsumer_View() {
	m := &amqp.Message{
		Header:                &amqp.MessageHeader{Durable: true, Priority: 4},
		Annotations:           amqp.Annotations{"x-opt-jms-msg-type": int8(2)},
		ApplicationProperties: map[string]any{"retries": uint8(3)},
		Value:                 map[string]any{"ratio": float32(0.5)},
	}
	v := amqpjms.Consumer{}.View(m, time.Now())
	kind, err := v.Kind()
	if err != nil {
		log.Fatal(err)
	}
	switch kind {
	case amqpjms.MapMessage:
		values, err := v.Map()
		if err != nil {
			log.Fatal(err)
		}
		ratio, err := amqpjms.ValueOf("ratio", values["ratio"]).Double()
		fmt.Println(ratio, err)
	case amqpjms.TextMessage, amqpjms.BytesMessage:
		payload, err := v.Payload() // whatever section it is in
		fmt.Println(string(payload), err)
	}
	retries, err := v.Property("retries").Int()
	fmt.Println(retries, err)
	_, err = v.Property("retries").Byte()
	fmt.Println(err)
	// Output:
	// 0.5 <nil>
	// 3 <nil>
	// amqpjms: property "retries" ubyte: cannot be read as byte
}

// A program that writes messages without this package finds what a broker or a JMS application would misread.
func ExampleCheckMessage() {
	m := &amqp.Message{
		Annotations: amqp.Annotations{"x-opt-jms-dest": uint8(0)},
		Properties:  &amqp.MessageProperties{MessageID: uint64(7)},
	}
	problems, err := amqpjms.CheckMessage(m, amqpjms.RabbitMQ())
	if err != nil {
		log.Fatal(err)
	}
	for _, p := range problems {
		fmt.Println(p)
	}
	// Output:
	// header: RabbitMQ: durable is unset: read as true before 4.2, false since
	// annotation x-opt-jms-dest: Qpid JMS: got ubyte, want byte: ignored
	// message-id: RabbitMQ: ulong: AMQP 0-9-1 clients get it as text
	// body: RabbitMQ: no section: ends the session (4.0) or the link (4.3)
}

// A bridge passes a message on from one broker to another. What belongs to the delivery that is over stays behind.
func ExampleForwarder_Forward() {
	m := &amqp.Message{
		DeliveryTag:         []byte{1},
		Header:              &amqp.MessageHeader{Durable: true, Priority: 4, DeliveryCount: 2},
		DeliveryAnnotations: amqp.Annotations{"x-opt-hop": true},
		Annotations:         amqp.Annotations{"x-opt-custom": "kept"},
		Data:                [][]byte{{1}, {2}},
	}
	out, err := amqpjms.Forwarder{From: amqpjms.Artemis(), To: amqpjms.RabbitMQ()}.Forward(m, time.Now())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(out.DeliveryTag, out.Header.DeliveryCount, out.DeliveryAnnotations, out.Annotations, out.Data)
	// Output: [] 0 map[] map[x-opt-custom:kept] [[1] [2]]
}

// A gateway marks an encoded message and takes its delay off. Everything else stays byte for byte.
func ExampleChange_AppendTo() {
	encoded := []byte("\x00\x53\x72\xc1\x1f\x02\xa3\x13x-opt-delivery-time\x81\x00\x00\x01\xa2\x2d\x1b\x91\x75" + "\x00\x53\x77\xa1\x05hello")
	var m amqpjms.RawMessage
	if err := m.Parse(encoded); err != nil {
		log.Fatal(err)
	}
	out, err := amqpjms.Change{Annotations: []amqpjms.Entry{
		{Name: amqpjms.AnnotationDeliveryTime}, // without a value: removed
		{Name: "x-opt-via", Value: "gateway"},
	}}.AppendTo(nil, &m)
	fmt.Printf("%q %v\n", out, err)
	// Output: "\x00Sr\xc1\x15\x02\xa3\tx-opt-via\xa1\agateway\x00Sw\xa1\x05hello" <nil>
}

// A Go service handles orders, 16 at once but those of a group one after the other, until it is interrupted. When the
// connection is lost it makes another.
func ExampleWorkers() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	orders := amqpjms.Destination{Kind: amqpjms.Queue, Name: "orders"}
	workers := amqpjms.Workers{
		Consumer: amqpjms.Consumer{Peer: amqpjms.RabbitMQ(), Destination: orders},
		Handlers: 16, Held: 500, Retries: 5, Grace: 10 * time.Second,
	}
	handle := func(ctx context.Context, order amqpjms.View) (amqpjms.Outcome, error) {
		text, err := order.Text()
		fmt.Println(text.Or(""))
		return amqpjms.Accepted, err
	}
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		conn, err := amqp.Dial(ctx, "amqp://localhost", &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
		if err == nil {
			var link *amqpjms.OpenConsumer
			if link, err = workers.Consumer.Open(ctx, conn, 1, -1); err == nil {
				err = workers.Run(ctx, link.Receiver, handle)
				leaving, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				err = errors.Join(err, link.Leave(leaving))
				cancel()
			}
			conn.Close()
		}
		log.Print(err)
	}
}

// A requester selects its reply by a correlation id, which survives brokers that change the message id.
func Example_replySelector() {
	peer, request := amqpjms.Artemis(), new(amqp.Message)
	editor := amqpjms.Editor{Peer: peer}
	id := amqpjms.NewID()
	editor.SetCorrelationID(request, id)
	selector, err := peer.ReplySelector(id)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(selector) // for Consumer.Selector
}
