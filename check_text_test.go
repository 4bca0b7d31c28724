package amqpjms

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckFindsInvalidUTF8Anywhere(t *testing.T) {
	// Each value contains a six-byte string: either valid text, or an emoji as Classic forwards it from OpenWire.
	for name, value := range map[string]string{
		"string":                    `a1 06 TEXT`,
		"long string":               `b1 00000006 TEXT`,
		"list":                      `c0 0a 02 45 a1 06 TEXT`,
		"long list":                 `d0 0000000c 00000001 a1 06 TEXT`,
		"map key":                   `c1 0a 02 a1 06 TEXT 40`,
		"array":                     `e0 0b 02 a1 01 61 06 TEXT`,
		"array of lists":            `e0 0c 01 c0 09 01 a1 06 TEXT`,
		"described":                 `00 53 01 a1 06 TEXT`,
		"descriptor":                `00 a1 06 TEXT 40`,
		"described array":           `e0 0c 01 00 53 01 a1 06 TEXT`,
		"array's descriptor":        `e0 0c 01 00 a1 06 TEXT 50 01`,
		"array's second descriptor": `e0 0f 01 00 53 01 00 a1 06 TEXT 50 01`,
	} {
		size := len(encoded(t, strings.ReplaceAll(value, "TEXT", "000000000000")))
		entry := fmt.Sprintf(`c1 %02x 02 %%s 03 "x-a" %s`, size+6, value)
		for _, c := range []struct{ in, msg string }{
			{"delivery-annotation x-a", `00 53 71 ` + fmt.Sprintf(entry, "a3") + ` 00 53 77 40`},
			{"annotation x-a", `00 53 72 ` + fmt.Sprintf(entry, "a3") + ` 00 53 77 40`},
			{`property "x-a"`, `00 53 74 ` + fmt.Sprintf(entry, "a1") + ` 00 53 77 40`},
			{"body", `00 53 77 ` + value},
			{"body", fmt.Sprintf(`00 53 76 45 00 53 76 c0 %02x 01 %s`, size+1, value)},
			{"footer x-a", `00 53 77 40 00 53 78 ` + fmt.Sprintf(entry, "a3")},
		} {
			problems := func(text string) (all string) {
				for _, p := range Check(encoded(t, strings.ReplaceAll(c.msg, "TEXT", text)), BrokerJ()) {
					all += p.String() + "\n"
				}
				return all
			}
			assert.Regexp(t, "(?m)^"+c.in+": Qpid JMS: .*not valid UTF-8", problems("eda0bdedb982"), name)
			assert.NotContains(t, problems("f09f99826162"), "UTF-8", name)
		}
	}
}

func TestCheckFindsInvalidUTF8InIDsAndKeys(t *testing.T) {
	for in, msg := range map[string]string{
		"message-id":          `00 53 73 c0 04 01 a1 01 ff 00 53 77 40`,
		"correlation-id":      `00 53 73 c0 09 06 40 40 40 40 40 a1 01 ff 00 53 77 40`,
		"message-annotations": `00 53 72 c1 05 02 a1 01 ff 40 00 53 77 40`,
	} {
		assert.Regexp(t, in+": AMQP 1.0: [^:]*(: )?[^:]*not valid UTF-8", fmt.Sprint(Check(encoded(t, msg), BrokerJ())))
	}
}

func TestCheckTakesAnyBytesInBinary(t *testing.T) {
	assert.NotContains(t, fmt.Sprint(Check(encoded(t, `00 53 77 c0 06 01 a0 03 a1 01 ff`), BrokerJ())), "UTF-8")
}

func TestCheckDoesNotBlameTextForAMalformedArray(t *testing.T) {
	for name, array := range map[string]string{
		"no constructor":           `e0 01 01`,
		"truncated descriptor":     `e0 05 01 00 a1 02 ff`,
		"no type after descriptor": `e0 04 01 00 53 01`,
	} {
		problems := fmt.Sprint(Check(encoded(t, `00 53 77`+array), BrokerJ()))
		assert.Contains(t, problems, "body: AMQP 1.0: ", name)
		assert.NotContains(t, problems, "UTF-8", name)
	}
}

// TestProtocols/classic/emoji… in internal/interop shows these cases on the broker.
func TestCheckReportsWhatClassicsTransformerBreaks(t *testing.T) {
	const inData = " in data with a text content type becomes invalid UTF-8, and Qpid JMS loses a TextMessage"
	data := func(contentType, text string) Body {
		return Body{ContentType: contentType, Data: [][]byte{[]byte(text)}}
	}
	asBytes := data("application/json", `"😀"`)
	asBytes.Annotation = int8(BytesMessage)
	for _, row := range []struct {
		rule string
		body Body
		want string
	}{
		{"JSON", data("application/json", `"Grüße 😀"`), "a character above U+FFFF" + inData},
		{"TextDataBody", must(TextDataBody("😀")), "a character above U+FFFF" + inData},
		{"a BytesMessage with a text's content type", asBytes, "a character above U+FFFF" + inData},
		{"U+0000", data("text/plain", "a\x00"), "the character U+0000" + inData},
		{"U+0000 in a map", must(MapBody(map[string]any{"k": "\x00"})), "the character U+0000 in a map becomes invalid UTF-8, and Qpid JMS loses the message"},

		{"characters up to U+FFFF", data("application/json", "\"ü€\uffff\""), ""},
		{"TextBody", must(TextBody("😀\x00")), ""},
		{"BytesBody", BytesBody([]byte("😀\x00")), ""},
		{"no content type", data("", "😀"), ""},
		{"another charset", data("text/plain; charset=iso-8859-1", "😀"), ""},
		{"invalid UTF-8, which stays bytes", data("text/plain", "😀\xff"), ""},
	} {
		t.Run(row.rule, func(t *testing.T) {
			m := &amqp.Message{Data: row.body.Data, Value: row.body.Value, Properties: &amqp.MessageProperties{ContentType: &row.body.ContentType}}
			if row.body.Annotation != nil {
				m.Annotations = amqp.Annotations{AnnotationMessageKind: row.body.Annotation}
			}
			found := func(p Peer) (what string) {
				for _, problem := range must(CheckMessage(m, p)) {
					if rest, ok := strings.CutPrefix(problem.String(), "body: ActiveMQ Classic: with the jms transformer, "); ok {
						what += rest
					}
				}
				return what
			}
			require.Equal(t, row.want, found(ActiveMQ()))
			require.Equal(t, row.want, found(Peer{}))
			require.Empty(t, found(Artemis()))
		})
	}
}

func TestCheckOfAnEmojiAllocsNoMoreForOtherPeers(t *testing.T) {
	allocs := func(text string) float64 {
		msg := must((&amqp.Message{Data: [][]byte{[]byte(text)}, Properties: &amqp.MessageProperties{ContentType: Some("application/json").pointer()}}).MarshalBinary())
		return testing.AllocsPerRun(20, func() { Check(msg, Artemis()) })
	}
	require.Equal(t, allocs(`"abcd"`), allocs(`"😀"`))
}
