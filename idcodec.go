package amqpjms

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"
	"github.com/amqpjms/amqpjms/internal/wire"
)

// The prefix of JMS message ids, and the markers that can follow it for other AMQP types
// (AMQPBINDMAP-15). They are case-sensitive.
const (
	idPrefix       = "ID:"
	markerString   = "AMQP_STRING:"
	markerNoPrefix = "AMQP_NO_PREFIX:"
	markerUUID     = "AMQP_UUID:"
	markerUlong    = "AMQP_ULONG:"
	markerBinary   = "AMQP_BINARY:"
)

type idKind uint8

const (
	idNone idKind = iota
	idString
	idUlong
	idUUID
	idBinary
)

// An ID is an AMQP message-id or correlation-id: a string, ulong, uuid or binary [amqp 3.2.11 to
// 3.2.14]. In JMS all four are strings, whose prefix keeps the type (AMQPBINDMAP-15).
// [ID.JMSMessageID] and [ID.JMSCorrelationID] return these strings, and [ParseID] parses them.
//
// The zero ID is no id; an empty string and an empty binary are ids. IDs are comparable: they are
// equal if type and value are.
type ID struct {
	kind idKind
	hi   uint64 // of a uuid
	lo   uint64 // of a uuid; the ulong
	text string // the string; the bytes of a binary
}

// NewID returns a new random id, the string "ID:" and a uuid [jms 3.4.3].
func NewID() ID {
	var u uuid.UUID // not uuid.New, which allocates
	rand.Read(u[:])
	u[6] = u[6]&0x0f | 0x40 // version 4 [rfc 9562 5.4]
	u[8] = u[8]&0x3f | 0x80 // variant
	id := uuidID(u)
	b := append(make([]byte, 0, len(idPrefix)+uuidLen), idPrefix...)
	return ID{kind: idString, text: string(appendUUID(b, id.hi, id.lo))}
}

var (
	errNotUlong  = errors.New("not an unsigned 64-bit decimal")
	errNotUUID   = errors.New("not a uuid of 8-4-4-4-12 hex digits")
	errNotBinary = errors.New("not pairs of hex digits")
)

// ParseID parses a JMSCorrelationID, or a JMSMessageID. A string without a marker is an id of type
// string, and so is "": do not call it if "" means no id. An id of type string shares jms's memory.
//
// After a marker, jms must have the form that [ID.JMSMessageID] returns, with hex digits in either
// case. Otherwise, and for invalid UTF-8, the error is a *[ValueError].
func ParseID(jms string) (ID, error) {
	kind, hi, lo, text, err := parseID(jms)
	if (err != nil || kind == idString) && !utf8.ValidString(jms) { // the other types are ASCII
		err = errNotUTF8
	}
	if err != nil {
		return ID{}, &ValueError{What: "id", Value: quote(jms), Err: err}
	}
	return ID{kind, hi, lo, text}, nil
}

// parseID returns the fields of an ID, which unlike the struct stay in registers.
func parseID(jms string) (kind idKind, hi, lo uint64, text string, err error) {
	marker, rest := cutMarker(jms)
	switch marker {
	case markerUlong:
		// Leading zeros are invalid, and ParseUint rejects signs.
		kind = idUlong
		if lo, err = strconv.ParseUint(rest, 10, 64); err != nil || len(rest) > 1 && rest[0] == '0' {
			err = errNotUlong
		}
	case markerUUID:
		kind = idUUID
		hi, lo, err = parseUUID(rest)
	case markerBinary:
		kind = idBinary
		text, err = parseBinary(rest)
	default:
		kind, text = idString, rest
	}
	if uint64(len(text)) > math.MaxUint32 {
		err = errTooLong
	}
	return kind, hi, lo, text, err
}

// parseUUID parses the canonical form of a uuid, in either case.
func parseUUID(s string) (hi, lo uint64, err error) {
	if len(s) != uuidLen || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return 0, 0, errNotUUID
	}
	a, okA := hexValue(fourBytes(s)<<32 | fourBytes(s[4:]))
	b, okB := hexValue(fourBytes(s[9:])<<32 | fourBytes(s[14:]))
	c, okC := hexValue(fourBytes(s[19:])<<32 | fourBytes(s[24:]))
	d, okD := hexValue(fourBytes(s[28:])<<32 | fourBytes(s[32:]))
	if !okA || !okB || !okC || !okD {
		return 0, 0, errNotUUID
	}
	return uint64(a)<<32 | uint64(b), uint64(c)<<32 | uint64(d), nil
}

