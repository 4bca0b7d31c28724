package amqpjms

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const kindAnnotationHex = `00 53 72 c1 17 02 a3 12 "x-opt-jms-msg-type" 51` // a byte follows

func TestStringBodyIsCopiedOnce(t *testing.T) {
	for name, test := range map[string]struct{ before, after string }{
		"as from JMS":          {kindAnnotationHex + "05", ""},
		"without a known kind": {"", ""},
		"with a footer":        {kindAnnotationHex + "05", "00 53 78 c1 01 00"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{2000, 1 << 20} {
				want := strings.Repeat("ä", size/2)
				message := slices.Concat(encoded(t, test.before+"00 53 77 b1"), be32(size), []byte(want), encoded(t, test.after))
				v := Consumer{Peer: ActiveMQ()}.ViewRaw(parseRaw(t, message), sentAt())
				var text Opt[string]
				var payload []byte
				allocs(t, 1, "Text", func() { text = must(v.Text()) })
				allocs(t, 1, "Payload", func() { payload = must(v.Payload()) })
				clear(message)
				require.True(t, text == Some(want) && string(payload) == want, "the results must outlive the message's buffer")
			}
		})
	}
}

// Text and Payload have a short path for a string. It must give the results and errors of View.Body.
func TestStringBodyAgreesWithBody(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(parts ...string) []byte { return encoded(t, parts[random.IntN(len(parts))]) }
	var valid, invalid int
	for range 5000 {
		var text []byte
		for range random.IntN(4) {
			text = append(text, pick(`"apples"`, `"Äpfel"`, `"🍎"`, "00", "ff", "ed a0 bc ed bd 8e")...)
		}
		str8, str32, symbol := []byte{0xa1, byte(len(text))}, append([]byte{0xb1}, be32(len(text))...), []byte{0xa3, byte(len(text))}
		message := slices.Concat(
			pick("", kindAnnotationHex+"05", kindAnnotationHex+"05", kindAnnotationHex+"03", kindAnnotationHex+"01", kindAnnotationHex+"63",
				`00 53 72 c1 18 02 a3 12 "x-opt-jms-msg-type" a1 01 "3"`),
			pick("", `00 53 74 c1 19 02 a1 15 "_AMQ_LARGE_COMPRESSED" 41`),
			pick("00 53 77", `00 a3 11 "amqp:amqp-value:*"`),
			[][]byte{str8, str32, symbol}[random.IntN(3)], text,
			// nothing, a footer, a malformed footer, or a second section
			pick("", "", "", "00 53 78 c1 01 00", "00 53 78 40", `00 53 77 a1 01 "b"`, "00 53 75 a0 00"),
		)
		if random.IntN(10) == 0 {
			message = message[:len(message)-1]
		}
		v := Consumer{Peer: []Peer{ActiveMQ(), Artemis()}[random.IntN(2)]}.ViewRaw(parseRaw(t, message), sentAt())

		var wantText Opt[string]
		var wantPayload []byte
		body, errBody := v.Body()
		errText, errPayload := errBody, errBody
		if errBody == nil {
			wantText, errText = body.Text()
			errPayload = v.checkBytes()
		}
		if errPayload == nil {
			wantPayload, errPayload = body.Payload()
		}

		gotText, err := v.Text()
		require.Equal(t, errText, err, "Text of %x", message)
		require.Equal(t, wantText, gotText, "Text of %x", message)
		gotPayload, err := v.Payload()
		require.Equal(t, errPayload, err, "Payload of %x", message)
		require.Equal(t, wantPayload, gotPayload, "Payload of %x", message) // also tells nil from empty
		if err == nil {
			valid++
		} else {
			invalid++
		}
	}
	require.Greater(t, min(valid, invalid), 500)
}
