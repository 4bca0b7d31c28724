package simulation

import (
	"bytes"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

func TestJudgeNoticesDamagedBody(t *testing.T) {
	const size = 120
	for name, damage := range map[string]func([]byte){
		"one byte":               func(b []byte) { b[size-1]++ },
		"a repeated part":        func(b []byte) { copy(b, b[size/2:]) },
		"the bytes of its reply": func(b []byte) { copy(b, (&message{label: "m1.reply", size: size}).body()) },
	} {
		t.Run(name, func(t *testing.T) {
			m := &message{label: "m1", size: size}
			w := &world{scenario: &scenario{messages: []*message{m}}, labeled: map[string]*message{m.label: m}}
			received := amqp.NewMessage(bytes.Clone(m.body()))
			received.ApplicationProperties = map[string]any{labelProperty: m.label}
			_, err := w.keep(amqpjms.Consumer{}.View(received, w.began))
			require.NoError(t, err)
			damage(received.GetData())
			w.judgeViews()
			require.Len(t, w.findings, 1)
			require.Contains(t, w.findings[0].text, "other bytes")
		})
	}
}