// parseBinary parses pairs of hex digits. It allocates once.
func parseBinary(s string) (string, error) {
	b := make([]byte, 0, len(s)/2)
	for ; len(s) >= 8; s = s[8:] {
		x, ok := hexValue(binary.BigEndian.Uint64([]byte(s[:8])))
		if !ok {
			return "", errNotBinary
		}
		b = binary.BigEndian.AppendUint32(b, x)
	}
	if s != "" {
		var err error
		if b, err = hex.AppendDecode(b, []byte(s)); err != nil {
			return "", errNotBinary
		}
	}
	return unsafe.String(unsafe.SliceData(b), len(b)), nil // nothing else has b
}

// fourBytes returns the first four bytes of s as a number, first byte highest.
func fourBytes(s string) uint64 { return uint64(binary.BigEndian.Uint32([]byte(s[:4]))) }

// hexValue is the inverse of hexDigits, for either case. It reports whether all are hex digits.
func hexValue(digits uint64) (x uint32, ok bool) {
	const each = 0x0101010101010101
	letters := digits >> 6 & each
	v := (digits + 9*letters) & (0x0f * each)
	ok = v+'0'*each+(v+6*each)>>4&each*('a'-'0'-10) == digits|letters<<5 // v in lower case
	v = (v>>4 | v) & 0x00ff00ff00ff00ff
	v = (v>>8 | v) & 0x0000ffff0000ffff
	return uint32(v>>16 | v), ok
}

// cutMarker returns the marker after "ID:" at the start of s and the text after it, or "" and s.
func cutMarker[T string | []byte](s T) (marker string, rest T) {
	const shortest = len(idPrefix) + len(markerUUID)
	if len(s) < shortest || s[len(idPrefix)] != 'A' || !hasPrefix(s, idPrefix) {
		return "", s
	}
	switch s[len(idPrefix+"AMQP_")] { // distinguishes all but UUID and ULONG
	case 'S':
		marker = markerString
	case 'N':
		marker = markerNoPrefix
	case 'B':
		marker = markerBinary
	case 'U':
		marker = markerUUID
		if s[len(idPrefix+"AMQP_U")] == 'L' {
			marker = markerUlong
		}
	}
	if marker == "" || !hasPrefix(s[len(idPrefix):], marker) {
		return "", s
	}
	return marker, s[len(idPrefix)+len(marker):]
}

func hasPrefix[T string | []byte](s T, prefix string) bool {
	return len(s) >= len(prefix) && string(s[:len(prefix)]) == prefix
}

// IDFrom returns the id for v, as in go-amqp's MessageID and CorrelationID: a string, a uint64, an
// amqp.UUID, a uuid.UUID, or a []byte, which it copies. nil, [amqp.Null] and a nil []byte give the
// zero ID; an empty []byte is an empty binary. Other types and invalid UTF-8 are errors, of type
// *[ValueError].
func IDFrom(v any) (ID, error) {
	switch v := v.(type) {
	case nil, amqp.Null:
		return ID{}, nil
	case string:
		if err := checkText("id", v); err != nil {
			return ID{}, err
		}
		return ID{kind: idString, text: v}, nil
	case uint64:
		return ulongID(v), nil
	case amqp.UUID:
		return uuidID(v), nil
	case uuid.UUID:
		return uuidID(v), nil
	case []byte:
		if v == nil {
			return ID{}, nil
		}
		if uint64(len(v)) > math.MaxUint32 {
			return ID{}, &ValueError{What: "id", Value: quote(v), Err: errTooLong}
		}
		return ID{kind: idBinary, text: string(v)}, nil
	default:
		return ID{}, &ValueError{What: "id", Value: fmt.Sprintf("of type %T", v),
			Err: errors.New("want string, uint64, amqp.UUID, uuid.UUID or []byte")}
	}
}

