package clienttest

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// A doorman is a broker's SASL layer. It checks SCRAM-SHA-256, and takes any other mechanism on trust.
type doorman struct {
	offers      string // separated by spaces; by default those of Broker-J
	inChallenge bool   // send the signature in a challenge, not in the outcome
	edit        func(message string) string
	onlySCRAM   bool // refuse any other mechanism
	silent      bool // after the client's first message

	heard *journal // the client's frames
}

func (g *rig) guard(d doorman) *journal {
	d.heard = new(journal)
	if d.edit == nil {
		d.edit = func(message string) string { return message }
	}
	g.broker.SASL = d.admit
	return d.heard
}

func (d doorman) admit(socket net.Conn) bool {
	const mechanisms, challenge, outcome = 0x40, 0x42, 0x44
	say := func(descriptor byte, fields ...[]byte) {
		b := append([]byte{0, 0, 0, 0, 2, 1, 0, 0, 0, 0x53, descriptor, 0, 0, 0}, slices.Concat(fields...)...)
		b = wire.End(b, 11, wire.List, len(fields))
		binary.BigEndian.PutUint32(b, uint32(len(b)))
		_, _ = socket.Write(b) // hear finds out
	}
	hear := func() (mechanism, data string) {
		f, err := protocol.ReadFrame(socket)
		if err != nil {
			return "", ""
		}
		_, _ = d.heard.Write(f)
		r := wire.NewReader(f.Body())
		r.Descriptor()
		r.List()
		if r.Next() == wire.Symbol {
			mechanism = string(r.Symbol())
		}
		return mechanism, string(r.Binary())
	}
	if _, err := io.CopyN(socket, socket, 8); err != nil { // the protocol header
		return false
	}
	offers, array := strings.Split(cmp.Or(d.offers, "CRAM-MD5 SCRAM-SHA-1 SCRAM-SHA-256"), " "), wire.BeginArray(nil, wire.Symbol)
	for _, offer := range offers {
		array = wire.AppendElement(array, offer)
	}
	say(mechanisms, wire.End(array, 0, wire.Array, len(offers)))
	mechanism, first := hear()
	switch {
	case d.silent || mechanism == "":
		hear()
		return false
	case mechanism != "SCRAM-SHA-256" && d.onlySCRAM:
		say(outcome, wire.AppendUbyte(nil, 1))
		return false
	case mechanism != "SCRAM-SHA-256":
		say(outcome, wire.AppendUbyte(nil, 0))
		return true
	}

	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	_, nonce, _ := strings.Cut(first, ",r=")
	serverFirst := d.edit("r=" + nonce + "more,s=c2FsdA==,i=16")
	say(challenge, wire.AppendBinary(nil, serverFirst))
	_, final := hear()
	final, proof, _ := strings.Cut(final, ",p=")
	transcript := strings.TrimPrefix(first, "n,,") + "," + serverFirst + "," + final
	salted := must(pbkdf2.Key(sha256.New, rigPassword, []byte("salt"), 16, sha256.Size))
	want := mac(salted, "Client Key")
	stored := sha256.Sum256(want)
	subtle.XORBytes(want, want, mac(stored[:], transcript))
	if proof != base64.StdEncoding.EncodeToString(want) {
		say(outcome, wire.AppendUbyte(nil, 1))
		return false
	}
	signature := wire.AppendBinary(nil, d.edit("v="+base64.StdEncoding.EncodeToString(mac(mac(salted, "Server Key"), transcript))))
	if d.inChallenge {
		say(challenge, signature)
		hear()
		signature = wire.AppendNull(nil)
	}
	say(outcome, wire.AppendUbyte(nil, 0), signature)
	return true
}

func TestClientLogsInWithSCRAM(t *testing.T) {
	type row struct {
		doorman
		url         string
		sasl        amqp.SASLType
		credentials func(context.Context) (string, string, error)
	}
	withRigs(t, map[string]row{
		"URL":                      {url: rigURL},
		"URL options":              {url: "amqp://127.0.0.1?jms.username=user&jms.password=" + rigPassword},
		"virtual host":             {url: rigURL + "/shop"},
		"SASLType":                 {sasl: amqp.SASLTypePlain("user", rigPassword)},
		"Credentials":              {credentials: func(context.Context) (string, string, error) { return "user", rigPassword, nil }},
		"signature in a challenge": {url: rigURL, doorman: doorman{inChallenge: true}},
		"ANONYMOUS on offer too":   {url: rigURL, doorman: doorman{offers: "ANONYMOUS SCRAM-SHA-256"}},
	}, func(t *testing.T, g *rig, row row) {
		heard := g.guard(row.doorman)
		g.options.Conn.SASLType, g.options.Credentials = row.sasl, row.credentials
		require.NoError(t, g.dialURL(cmp.Or(row.url, "amqp://127.0.0.1")))
		g.crash()
		g.down.Store(false)
		require.NoError(t, g.sendText("orders", "after a reconnect"))
		require.Contains(t, heard.String(), "n,,n=user,r=")
		require.NotContains(t, heard.String(), rigPassword)
	})
}

