package clienttest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

const groupID = "JMSXGroupID"

func bothViews(m *amqp.Message) map[string]amqpjms.View {
	return map[string]amqpjms.View{"encoded": viewAsReceived(m), "decoded": amqpjms.Consumer{Peer: amqpjms.Artemis()}.View(m, time.Now())}
}

func TestCopyKeepsItsGroup(t *testing.T) {
	group, queue := "g", "q"
	for kind, v := range bothViews(&amqp.Message{Properties: &amqp.MessageProperties{GroupID: &group, ReplyTo: &queue}, Value: "a"}) {
		m := amqpjms.NewText("copy")
		for _, name := range must(v.PropertyNames()) {
			m.Properties = append(m.Properties, amqpjms.Entry{Name: name, Value: v.Property(name)})
		}
		withRigs(t, map[string]func(*rig){
			kind + "/Send":    func(g *rig) { must(g.Send(g.t.Context(), toQueue(queue), m)) },
			kind + "/SendAll": func(g *rig) { must(g.SendAll(g.t.Context(), toQueue(queue), []*amqpjms.Message{m})) },
			kind + "/Reply":   func(g *rig) { require.NoError(g.t, g.Reply(g.t.Context(), v, m)) },
			kind + "/Request": func(g *rig) {
				_, err := g.Request(g.within(time.Second), toQueue(queue), m)
				require.ErrorIs(g.t, err, context.DeadlineExceeded)
			},
			kind + "/Tx.Send": func(g *rig) {
				require.NoError(g.t, g.Transact(g.t.Context(), func(tx *amqpjms.Tx) error {
					_, err := tx.Send(toQueue(queue), m)
					return err
				}))
			},
		}, func(t *testing.T, g *rig, send func(*rig)) {
			g.dial()
			send(g)
			sent := g.stored(queue)[0]
			require.Equal(t, &group, sent.Properties.GroupID)
			require.Equal(t, group, sent.ApplicationProperties[groupID])
		})
	}
}

func TestWhichValuesSetTheGroup(t *testing.T) {
	type row struct {
		values []any // of the properties named JMSXGroupID
		group  amqpjms.Opt[string]
		sets   bool
	}
	made := amqpjms.ValueOf(groupID, "g")
	received := bothViews(&amqp.Message{ApplicationProperties: map[string]any{groupID: "g", "customer": "c"}, Value: "a"})
	withRigs(t, map[string]row{
		"ValueOf":                        {values: []any{made}},
		"another property":               {values: []any{received["encoded"].Property("customer")}, sets: true},
		"beside GroupID":                 {values: []any{made}, group: amqpjms.Some("g"), sets: true},
		"beside a string, which sets it": {values: []any{made, "g"}, sets: true},
		"a string":                       {values: []any{"g"}, sets: true},
		"absent":                         {values: []any{received["encoded"].Property(groupID)}},
		"null":                           {values: []any{amqpjms.ValueOf(groupID, nil)}},
		"encoded application property":   {values: []any{received["encoded"].ApplicationProperty(groupID)}},
		"decoded application property":   {values: []any{received["decoded"].ApplicationProperty(groupID)}},
	}, func(t *testing.T, g *rig, r row) {
		g.dial()
		m := &amqpjms.Message{GroupID: r.group}
		for _, value := range r.values {
			m.Properties = append(m.Properties, amqpjms.Entry{Name: groupID, Value: value})
		}
		must(g.Send(t.Context(), toQueue("q"), m))
		require.Equal(t, r.sets, g.stored("q")[0].Properties.GroupID != nil)
	})
	withRigs(t, received, func(t *testing.T, g *rig, v amqpjms.View) {
		g.dial()
		_, parts, err := v.Parts()
		require.NoError(t, err)
		must(g.Send(t.Context(), toQueue("q"), &parts))
		require.NoError(t, g.Resend(t.Context(), amqpjms.Queue.Named("q"), v, nil))
		require.NoError(t, g.Forward(t.Context(), amqpjms.Queue.Named("q"), v))
		o := &amqpjms.ConsumeOptions{Limit: 3, DeadLetter: amqpjms.Queue.Named("dead")}
		require.NoError(t, <-g.consume(fromQueue("q"), o, failFor("a", amqpjms.ErrPermanent)))
		require.Len(t, g.stored("dead"), 3)
		require.Nil(t, g.stored("dead")[0].Properties.GroupID)
	})
}