func ulongID(n uint64) ID { return ID{kind: idUlong, lo: n} }

// IsZero reports whether id is the zero ID, which means none.
func (id ID) IsZero() bool { return id.kind == idNone }

// Type returns the id's AMQP type, "string", "ulong", "uuid" or "binary", or "" for the zero ID.
func (id ID) Type() string {
	switch id.kind {
	case idString:
		return "string"
	case idUlong:
		return "ulong"
	case idUUID:
		return "uuid"
	case idBinary:
		return "binary"
	}
	return ""
}

// Value returns the id for go-amqp: a string, a uint64, an amqp.UUID, or a new []byte, not nil. The
// zero ID is nil.
func (id ID) Value() any {
	switch id.kind {
	case idString:
		return id.text
	case idUlong:
		return id.lo
	case idUUID:
		return amqp.UUID(id.uuid())
	case idBinary:
		return []byte(id.text)
	}
	return nil
}

// JMSMessageID returns the id as JMSMessageID, or "" for the zero ID. It starts with "ID:", and
// different ids have different strings [jms 3.4.3].
func (id ID) JMSMessageID() string { return id.jms(forMessageID) }

// JMSCorrelationID returns the id as JMSCorrelationID. It differs from JMSMessageID in that strings
// without "ID:" do not change [jms 3.4.5]. It is "" for the zero ID and for an empty string;
// [ID.IsZero] distinguishes them.
func (id ID) JMSCorrelationID() string { return id.jms(forCorrelationID) }

// AppendMessageID appends [ID.JMSMessageID] to b. It allocates only to grow b. [ID.AppendTo]
// appends the encoded id.
func (id ID) AppendMessageID(b []byte) []byte { return id.appendJMS(b, forMessageID) }

// AppendCorrelationID appends [ID.JMSCorrelationID] to b. It allocates only to grow b.
func (id ID) AppendCorrelationID(b []byte) []byte { return id.appendJMS(b, forCorrelationID) }

// String returns [ID.JMSCorrelationID], the shortest form that [ParseID] accepts.
func (id ID) String() string { return id.JMSCorrelationID() }

// MarshalText returns [ID.JMSMessageID], which differs for any two ids, so that JSON keeps them.
func (id ID) MarshalText() ([]byte, error) { return id.AppendMessageID(nil), nil }

// UnmarshalText sets id to what [ParseID] returns, or to no id for an empty text. On error it
// leaves id unchanged.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*id = ID{}
		return nil
	}
	parsed, err := ParseID(string(text))
	if err == nil {
		*id = parsed
	}
	return err
}

// CorrelationIDAsBytes returns a copy of a binary id, or nil for the zero ID. Other types are
// errors, of type *[ValueError] [jms 3.4.5]. To set JMSCorrelationIDAsBytes, pass a []byte to
// [IDFrom].
func (id ID) CorrelationIDAsBytes() ([]byte, error) {
	switch id.kind {
	case idNone:
		return nil, nil
	case idBinary:
		return []byte(id.text), nil
	}
	return nil, &ValueError{What: "id", Value: quote(id.String()), Err: fmt.Errorf("got %s, want binary", id.Type())}
}

// AppendTo appends the encoded id, or a null for the zero ID. It allocates only to grow b.
func (id ID) AppendTo(b []byte) []byte {
	switch id.kind {
	case idString:
		return wire.AppendString(b, id.text)
	case idUlong:
		return wire.AppendUlong(b, id.lo)
	case idUUID:
		return wire.AppendUUID(b, id.uuid())
	case idBinary:
		return wire.AppendBinary(b, id.text)
	}
	return wire.AppendNull(b)
}

// An idField is the field of an id, which determines how JMS writes a string.
type idField uint8

const (
	forMessageID idField = iota
	forCorrelationID
)

