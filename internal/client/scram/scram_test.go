package scram

import (
	"bytes"
	"strings"
	"testing"

	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// The example of RFC 7677, section 3.
const (
	exampleNonce       = "rOprNGfwEbeRWgbNEkqO"
	exampleBothNonces  = exampleNonce + "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	exampleSalted      = "r=" + exampleBothNonces + ",s=W22ZaJ0SNY7soEsUEjb6gQ=="
	exampleServerFirst = exampleSalted + ",i=4096"
	exampleServerFinal = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
)

func example(t *testing.T) *exchange {
	e, err := newExchange("user", "pencil", exampleNonce)
	require.NoError(t, err)
	return e
}

func TestExchangeMatchesRFC(t *testing.T) {
	e := example(t)
	require.Equal(t, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO", e.first())
	require.Error(t, e.verify("v="), "before the proof")
	final, err := e.prove(exampleServerFirst)
	require.NoError(t, err)
	require.Equal(t, "c=biws,r="+exampleBothNonces+",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", final)
	require.NoError(t, e.verify(exampleServerFinal))
	require.NoError(t, e.verify(exampleServerFinal+",x=extension"))
	for _, wrong := range []string{"", "v=", "v=!", strings.Replace(exampleServerFinal, "6", "7", 1), "e=other-error"} {
		err := e.verify(wrong)
		require.Error(t, err, wrong)
		require.NotErrorIs(t, err, ErrRefused, wrong)
	}
	require.ErrorIs(t, e.verify("e=invalid-proof"), ErrRefused)
}

func TestInvalidChallenges(t *testing.T) {
	for message, want := range map[string]string{
		"":                                    `want "r="`,
		"m=mandatory," + exampleServerFirst:   `starts with "m="`,
		exampleSalted:                         `want "i="`,
		exampleSalted + ",i=0":                "iteration count",
		exampleSalted + ",i=-1":               "iteration count",
		exampleSalted + ",i=1000001":          "want 1 to 1000000",
		exampleSalted + ",i=9999999999999999": "iteration count",
		"r=another,s=AAAA,i=1":                "nonce",
		"r=" + exampleNonce + ",s=AAAA,i=1":   "nonce",
		"r=" + exampleBothNonces + ",s=!,i=1": "salt",
		"e=no\nresources":                     `"no\nresources"`,
	} {
		_, err := example(t).prove(message)
		require.ErrorContains(t, err, want, message)
	}
}

func TestUserIsEscaped(t *testing.T) {
	e, err := newExchange("cn=a,o=b", "pencil", "x")
	require.NoError(t, err)
	require.Equal(t, "n,,n=cn=3Da=2Co=3Db,r=x", e.first())
}

func FuzzParse(f *testing.F) {
	for _, message := range []string{exampleServerFirst, exampleServerFinal, "e=unknown-user"} {
		f.Add([]byte(message))
		f.Add(encodeFrame(saslChallenge, wire.AppendBinary(nil, message)))
		f.Add(encodeFrame(saslOutcome, wire.AppendUbyte(nil, outcomeOK), wire.AppendBinary(nil, message)))
	}
	f.Add(encodeOffer([]string{"CRAM-MD5", Mechanism}))
	f.Fuzz(func(t *testing.T, b []byte) {
		message := string(b)
		if unit, err := readUnit(bytes.NewReader(b)); err == nil {
			require.LessOrEqual(t, len(unit), maxFrame)
			if parsed, err := parseFrame(unit); err == nil {
				message = parsed.data
			}
		}
		if c, err := parseChallenge(message); err == nil {
			require.True(t, 1 <= c.iterations && c.iterations <= maxIterations)
			require.True(t, strings.HasPrefix(message, "r="+c.nonce+",s="))
		} else {
			require.NotContains(t, err.Error(), "\n")
		}
		require.Error(t, example(t).verify(message), "no proof was sent")
	})
}
