package amqpjms

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms/internal/testsize"
	"github.com/stretchr/testify/require"
)

// Unless a message violates AMQP, Check blames go-amqp exactly when go-amqp cannot decode it.
func TestCheckAgreesWithGoAMQP(t *testing.T) {
	messages := [][]byte{
		encoded(t, `00 53 70 c0 02 01 41 00 53 77 e0 02 03 41`),
		encoded(t, `00 53 77 e0 05 02 71 000000`),
		encoded(t, `00 53 77 00 53 70 45`),
		encoded(t, `00 53 74 c1 0b 02 a1 01 "a" e0 05 03 a0 000000`),
		encoded(t, `00 53 74 c1 0b 02 a1 01 "a" e0 05 03 a0 000000 00 53 77 40`),
		encoded(t, `00 53 76 d0 00010005 00010001`+strings.Repeat("40", 65537)),
		encoded(t, `00 53 77 e0 09 01 c1 06 02 00 53 7a 45 40`),
	}
	w := wireMaker{rand.New(rand.NewPCG(1, 2))}
	for range testsize.Pick(4000, 400_000) {
		messages = append(messages, w.message("a"))
	}
	for _, msg := range messages {
		problems := Check(msg, BrokerJ())
		ends := slices.ContainsFunc(problems, func(p Problem) bool { return p.Who == whoGoAMQP && strings.Contains(p.What, "ends the") })
		invalid := slices.ContainsFunc(problems, func(p Problem) bool { return p.Who == whoAMQP })
		if decodes := goAMQPDecodes(msg); !invalid && decodes == ends {
			t.Fatalf("%.200x: go-amqp decodes it: %v; problems: %v", msg, decodes, problems)
		}
	}
}

func TestCheckKeepsDeepValuesFromGoAMQP(t *testing.T) {
	problems := Check([]byte("\x00\x53\x77"+strings.Repeat("\x00\x44", 1000)+"\x40"), BrokerJ())
	require.Regexp(t, "^body: go-amqp: nested more than 100 deep", problems[len(problems)-1])

	// What lies below that depth is not checked, whatever holds it.
	for name, around := range map[string]func(inner []byte) []byte{
		"list":      func(v []byte) []byte { return slices.Concat([]byte{0xd0}, be32(4+len(v)), be32(1), v) },
		"map key":   func(v []byte) []byte { return slices.Concat([]byte{0xd1}, be32(5+len(v)), be32(2), v, []byte{0x40}) },
		"map value": func(v []byte) []byte { return slices.Concat([]byte{0xd1}, be32(5+len(v)), be32(2), []byte{0x41}, v) },
		"described": func(v []byte) []byte { return slices.Concat([]byte{0x00, 0x44}, v) },
	} {
		value := encoded(t, `00 44 73 00000030`) // a described char, which is one level
		for depth := 2; depth <= 101; depth++ {
			value = around(value)
			if depth < 100 {
				continue
			}
			problems := Check(slices.Concat(encoded(t, `00 53 77`), value), BrokerJ())
			require.Equal(t, depth == 100, slices.Contains(problems, Problem{"body", "go-amqp", "char: ends the link"}), "%s, %d deep: %v", name, depth, problems)
		}
	}
}

// An array of zero-width elements is valid AMQP [amqp 1.2], although go-amqp refuses it.
func TestArrayWithoutData(t *testing.T) {
	msg := encoded(t, `00 53 77 e0 02 03 41`)
	got, err := Consumer{}.ViewRaw(parseRaw(t, msg), time.Time{}).Object()
	require.NoError(t, err)
	require.Equal(t, []bool{true, true, true}, got)
	problems := Check(msg, BrokerJ())
	require.Len(t, problems, 3)
	require.Equal(t, productBrokerJ, problems[0].Who)
	require.Equal(t, whoJMS, problems[1].Who)
	require.Equal(t, whoGoAMQP, problems[2].Who)
}

// AMQP allows any number of zero-width elements.
func TestCheckDoesNotBlameAMQPForOurLimit(t *testing.T) {
	problems := Check(encoded(t, `00 53 70 c0 02 01 41 00 53 77 e0 02 21 44`), BrokerJ())
	require.Equal(t, []Problem{
		{"body", "Qpid Broker-J", "an array whose elements have no bytes: ends the sender's link, session or connection by default"},
		{"body", "Qpid JMS", "values nested 32 deep, or an array whose elements have no bytes: the application never gets the message, unless its Proton-J is older than 0.35"},
		{"body", "go-amqp", "too many array elements of zero width: got 33, want at most 32: ends the link"},
	}, problems)
}