const sharingWarning = "to divide the messages among replicas, consume with a Client that has no client id"

func TestSharedSubscriptionWithClientIDWarns(t *testing.T) {
	type row struct {
		clientID, containerID, urlOptions string
		shared, durable                   bool
		want                              int // for each connection
	}
	withRigs(t, map[string]row{
		"shared":                 {clientID: "pod-a", shared: true, want: 1},
		"shared and durable":     {clientID: "pod-a", shared: true, durable: true, want: 1},
		"client id in the URL":   {urlOptions: "?jms.clientID=pod-a", shared: true, want: 1},
		"container id":           {containerID: "pod-a", shared: true, want: 1},
		"without a client id":    {shared: true, durable: true},
		"durable but not shared": {clientID: "pod-a", durable: true},
	}, func(t *testing.T, g *rig, row row) {
		g.options.ClientID, g.options.Conn.ContainerID = row.clientID, row.containerID
		require.NoError(t, g.dialURL(rigURL+row.urlOptions))
		from := newsSubscriber()
		from.Shared, from.Durable = row.shared, row.durable
		require.Empty(t, g.consume(from, nil, nil))
		require.Equal(t, row.want, strings.Count(g.logs.String(), sharingWarning))
		require.Equal(t, row.want, strings.Count(g.logs.String(), "Conn.ContainerID"))

		g.broker.Cut()
		time.Sleep(time.Minute)
		require.Equal(t, 2*row.want, strings.Count(g.logs.String(), sharingWarning))
	})
}

// Each value replaces the content of each kind of body. The received message must be readable as the kind that it states.
func TestBodyThatContradictsItsKindIsReadable(t *testing.T) {
	readers := map[amqpjms.MessageKind]func(amqpjms.View) bool{
		amqpjms.TextMessage:   func(v amqpjms.View) bool { _, err := v.Text(); return err == nil },
		amqpjms.BytesMessage:  func(v amqpjms.View) bool { _, err := v.Bytes(); return err == nil },
		amqpjms.MapMessage:    func(v amqpjms.View) bool { _, err := v.Map(); return err == nil },
		amqpjms.StreamMessage: func(v amqpjms.View) bool { _, err := v.Stream(); return err == nil },
		amqpjms.ObjectMessage: func(v amqpjms.View) bool { _, err := v.Object(); return err == nil },
		amqpjms.PlainMessage: func(v amqpjms.View) bool {
			_, err := v.Payload()
			return err == nil || must(v.Body()).Value == amqp.Null{}
		},
	}
	contents := map[string]amqpjms.Body{
		"none": {}, "null": {Value: amqp.Null{}}, "string": {Value: "a"}, "symbol": {Value: amqp.Symbol("a")}, "bytes": {Value: []byte("{}")},
		"number": {Value: 1}, "map": {Value: map[string]any{"a": "b"}}, "list": {Value: []any{"a"}}, "array": {Value: []string{"a"}},
		"data": {Data: [][]byte{[]byte("a")}}, "sequence": {Sequences: [][]any{{"a"}}},
		"Value": {Value: amqpjms.ValueOf("", "a")}, "RawValue": {Value: amqpjms.RawValue("\xa0\x01a")},
		"absent Value": {Value: amqpjms.Value{}}, "array of ubyte": {Value: amqpjms.RawValue("\xe0\x03\x01\x50a")},
	}
	for kind := range readers {
		t.Run(kind.String(), func(t *testing.T) {
			withRigs(t, contents, func(t *testing.T, g *rig, body amqpjms.Body) {
				g.dial()
				body.Annotation = int8(kind)
				must(g.Send(t.Context(), toQueue("q"), &amqpjms.Message{Body: body}))
				var raw amqpjms.RawMessage
				require.NoError(t, raw.Parse(g.broker.Messages("q")[0]))
				v := amqpjms.Consumer{}.ViewRaw(&raw, time.Now())
				require.True(t, readers[must(v.Kind())](v))
			})
		})
	}
}
