package amqpjms

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// This file detects the addresses that ActiveMQ Classic cannot parse, in a message or in a link.

// checkLinkAddress returns a permanent error if a broker with these connection properties would close the whole
// connection at an attach to address. A dynamic link has no address.
func checkLinkAddress(properties map[string]any, address string) error {
	if address == "" {
		return nil
	}
	broker, _ := DetectPeer(properties)
	return broker.checkLinkAddress(address)
}

// checkLinkAddress is like the function of that name, for a broker that is already known.
func (p *Peer) checkLinkAddress(address string) error {
	if p.Product != productActiveMQ || isClassicAddress([]byte(address)) {
		return nil
	}
	why := "an empty name"
	if _, options, _ := strings.Cut(address, "?"); !areClassicOptions([]byte(options)) {
		why = `invalid options (after "?", write "%" as "%25")`
	}
	return Permanent(invalid("link to", quote(address), why+", for which the broker would close the connection"))
}

// isBadAddress reports whether the "to" or "reply-to" field is an invalid destination on Classic.
func (p part) isBadAddress() bool {
	if p.field != FieldTo && p.field != FieldReplyTo {
		return false
	}
	address, ok := p.value.text(wire.String)
	return ok && !isClassicAddress(address)
}

// isNamelessReplyTo reports whether the reply-to field has options but no name. Classic stores the empty name, and
// considers its store corrupt when it reads the name back (ActiveMQDestination.setPhysicalName).
func (p part) isNamelessReplyTo() bool {
	if p.field != FieldReplyTo || bytes.IndexByte(p.value, '?') < 0 {
		return false
	}
	address, _ := p.value.text(wire.String)
	name, _, hasOptions := bytes.Cut(address, []byte("?"))
	return hasOptions && isEmptyName(name)
}

func isJavaBlank(r rune) bool { return r <= ' ' }

// withoutClassicPrefix removes the prefix that gives an address its kind.
func withoutClassicPrefix(address []byte) []byte {
	for _, prefix := range [...]string{"queue://", "topic://", "temp-queue://", "temp-topic://"} {
		if len(address) >= len(prefix) && string(address[:len(prefix)]) == prefix {
			return address[len(prefix):]
		}
	}
	return address
}

// isEmptyName reports whether only white space follows the prefix of an address.
func isEmptyName(name []byte) bool {
	return len(bytes.TrimFunc(withoutClassicPrefix(name), isJavaBlank)) == 0
}

// isClassicAddress reports whether Classic can parse address as a destination (ActiveMQDestination).
func isClassicAddress(address []byte) bool {
	names, options, _ := bytes.Cut(withoutClassicPrefix(address), []byte("?"))
	if isEmptyName(address) || !areClassicOptions(options) {
		return false
	}
	for more := bytes.IndexByte(names, ',') >= 0; more; {
		var name []byte
		name, names, more = bytes.Cut(names, []byte(","))
		name = bytes.TrimFunc(name, isJavaBlank)
		if len(name) > 0 && isEmptyName(name) {
			return false
		}
	}
	return true
}

// areClassicOptions reports whether Classic can decode an address's options. It decodes only those that follow the
// last question mark and have a value (URISupport.parseQuery).
func areClassicOptions(options []byte) bool {
	options = options[bytes.LastIndexByte(options, '?')+1:]
	for len(options) > 0 {
		var option []byte
		option, options, _ = bytes.Cut(options, []byte("&"))
		if bytes.IndexByte(option, '=') < 0 {
			continue
		}
		for i, b := range option {
			if b == '%' && !isJavaEscape(option[i+1:]) {
				return false
			}
		}
	}
	return true
}

// isJavaEscape reports whether Java 17's URLDecoder accepts the two characters that follow a percent sign. It reads
// them with Integer.parseInt, which takes a sign, and digits of any script. Java 25 takes only ASCII hex digits, so
// there an address such as "q?x=%+1" passes this test and still closes the connection.
func isJavaEscape(rest []byte) bool {
	isDigit := func(r rune) bool { return r <= 0xffff && unicode.In(r, unicode.Hex_Digit, unicode.Digit) }
	first, n := utf8.DecodeRune(rest)
	second, _ := utf8.DecodeRune(rest[n:])
	isZero := unicode.IsDigit(second) && !unicode.IsDigit(second-1)
	return isDigit(second) && (isDigit(first) || first == '+' || first == '-' && isZero)
}