// jms returns the JMS string of an id. It allocates at most once, and not for an unchanged string.
func (id ID) jms(field idField) string {
	if id.kind == idString {
		if prefix := stringPrefix(id.text, field); prefix != "" {
			return prefix + id.text
		}
		return id.text
	}
	var scratch [64]byte // fits a ulong or uuid
	if id.kind == idBinary {
		var b strings.Builder
		b.Grow(len(idPrefix) + len(markerBinary) + 2*len(id.text))
		b.Write(appendBinaryID(scratch[:0], ""))
		for rest := id.text; rest != ""; {
			n := min(len(rest), len(scratch)/2)
			b.Write(appendHex(scratch[:0], rest[:n]))
			rest = rest[n:]
		}
		return b.String()
	}
	return string(id.appendJMS(scratch[:0], field))
}

func (id ID) appendJMS(b []byte, field idField) []byte {
	switch id.kind {
	case idString:
		return appendStringID(b, id.text, field)
	case idUlong:
		return appendUlongID(b, id.lo)
	case idUUID:
		return appendUUIDID(b, id.hi, id.lo)
	case idBinary:
		return appendBinaryID(b, id.text)
	}
	return b
}

// stringPrefix returns the prefix that JMS adds to an id of type string: a marker if the string
// would otherwise parse as another id, or if a message id lacks "ID:" (AMQPBINDMAP-15).
func stringPrefix[T string | []byte](s T, field idField) string {
	if !hasPrefix(s, idPrefix) {
		if field == forMessageID {
			return idPrefix + markerNoPrefix
		}
		return ""
	}
	if marker, _ := cutMarker(s); marker != "" {
		return idPrefix + markerString
	}
	return ""
}

func appendStringID[T string | []byte](b []byte, s T, field idField) []byte {
	return append(append(b, stringPrefix(s, field)...), s...)
}

func appendUlongID(b []byte, n uint64) []byte {
	return strconv.AppendUint(append(b, idPrefix+markerUlong...), n, 10)
}

func appendUUIDID(b []byte, hi, lo uint64) []byte {
	return appendUUID(append(b, idPrefix+markerUUID...), hi, lo)
}

func appendBinaryID[T string | []byte](b []byte, s T) []byte {
	return appendHex(append(b, idPrefix+markerBinary...), s)
}

// appendHex appends the bytes as upper-case hex digits.
func appendHex[T string | []byte](b []byte, s T) []byte {
	for ; len(s) >= 4; s = s[4:] {
		x := uint32(s[0])<<24 | uint32(s[1])<<16 | uint32(s[2])<<8 | uint32(s[3])
		b = binary.BigEndian.AppendUint64(b, hexDigits(x, 'A'))
	}
	for i := range len(s) {
		b = binary.BigEndian.AppendUint16(b, uint16(hexDigits(uint32(s[i]), 'A')))
	}
	return b
}

const uuidLen = len("xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx")

// appendUUID appends the canonical form of a uuid, in lower case.
func appendUUID(b []byte, hi, lo uint64) []byte {
	second, third := hexDigits(uint32(hi), 'a'), hexDigits(uint32(lo>>32), 'a')
	b = slices.Grow(b, uuidLen)[:len(b)+uuidLen]
	text := (*[uuidLen]byte)(b[len(b)-uuidLen:])
	binary.BigEndian.PutUint64(text[0:], hexDigits(uint32(hi>>32), 'a'))
	text[8] = '-'
	binary.BigEndian.PutUint32(text[9:], uint32(second>>32))
	text[13] = '-'
	binary.BigEndian.PutUint32(text[14:], uint32(second))
	text[18] = '-'
	binary.BigEndian.PutUint32(text[19:], uint32(third>>32))
	text[23] = '-'
	binary.BigEndian.PutUint32(text[24:], uint32(third))
	binary.BigEndian.PutUint64(text[28:], hexDigits(uint32(lo), 'a'))
	return b
}

// hexDigits returns the eight hex digits of x as the bytes of a number, first digit highest. ten is
// 'a' or 'A'.
func hexDigits(x uint32, ten byte) uint64 {
	const each = 0x0101010101010101
	v := uint64(x)
	v = (v<<16 | v) & 0x0000ffff0000ffff // four bits to a byte
	v = (v<<8 | v) & 0x00ff00ff00ff00ff
	v = (v<<4 | v) & 0x0f0f0f0f0f0f0f0f
	letters := (v + 6*each) >> 4 & each // 1 in each byte of 10 or more
	return v + '0'*each + letters*uint64(ten-'0'-10)
}