// The broker hears from a Client what it hears from plain go-amqp.
func TestClientKeepsOtherLogins(t *testing.T) {
	type row struct {
		offers string
		sasl   amqp.SASLType
	}
	password := amqp.SASLTypePlain("user", rigPassword)
	withRigs(t, map[string]row{
		"PLAIN":     {"SCRAM-SHA-256 PLAIN", password},
		"ANONYMOUS": {"SCRAM-SHA-256 ANONYMOUS", amqp.SASLTypeAnonymous()},
		"EXTERNAL":  {"SCRAM-SHA-256 EXTERNAL", amqp.SASLTypeExternal("")},
		"XOAUTH2":   {"SCRAM-SHA-256 XOAUTH2", amqp.SASLTypeXOAUTH2("user", "token", 0)},
		"PLAIN or else EXTERNAL": {"SCRAM-SHA-256 EXTERNAL", func(c *amqp.Conn) error {
			return cmp.Or(password(c), amqp.SASLTypeExternal("")(c))
		}},
	}, func(t *testing.T, g *rig, row row) {
		want := g.guard(doorman{offers: row.offers})
		g.options.Conn.SASLType = row.sasl
		_ = must(amqp.NewConn(t.Context(), g.broker.Dial(), &g.options.Conn)).Close() // go-amqp can report the pipe that it has just closed
		heard := g.guard(doorman{offers: row.offers})
		require.NoError(t, g.dialURL("amqp://127.0.0.1"))
		require.Equal(t, want.String(), heard.String())
	})
}

func TestClientLogsInWithoutSASL(t *testing.T) {
	withRig(t, func(t *testing.T, g *rig) {
		g.options.Conn.SASLType = func(*amqp.Conn) error { return nil }
		require.NoError(t, g.dialURL("amqp://127.0.0.1"))
	})
}

func TestClientExplainsFailedLogin(t *testing.T) {
	type row struct {
		doorman
		user, want string
	}
	const user = "user:" + rigPassword + "@"
	replacing := func(prefix, by string) doorman {
		return doorman{edit: func(message string) string {
			if before, _, found := strings.Cut(","+message, ","+prefix); found {
				return strings.TrimPrefix(before+","+by, ",")
			}
			return message
		}}
	}
	withRigs(t, map[string]row{
		"wrong password":  {doorman{}, "user:hunter22@", "refused the credentials"},
		"invalid proof":   {replacing("v=", "e=invalid-proof"), user, "refused the credentials"},
		"wrong signature": {replacing("v=", "v=AAAA"), user, "signature is wrong"},
		"no signature":    {replacing("v=", ""), user, "no signature"},
		"wrong nonce":     {replacing("r=", "r=other,s=AAAA,i=1"), user, "nonce"},
		"iterations":      {replacing("i=", "i=2000000000"), user, "iteration count"},
		"not ASCII":       {doorman{}, "user:hunter2%C3%A4@", "SASLprep is not supported: remove any line end"},
		"a line end":      {doorman{}, "user:hunter2%0A@", "SASLprep is not supported: remove any line end"},
		"anonymous":       {doorman{}, "", `offers ["CRAM-MD5" "SCRAM-SHA-1" "SCRAM-SHA-256"]: give a user and a password`},
		"no password":     {doorman{}, "user@", "give a user and a password"},
		"only others":     {doorman{offers: "CRAM-MD5 \x1b[2J"}, user, `["CRAM-MD5" "\x1b[2J"]: for a password, enable PLAIN or SCRAM-SHA-256 at the broker; or use amqps`},
		"only ANONYMOUS":  {doorman{offers: "ANONYMOUS"}, user, "give no credentials"},
		"only EXTERNAL":   {doorman{offers: "EXTERNAL"}, user, "ClientOptions.Conn.SASLType"},
	}, func(t *testing.T, g *rig, row row) {
		heard := g.guard(row.doorman)
		err := g.dialURL("amqp://" + row.user + "127.0.0.1/shop")
		require.ErrorContains(t, err, row.want)
		if row.want == "refused the credentials" {
			require.ErrorIs(t, err, amqpjms.ErrUnauthorized)
		} else {
			require.NotErrorIs(t, err, amqpjms.ErrUnauthorized)
		}
		require.NotContains(t, err.Error()+heard.String(), rigPassword)
		require.Len(t, g.broker.Logins(), 1, "the virtual host is not to blame")
	})
}

func TestRefusedLoginAdvisesSCRAMOnlyIfItWasPassedOver(t *testing.T) {
	const both, option = "PLAIN SCRAM-SHA-256", "amqp.saslMechanisms=SCRAM-SHA-256"
	type row struct {
		offers, url string
		advises     bool
	}
	withRigs(t, map[string]row{
		"both on offer":        {both, rigURL, true},
		"only PLAIN":           {"PLAIN", rigURL, false},
		"only SCRAM":           {"SCRAM-SHA-256", "amqp://user:wrong@127.0.0.1", false},
		"the URL allows PLAIN": {both, rigURL + "?amqp.saslMechanisms=PLAIN", false},
	}, func(t *testing.T, g *rig, row row) {
		g.guard(doorman{offers: row.offers, onlySCRAM: true})
		err := g.dialURL(row.url)
		require.ErrorIs(t, err, amqpjms.ErrUnauthorized)
		require.Equal(t, row.advises, strings.Contains(err.Error(), option), "%v", err)
		if row.advises {
			require.NoError(t, g.dialURL(row.url+"?"+option))
		}
	})
}

