package amqpjms

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

func TestOpt(t *testing.T) {
	var none Opt[uint8]
	v, ok := none.Get()
	require.False(t, ok)
	require.Zero(t, v)
	require.Equal(t, uint8(4), none.Or(4))
	require.Equal(t, "unset", none.String())
	zero := Some[uint8](0)
	v, ok = zero.Get()
	require.True(t, ok)
	require.Zero(t, v)
	require.Zero(t, zero.Or(4))
	require.Equal(t, "0", zero.String())
	require.NotEqual(t, none, zero)
	require.Equal(t, "true", Some(true).String())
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
		"Message.Properties":  func(v any) error { return compose(Message{Properties: []Entry{{"p", v}}}) },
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
