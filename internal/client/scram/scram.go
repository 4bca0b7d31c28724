// Package scram logs in with SCRAM-SHA-256 (RFC 5802 and RFC 7677), without channel binding.
//
// go-amqp has no hook for a mechanism, so a [Conn] holds the exchange on its behalf, before the AMQP
// connection opens. No error of this package repeats a user name or a password.
package scram

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Mechanism is the name that a broker offers.
const Mechanism = "SCRAM-SHA-256"

const (
	// maxIterations bounds the work that a broker can ask for, which no context interrupts. Broker-J
	// asks for 4,096.
	maxIterations = 1_000_000

	gs2Header = "n,," // no channel binding, and no other identity
)

// ErrRefused reports that the broker does not know the user, or has another password.
var ErrRefused = errors.New("wrong user or password")

// An exchange is the client's side of one login [rfc5802 3].
type exchange struct {
	password, nonce string
	firstBare       string // the client's first message without gs2Header
	signature       []byte // that the broker must send; set by prove
}

// newExchange takes only printable ASCII, which SASLprep leaves as it is [rfc5802 2.2].
func newExchange(user, password, nonce string) (*exchange, error) {
	if strings.ContainsFunc(user+password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return nil, errors.New("the user or password is not printable ASCII, and SASLprep is not supported: remove any line end; otherwise change it, or let the broker offer PLAIN, as it may with amqps")
	}
	name := strings.NewReplacer("=", "=3D", ",", "=2C").Replace(user)
	return &exchange{password: password, nonce: nonce, firstBare: "n=" + name + ",r=" + nonce}, nil
}

// first returns the client's first message.
func (e *exchange) first() string { return gs2Header + e.firstBare }

// prove returns the answer to the broker's first message.
func (e *exchange) prove(serverFirst string) (string, error) {
	c, err := parseChallenge(serverFirst)
	if err != nil {
		return "", err
	}
	if own, extends := strings.CutPrefix(c.nonce, e.nonce); !extends || own == "" {
		return "", errors.New("the broker's nonce does not extend the client's")
	}
	salted, err := pbkdf2.Key(sha256.New, e.password, c.salt, c.iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	final := "c=" + base64.StdEncoding.EncodeToString([]byte(gs2Header)) + ",r=" + c.nonce
	transcript := e.firstBare + "," + serverFirst + "," + final
	proof := sign(salted, "Client Key")
	stored := sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(stored[:], transcript))
	e.signature = sign(sign(salted, "Server Key"), transcript)
	return final + ",p=" + base64.StdEncoding.EncodeToString(proof), nil
}

// verify checks that the broker's last message proves that it knows the password.
func (e *exchange) verify(serverFinal string) error {
	values, err := attributes(serverFinal, "v")
	if err != nil {
		return err
	}
	signature, err := base64.StdEncoding.DecodeString(values[0])
	if err != nil || e.signature == nil || !hmac.Equal(signature, e.signature) {
		return errors.New("the broker's signature is wrong, so it has not shown that it knows the password")
	}
	return nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// A challenge is the broker's first message.
type challenge struct {
	nonce      string
	salt       []byte
	iterations int
}

func parseChallenge(message string) (challenge, error) {
	values, err := attributes(message, "r", "s", "i")
	if err != nil {
		return challenge{}, err
	}
	salt, err := base64.StdEncoding.DecodeString(values[1])
	if err != nil {
		return challenge{}, fmt.Errorf("the broker's salt: %w", err)
	}
	iterations, err := strconv.ParseUint(values[2], 10, 32)
	if err != nil || iterations < 1 || iterations > maxIterations {
		return challenge{}, fmt.Errorf("the broker's iteration count is %.32q, want 1 to %d", values[2], maxIterations)
	}
	return challenge{values[0], salt, int(iterations)}, nil
}

// attributes returns the values of the attributes that a broker's message must start with. It ignores
// the extensions after them, and refuses a mandatory one, which would come first [rfc5802 7].
func attributes(message string, names ...string) ([]string, error) {
	if report, failed := strings.CutPrefix(message, "e="); failed {
		report, _, _ = strings.Cut(report, ",")
		if report == "invalid-proof" || report == "unknown-user" {
			return nil, ErrRefused
		}
		return nil, fmt.Errorf("the broker reports %.64q", report)
	}
	values := make([]string, len(names))
	for i, name := range names {
		var attribute string
		attribute, message, _ = strings.Cut(message, ",")
		value, found := strings.CutPrefix(attribute, name+"=")
		if !found {
			return nil, fmt.Errorf("attribute %d of the broker's message starts with %.2q, want \"%s=\"", i+1, attribute, name)
		}
		values[i] = value
	}
	return values, nil
}