func TestRefusedLoginSaysIfItWasAnonymous(t *testing.T) {
	const plain, secure = "amqp://127.0.0.1", "amqps://127.0.0.1"
	type row struct {
		url     string
		set     func(*amqpjms.ClientOptions)
		advises bool
	}
	withRigs(t, map[string]row{
		"no user":             {plain, nil, true},
		"an empty user":       {"amqp://@127.0.0.1", nil, true},
		"a virtual host":      {plain + "/shop", nil, true},
		"TLS":                 {secure, nil, true},
		"anonymous by choice": {plain, func(o *amqpjms.ClientOptions) { o.Conn.SASLType = amqp.SASLTypeAnonymous() }, true},
		"a user in the URL":   {rigURL, nil, false},
		"a user in SASLType":  {plain, func(o *amqpjms.ClientOptions) { o.Conn.SASLType = amqp.SASLTypePlain("user", "x") }, false},
		"EXTERNAL":            {secure, func(o *amqpjms.ClientOptions) { o.Conn.SASLType = amqp.SASLTypeExternal("") }, false},
		"Credentials": {plain, func(o *amqpjms.ClientOptions) {
			o.Credentials = func(context.Context) (string, string, error) { return "user", "x", nil }
		}, false},
		"a certificate": {secure, func(o *amqpjms.ClientOptions) { o.Conn.TLSConfig.Certificates = []tls.Certificate{{}} }, false},
		"a rotated certificate": {secure, func(o *amqpjms.ClientOptions) {
			o.Conn.TLSConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tls.Certificate{}, nil }
		}, false},
	}, func(t *testing.T, g *rig, row row) {
		g.guard(doorman{offers: "PLAIN ANONYMOUS EXTERNAL SCRAM-SHA-256", onlySCRAM: true})
		if row.url == secure {
			g.options.Conn.TLSConfig = g.serveTLS()
		}
		if row.set != nil {
			row.set(&g.options)
		}
		err := g.dialURL(row.url)
		require.ErrorIs(t, err, amqpjms.ErrUnauthorized)
		require.Regexp(t, "^amqpjms: the broker refused the credentials at 127.0.0.1", err.Error())
		require.Equal(t, row.advises, strings.Contains(err.Error(), "the login was anonymous, so put a user in the URL"), "%v", err)
		if row.advises {
			require.NotContains(t, err.Error(), "only for SCRAM")
		}
	})
}

func TestRefusedFailoverWithoutTLSIsNotAdvisedToSendThePassword(t *testing.T) {
	const plain, secure = "amqp://127.0.0.1", "amqps://user:" + rigPassword + "@127.0.0.1" // the broker has no TLS
	type row struct{ first, second, offers, want string }
	const refused = "the login was anonymous, as a URL without TLS gets no credentials from one with TLS: use amqps"
	const notOffered = `offers ["PLAIN"]: use amqps, as a URL without TLS gets no credentials from one with TLS`
	withRigs(t, map[string]row{
		"TLS first":                {secure, plain, "", refused},
		"TLS second":               {plain, secure, "", refused},
		"TLS first, no ANONYMOUS":  {secure, plain, "PLAIN", notOffered},
		"TLS second, no ANONYMOUS": {plain, secure, "PLAIN", notOffered},
		"a user, and only SCRAM":   {"amqp://user@127.0.0.1", secure, "SCRAM-SHA-256", `offers ["SCRAM-SHA-256"]: use amqps`},
	}, func(t *testing.T, g *rig, row row) {
		if row.offers != "" {
			g.guard(doorman{offers: row.offers})
		}
		g.options.Failover = []string{row.second}
		err := g.dialURL(row.first)
		require.ErrorContains(t, err, row.want)
		require.NotRegexp(t, "(put|give) a user", err.Error())
	})
}

func TestClientStopsWaitingForChallenge(t *testing.T) {
	type row struct {
		idle, deadline, want time.Duration
		text                 string
	}
	withRigs(t, map[string]row{
		"deadline":     {-1, time.Second, time.Second, context.DeadlineExceeded.Error()},
		"idle timeout": {2 * time.Second, time.Minute, 2 * time.Second, "IdleTimeout"},
	}, func(t *testing.T, g *rig, row row) {
		g.guard(doorman{silent: true})
		g.options.Conn.IdleTimeout = row.idle
		start := time.Now()
		_, err := amqpjms.Dial(g.within(row.deadline), rigURL, &g.options)
		require.ErrorContains(t, err, row.text)
		require.NotContains(t, err.Error(), "check the port")
		require.Equal(t, row.want, time.Since(start))
	})
}
