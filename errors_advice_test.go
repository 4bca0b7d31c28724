package amqpjms

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestErrorsNameTheCallThatWorks(t *testing.T) {
	data, text := Body{Data: [][]byte{{'1'}}}, Body{ContentType: "application/json", Data: [][]byte{{'1'}}}
	delay := func(p Peer) error {
		return errorOnly(Producer{Peer: p, DeliveryDelay: time.Second}.Stamp(sentAt(), NewID()))
	}
	for name, row := range map[string]struct {
		refused, advised error
		want             string
	}{
		"Text of bytes":        {errorOnly(data.Text()), errorOnly(data.Payload()), "Payload reads both"},
		"Bytes of text":        {errorOnly(text.Bytes()), errorOnly(text.Payload()), "Payload reads both"},
		"Int of an int":        {errorOnly(ValueOf("p", 1).Int()), errorOnly(ValueOf("p", 1).Long()), "use Long"},
		"Short of a uint32":    {errorOnly(ValueOf("p", uint32(1)).Short()), errorOnly(ValueOf("p", uint32(1)).Long()), "use Long"},
		"Float of a float64":   {errorOnly(ValueOf("p", 1.5).Float()), errorOnly(ValueOf("p", 1.5).Double()), "use Double"},
		"delay without a Peer": {delay(Peer{}), delay(Artemis()), "such as Artemis()"},
		"delay without a form": {delay(Peer{}), delay(Peer{Delay: DelayAbsolute}), "set its Delay"},
	} {
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, row.refused, row.want)
			require.NoError(t, row.advised)
		})
	}
}

func TestRefusedOptNamesItsMethods(t *testing.T) {
	const advice = ": pass the value from Opt.Get or Opt.Or"
	prepare := func(m amqp.Message) error { return errorOnly(Producer{}.Prepare(&m, sentAt())) }
	compose := func(m Message) error { return errorOnly(Editor{}.Append(nil, Stamp{}, &m)) }
	for name, use := range map[string]func(v any) error{
		"IDFrom":              func(v any) error { return errorOnly(IDFrom(v)) },
		"correlation-id":      func(v any) error { return prepare(amqp.Message{Properties: &amqp.MessageProperties{CorrelationID: v}}) },
		"read id":             func(v any) error { return errorOnly(idOfField(FieldMessageID, v)) },
		"property":            func(v any) error { return prepare(amqp.Message{ApplicationProperties: map[string]any{"p": v}}) },
		"SetProperty":         func(v any) error { return Editor{}.SetProperty(new(amqp.Message), "p", v) },
		"JMSXGroupID":         func(v any) error { return Editor{}.SetProperty(new(amqp.Message), "JMSXGroupID", v) },
		"MapBody":             func(v any) error { return errorOnly(MapBody(map[string]any{"k": v})) },
		"StreamBody":          func(v any) error { return errorOnly(StreamBody([]any{v})) },
		"SelectorLiteral":     func(v any) error { return errorOnly(SelectorLiteral(v)) },
		"Message.Properties":  func(v any) error { return withConvertedTypes(compose(Message{Properties: []Entry{{"p", v}}})) },
		"Message.Annotations": func(v any) error { return compose(Message{Annotations: []Entry{{"x-a", v}}}) },
	} {
		t.Run(name, func(t *testing.T) {
			err := use(Some("a"))
			require.IsType(t, &ValueError{}, err)
			require.Equal(t, 1, strings.Count(err.Error(), advice), err)
			require.NoError(t, use(Some("a").Or("")))
		})
	}
	t.Run("JMSXGroupSeq", func(t *testing.T) {
		require.ErrorContains(t, Editor{}.SetProperty(new(amqp.Message), "JMSXGroupSeq", Some(int32(1))), advice)
	})
}

func TestDestinationSetRespellsString(t *testing.T) {
	for _, want := range []Destination{Queue.Named("orders"), Topic.Named("a b"), TemporaryQueue.Named("a"), TemporaryTopic.Named("a"), Queue.Named("a\tb"), {}} {
		t.Run(want.String(), func(t *testing.T) {
			var got Destination
			err := got.Set(want.String())
			require.ErrorContains(t, err, ": write ")
			_, advised, _ := strings.Cut(err.Error(), ": write ")
			require.NoError(t, got.Set(must(strconv.Unquote(advised))))
			require.Equal(t, want, got)
		})
	}
}