func uuidID(u [16]byte) ID {
	return ID{kind: idUUID, hi: binary.BigEndian.Uint64(u[:8]), lo: binary.BigEndian.Uint64(u[8:])}
}

func (id ID) uuid() (u [16]byte) {
	binary.BigEndian.PutUint64(u[:8], id.hi)
	binary.BigEndian.PutUint64(u[8:], id.lo)
	return u
}

// ID returns the id of an encoded message-id or correlation-id, and the zero ID for nil and null. A
// symbol reads as a string. Other types are errors, of type *[WireError].
func (v RawValue) ID() (id ID, err error) {
	r := wire.NewReader(v)
	if len(v) > 0 && !r.Null() {
		id.text = string(id.read(&r))
	}
	r.Done()
	if err := r.Err(); err != nil {
		return ID{}, wireError("id", 0, err)
	}
	return id, nil
}

// read reads into an id that is zero [amqp 3.2.11 to 3.2.14], but returns the bytes of a string or
// binary, which the caller makes its text. A symbol reads as a string, as in other fields.
func (id *ID) read(r *wire.Reader) (text []byte) {
	switch t := r.Next(); t {
	case wire.String, wire.Symbol:
		id.kind, text = idString, r.Text()
	case wire.Ulong:
		id.kind, id.lo = idUlong, r.Ulong()
	case wire.UUID:
		u := r.UUID()
		id.kind, id.hi, id.lo = idUUID, binary.BigEndian.Uint64(u[:8]), binary.BigEndian.Uint64(u[8:])
	case wire.Binary:
		id.kind, text = idBinary, r.Binary()
	default:
		notAnID(r, t)
	}
	return text
}

// notAnID fails r at a value of a wrong type.
func notAnID(r *wire.Reader, t wire.Type) {
	at := r.Offset()
	if r.Skip(); r.Err() == nil {
		r.Fail(at, fmt.Errorf("got %v, want string, ulong, uuid or binary", t))
	}
}

// MessageID returns the message-id, or the zero ID. An invalid type and invalid UTF-8 are errors,
// of type *[WireError]. It reads no other property.
func (m *RawMessage) MessageID() (ID, error) { return m.id(FieldMessageID) }

// CorrelationID returns the correlation-id, like [RawMessage.MessageID].
func (m *RawMessage) CorrelationID() (ID, error) { return m.id(FieldCorrelationID) }

func (m *RawMessage) id(field PropertiesField) (id ID, err error) {
	var r wire.Reader
	if m.seek(&r, field) {
		id.text = string(id.read(&r))
	}
	if err := m.checkField(&r, field); err != nil {
		return ID{}, err
	}
	return id, nil
}

// AppendMessageID appends the JMSMessageID to b, if there is one. Errors are those of
// [RawMessage.MessageID]; on error it returns b unchanged. It allocates only to grow b.
func (m *RawMessage) AppendMessageID(b []byte) ([]byte, error) {
	return m.appendID(b, FieldMessageID, forMessageID)
}

// AppendCorrelationID appends the JMSCorrelationID to b, like [RawMessage.AppendMessageID]. It does
// not tell an empty correlation-id from an absent one; [RawMessage.CorrelationID] does.
func (m *RawMessage) AppendCorrelationID(b []byte) ([]byte, error) {
	return m.appendID(b, FieldCorrelationID, forCorrelationID)
}

func (m *RawMessage) appendID(b []byte, field PropertiesField, as idField) ([]byte, error) {
	before := b
	var r wire.Reader
	if m.seek(&r, field) {
		switch t := r.Next(); t {
		case wire.String, wire.Symbol:
			b = appendStringID(b, r.Text(), as)
		case wire.Ulong:
			b = appendUlongID(b, r.Ulong())
		case wire.UUID:
			id := uuidID(r.UUID())
			b = appendUUIDID(b, id.hi, id.lo)
		case wire.Binary:
			b = appendBinaryID(b, r.Binary())
		default:
			notAnID(&r, t)
		}
	}
	if err := m.checkField(&r, field); err != nil {
		return before, err
	}
	return b, nil
}
