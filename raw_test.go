package amqpjms

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/bench"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseHeaderErrors(t *testing.T) {
	for _, row := range []struct{ name, wire, want string }{
		{"nothing", "", "amqpjms: header at byte 0: unexpected EOF"},
		{"truncated descriptor", "00 53", "amqpjms: header at byte 2: unexpected EOF"},
		{"missing value", "00 53 70", "amqpjms: header at byte 3: unexpected EOF"},
		{"missing size", "00 53 70 c0", "amqpjms: header at byte 4: unexpected EOF"},
		{"truncated list", "00 53 70 c0 02 01", "amqpjms: header at byte 6: unexpected EOF"},
		{"truncated list32", "00 53 70 d0 ff ff ff ff 00 00 00 01", "amqpjms: header at byte 12: unexpected EOF"},
		{"truncated field", "00 53 70 c0 05 03 40 40 70 00", "amqpjms: header at byte 10: unexpected EOF"},
		{"trailing data after the section", "00 53 70 45 00 53 77", "amqpjms: header at byte 4: unexpected trailing data (3 bytes)"},
		{"trailing data after the last field", "00 53 70 c0 03 01 41 40", "amqpjms: header at byte 7: unexpected trailing data (1 byte)"},
		{"six fields", "00 53 70 c0 07 06 40 40 40 40 40 40", "amqpjms: header at byte 6: 6 fields, want at most 5"},
		{"wrong section", "00 53 73 45", "amqpjms: header at byte 0: got properties section, want header"},
		{"not a section", "00 53 79 45", "amqpjms: header at byte 0: unknown section descriptor 0x79"},
		{"unknown 8-byte descriptor", "00 80 00 00 00 00 00 00 01 70 45", "amqpjms: header at byte 0: unknown section descriptor 0x170"},
		{"descriptor before the first section's", "00 53 6f 45", "amqpjms: header at byte 0: unknown section descriptor 0x6f"},
		{"unknown 1-byte descriptor", "00 80 00 00 00 00 00 00 00 10 45", "amqpjms: header at byte 0: unknown section descriptor 0x10"},
		{"unknown symbolic descriptor", "00 a3 03 61 3a 62 45", `amqpjms: header at byte 0: unknown section descriptor "a:b"`},
		{"not described", "a1 00", "amqpjms: header at byte 0: got string, want described value"},
		{"a map", "00 53 70 c1 01 00", "amqpjms: header at byte 3: got map, want list"},
		{"durable of a wrong type", "00 53 70 c0 03 01 50 01", "amqpjms: header at byte 6: got ubyte, want boolean"},
		{"invalid durable", "00 53 70 c0 03 01 56 02", "amqpjms: header at byte 7: boolean is not 0 or 1"},
		{"invalid format code", "00 53 70 c0 02 01 3f", "amqpjms: header at byte 6: invalid format code 0x3f"},
		{"priority of a wrong type", "00 53 70 c0 04 02 40 52 07", "amqpjms: header at byte 7: got uint, want ubyte"},
		{"ttl of a wrong type", "00 53 70 c0 05 03 40 40 53 c8", "amqpjms: header at byte 8: got ulong, want uint"},
		{"first-acquirer of a wrong type", "00 53 70 c0 05 04 40 40 40 43", "amqpjms: header at byte 9: got uint, want boolean"},
		{"delivery-count of a wrong type", "00 53 70 c0 07 05 40 40 40 40 54 03", "amqpjms: header at byte 10: got int, want uint"},
	} {
		t.Run(row.name, func(t *testing.T) {
			h, err := ParseHeader(unhexed(t, row.wire))
			wantWireError(t, err, row.want)
			require.Zero(t, h)
		})
	}
}

// A truncated header is an error at any length, and returns the zero Header.
func TestParseHeaderCutOff(t *testing.T) {
	for _, row := range headerRows() {
		wire := unhexed(t, row.wire)
		for n := range len(wire) {
			h, err := ParseHeader(wire[:n])
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, "ParseHeader(% x)", wire[:n])
			require.Zero(t, h)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for _, row := range []struct{ name, msg, want string }{
		{"not a section", "a1 01 61", "amqpjms: message at byte 0: got string, want described value"},
		{"unknown section", "00 53 73 45 00 53 79 45", "amqpjms: message at byte 4: unknown section descriptor 0x79"},
		{"unknown section, long name", "00 b3 00 00 00 46" + strings.Repeat(" 61", 70) + " 45",
			`amqpjms: message at byte 0: unknown section descriptor "` + strings.Repeat("a", 64) + `"… (70 bytes)`},
		{"duplicate section", "00 53 73 45 00 53 73 45", "amqpjms: message at byte 4: second properties section"},
		{"section out of order", "00 53 73 45 00 53 70 45", "amqpjms: message at byte 4: header section after properties"},
		{"truncated section", "00 53 72 c1 ff 02", "amqpjms: message-annotations at byte 6: unexpected EOF"},
		{"section of a wrong type", "00 53 74 45", "amqpjms: application-properties at byte 3: got list, want map"},
		{"map8 too small for its count", "00 53 71 c1 00", "amqpjms: delivery-annotations at byte 4: size too small for its count"},
		{"map32 too small for its count", "00 53 71 d1 00 00 00 03 00 00 00", "amqpjms: delivery-annotations at byte 4: size too small for its count"},
		{"14 properties", "00 53 73 c0 0f 0e" + strings.Repeat(" 40", 14), "amqpjms: properties at byte 6: 14 fields, want at most 13"},
		{"count exceeds the bytes", "00 53 73 c0 02 0d 40", "amqpjms: properties at byte 5: count too large for 1 bytes: unexpected EOF"},
		{"invalid header", "00 53 70 c0 03 01 50 01", "amqpjms: header at byte 6: got ubyte, want boolean"},
		{"truncated descriptor after a section", "00 53 73 45 00 53", "amqpjms: message at byte 6: unexpected EOF"},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := RawMessage{Body: []byte("of the message before")}
			wantWireError(t, m.Parse(unhexed(t, row.msg)), row.want)
			require.Zero(t, m)
		})
	}
}

func TestBodySectionsErrors(t *testing.T) {
	const value, data, footer = " 00 53 77 40", " 00 53 75 a0 00", " 00 53 78 c1 01 00"
	for _, row := range []struct{ name, msg, want string }{
		{"two values", "00 53 70 45" + value + value, "amqpjms: body at byte 8: second amqp-value section"},
		{"a mixture", value + data, "amqpjms: body at byte 4: data section in a body of amqp-value"},
		{"section after the footer", value + footer + data, "amqpjms: body at byte 10: data section after footer"},
		{"two footers", value + footer + footer, "amqpjms: body at byte 10: second footer section"},
		{"properties after the body", data + " 00 53 73 45", "amqpjms: body at byte 5: properties section after data"},
		{"application properties after the body", data + " 00 53 74 c1 01 00", "amqpjms: body at byte 5: application-properties section after data"},
		{"amqp-value after data", data + value, "amqpjms: body at byte 5: amqp-value section in a body of data"},
		{"data of a wrong type", "00 53 75 40", "amqpjms: body at byte 3: got null, want binary in data section"},
		{"amqp-sequence of a wrong type", "00 53 76 c1 01 00", "amqpjms: body at byte 3: got map, want list in amqp-sequence section"},
		{"footer of a wrong type", value + " 00 53 78 45", "amqpjms: body at byte 7: got list, want map in footer section"},
		{"truncated value", "00 53 77 a1 05 68", "amqpjms: body at byte 6: unexpected EOF"},
		{"missing value", data + " 00 53 75", "amqpjms: body at byte 8: unexpected EOF"},
		{"not a section", value + " 40", "amqpjms: body at byte 4: got null, want described value"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var m RawMessage
			require.NoError(t, m.Parse(unhexed(t, row.msg)))
			var errs []error
			for s, err := range m.BodySections() {
				if errs = append(errs, err); err != nil {
					require.Zero(t, s)
				}
			}
			require.Equal(t, len(errs)-1, slices.IndexFunc(errs, func(err error) bool { return err != nil }), "the error ends it")
			wantWireError(t, errs[len(errs)-1], row.want)
		})
	}
}

// A loop over the body can end early, and a RawMessage can be reused.
func TestRawMessageReuse(t *testing.T) {
	var m RawMessage
	require.NoError(t, m.Parse(unhexed(t, "00 53 70 c0 02 01 41 00 53 73 c0 03 01 53 07 00 53 75 a0 00 00 53 75 a0 00")))
	n := 0
	for range m.BodySections() {
		n++
		break
	}
	require.Equal(t, 1, n)
	for s, err := range m.Sections() { // only the first section
		require.NoError(t, err)
		require.Equal(t, SectionHeader, s.Kind)
		break
	}
	require.NoError(t, m.Parse(nil))
	require.Equal(t, RawMessage{}.Header, m.Header)
	require.Empty(t, slices.Concat(m.HeaderSection, m.Rest, m.Properties, m.Body))
	id, err := m.MessageID()
	require.NoError(t, err)
	require.Zero(t, id)

	var zero RawMessage // an empty message
	id, err = zero.MessageID()
	require.NoError(t, err)
	require.Zero(t, id)
	raw, err := zero.Property(FieldTo)
	require.NoError(t, err)
	require.Nil(t, raw)
	for range zero.BodySections() {
		t.Fatal("a section of nothing")
	}
}

func TestGetterErrors(t *testing.T) {
	const msg = "00 53 72 c1 0b 04 a3 01 61 53 07 a3 01 ff a1 05" + // a = 7, then a key that is not a symbol, and a truncated value
		" 00 53 73 c0 08 04 a3 01 61 53 07 a1 ff" + // message-id symbol, user-id ulong, to a truncated string
		" 00 53 74 c1 09 04 a1 01 61 53 07 54 01 40" // a = 7, then a key that is not a string
	var m RawMessage
	require.NoError(t, m.Parse(unhexed(t, msg)))
	raw, err := m.Annotation("a")
	require.NoError(t, err)
	require.Equal(t, RawValue{0x53, 7}, raw)
	raw, err = m.Annotation("b")
	wantWireError(t, err, `amqpjms: message-annotations "b" at byte 16: unexpected EOF`)
	require.Nil(t, raw)
	raw, err = m.ApplicationProperty("a")
	require.NoError(t, err)
	require.Equal(t, RawValue{0x53, 7}, raw)
	raw, err = m.ApplicationProperty(strings.Repeat("b", 65))
	wantWireError(t, err, `amqpjms: application-properties "`+strings.Repeat("b", 64)+`"… (65 bytes) at byte 40: key is not a string`)
	require.Nil(t, raw)
	raw, err = m.DeliveryAnnotation("a")
	require.NoError(t, err)
	require.Nil(t, raw)

	// Keys of other types match no annotation name, not even "" [amqp 3.2.3].
	require.NoError(t, m.Parse(unhexed(t, "00 53 71 c1 08 04 53 07 41 a3 01 61 42 00 53 72 c1 08 04 53 07 41 a3 01 61 42")))
	for _, get := range []func(string) (RawValue, error){m.Annotation, m.DeliveryAnnotation} {
		raw, err = get("a")
		require.NoError(t, err)
		require.Equal(t, RawValue{0x42}, raw)
		raw, err = get("")
		require.NoError(t, err)
		require.Nil(t, raw)
	}
	// The wanted value exceeds its map.
	require.NoError(t, m.Parse(unhexed(t, "00 53 72 c1 06 02 a3 01 61 a1 05 00 53 75 a0 05 61 61 61 61 61")))
	raw, err = m.Annotation("a")
	wantWireError(t, err, `amqpjms: message-annotations "a" at byte 11: unexpected EOF`)
	require.Nil(t, raw)
	require.NoError(t, m.Parse(unhexed(t, msg)))

	raw, err = m.Property(FieldMessageID) // any type
	require.NoError(t, err)
	require.Equal(t, RawValue{0xa3, 1, 0x61}, raw)
	raw, err = m.Property(FieldUserID)
	require.NoError(t, err)
	require.Equal(t, RawValue{0x53, 7}, raw)
	raw, err = m.Property(FieldTo)
	wantWireError(t, err, "amqpjms: to at byte 29: unexpected EOF")
	require.Nil(t, raw)
	raw, err = m.Property(FieldSubject)
	require.Error(t, err)
	require.Nil(t, raw)
	raw, err = m.Property(FieldReplyToGroupID) // skips the fields before it
	require.Error(t, err)
	require.Nil(t, raw)
}

func TestPropertyBeyondTheList(t *testing.T) {
	var m RawMessage
	require.NoError(t, m.Parse(unhexed(t, "00 53 73 c0 03 01 53 07")))
	for f := FieldUserID; f < PropertiesField(propertiesFields)+3; f++ {
		raw, err := m.Property(f)
		require.NoError(t, err, f)
		require.Nil(t, raw, f)
	}
	// The list has a byte after its last field.
	require.NoError(t, m.Parse(unhexed(t, "00 53 73 c0 04 01 53 07 40")))
	for _, f := range []PropertiesField{FieldMessageID, FieldUserID, FieldReplyToGroupID} {
		raw, err := m.Property(f)
		wantWireError(t, err, fmt.Sprintf("amqpjms: %v at byte 8: unexpected trailing data (1 byte)", f))
		require.Nil(t, raw)
	}
}

// Appending to a result does not write into the message.
func TestClipped(t *testing.T) {
	_, wire := bench.TypicalMessage(t, 16)
	before := bytes.Clone(wire)
	var m RawMessage
	require.NoError(t, m.Parse(wire))
	got := [][]byte{m.HeaderSection, m.MessageAnnotations, m.Properties, m.ApplicationProperties, m.Body, m.Rest}
	for f := range PropertiesField(propertiesFields) {
		raw, err := m.Property(f)
		require.NoError(t, err)
		got = append(got, raw)
	}
	raw, err := m.Annotation("x-opt-jms-dest")
	require.NoError(t, err)
	got = append(got, raw)
	raw, err = m.ApplicationProperty("count")
	require.NoError(t, err)
	got = append(got, raw)
	for s, err := range m.BodySections() {
		require.NoError(t, err)
		got = append(got, s.Bytes, s.Value)
	}
	for i, b := range got {
		require.Equal(t, len(b), cap(b), "slice %d", i)
		_ = append(b, 0xee)
	}
	require.Equal(t, before, wire)
}

// Concurrent reads of a RawMessage, and of shared headers and ids.
func TestConcurrentReads(t *testing.T) {
	_, wire := bench.TypicalMessage(t, 16)
	var m RawMessage
	require.NoError(t, m.Parse(wire))
	want, err := m.MessageID()
	require.NoError(t, err)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 100 {
				id, err := m.MessageID()
				assert.NoError(t, err)
				assert.Equal(t, want, id)
				assert.Equal(t, want.JMSMessageID(), id.String())
				b, err := m.AppendCorrelationID(nil)
				assert.NoError(t, err)
				assert.Equal(t, "ID:AMQP_ULONG:42", string(b))
				raw, err := m.Annotation("x-opt-jms-dest")
				assert.NoError(t, err)
				n, ok := raw.Int()
				assert.True(t, ok && n == 0)
				_, err = m.ApplicationProperty("region")
				assert.NoError(t, err)
				_, err = m.Property(FieldGroupID)
				assert.NoError(t, err)
				for _, err := range m.BodySections() {
					assert.NoError(t, err)
				}
				_, err = AppendExplicit(nil, wire, Persistent)
				assert.NoError(t, err)
				assert.Equal(t, 7, m.Header.JMSPriority())
			}
		})
	}
	wg.Wait()
}

func TestRawValue(t *testing.T) {
	for _, row := range []struct {
		wire string
		typ  string
		n    any
		text any
	}{
		{"", "no value", nil, nil},
		{"40", "null", nil, nil},
		{"41", "boolean", nil, nil},
		{"50 ff", "ubyte", 255, nil},
		{"60 ff ff", "ushort", 65535, nil},
		{"43", "uint", 0, nil},
		{"52 07", "uint", 7, nil},
		{"70 ff ff ff ff", "uint", int64(math.MaxUint32), nil},
		{"44", "ulong", 0, nil},
		{"53 07", "ulong", 7, nil},
		{"80 7f ff ff ff ff ff ff ff", "ulong", int64(math.MaxInt64), nil},
		{"80 80 00 00 00 00 00 00 00", "ulong", nil, nil},
		{"51 ff", "byte", -1, nil},
		{"61 80 00", "short", -32768, nil},
		{"54 ff", "int", -1, nil},
		{"71 80 00 00 00", "int", math.MinInt32, nil},
		{"55 ff", "long", -1, nil},
		{"81 80 00 00 00 00 00 00 00", "long", int64(math.MinInt64), nil},
		{"81 80 00", "long", nil, nil},
		{"83 00 00 00 00 00 00 00 07", "timestamp", nil, nil},
		{"a1 01 61", "string", nil, "a"},
		{"b1 00 00 00 01 61", "string", nil, "a"},
		{"a1 00", "string", nil, ""},
		{"a1 01 ff", "string", nil, nil},
		{"a3 01 61", "symbol", nil, "a"},
		{"a3 02 61", "symbol", nil, nil},
		{"a0 01 61", "binary", nil, nil},
		{"3f", "no value", nil, nil},
	} {
		v := RawValue(unhexed(t, row.wire))
		require.Equal(t, row.typ, v.Type(), row.wire)
		n, ok := v.Int()
		require.Equal(t, row.n != nil, ok, "%s: Int", row.wire)
		if ok {
			require.EqualValues(t, row.n, n, row.wire)
		} else {
			require.Zero(t, n, row.wire)
		}
		s, ok := v.Text()
		require.Equal(t, row.text != nil, ok, "%s: Text", row.wire)
		if ok {
			require.Equal(t, row.text, s, row.wire)
		} else {
			require.Zero(t, s, row.wire)
		}
	}
}

func TestRawValueOfOneType(t *testing.T) {
	for _, row := range []struct {
		wire      string
		timestamp any
		boolean   any
		binary    any
	}{
		{"83 00 00 00 00 00 00 00 07", int64(7), nil, nil},
		{"83 ff ff ff ff ff ff ff ff", int64(-1), nil, nil},
		{"83 00", nil, nil, nil},
		{"55 07", nil, nil, nil},
		{"41", nil, true, nil},
		{"42", nil, false, nil},
		{"56 01", nil, true, nil},
		{"56 00", nil, false, nil},
		{"56 02", nil, nil, nil},
		{"a0 02 00 ff", nil, nil, []byte{0, 0xff}},
		{"a0 00", nil, nil, []byte{}},
		{"b0 00 00 00 01 07", nil, nil, []byte{7}},
		{"a0 02 00", nil, nil, nil},
		{"a1 01 61", nil, nil, nil},
		{"40", nil, nil, nil},
		{"", nil, nil, nil},
		// Trailing data is an error.
		{"83 00 00 00 00 00 00 00 07 40", nil, nil, nil},
		{"41 41", nil, nil, nil},
		{"a0 01 07 07", nil, nil, nil},
	} {
		v := RawValue(unhexed(t, row.wire))
		check := func(what string, want any, got any, ok bool) {
			t.Helper()
			require.Equal(t, want != nil, ok, "%s: %s", row.wire, what)
			if ok {
				require.Equal(t, want, got, "%s: %s", row.wire, what)
			} else {
				require.Zero(t, got, "%s: %s", row.wire, what)
			}
		}
		ms, ok := v.Timestamp()
		check("Timestamp", row.timestamp, ms, ok)
		b, ok := v.Bool()
		check("Bool", row.boolean, b, ok)
		data, ok := v.Bytes()
		check("Bytes", row.binary, data, ok)
	}
	for _, two := range []string{"43 43", "a1 01 61 a1 01 61", "a3 01 61 40"} {
		n, ok := RawValue(unhexed(t, two)).Int()
		require.False(t, ok, two)
		require.Zero(t, n, two)
		s, ok := RawValue(unhexed(t, two)).Text()
		require.False(t, ok, two)
		require.Zero(t, s, two)
	}
}

// Every field of a header survives AppendTo and ParseHeader.
func FuzzParseHeader(f *testing.F) {
	seed(f, func(wire []byte) {
		var m RawMessage
		if m.Parse(wire) == nil && m.HeaderSection != nil {
			f.Add(m.HeaderSection)
		}
	})
	for _, row := range headerRows() {
		f.Add(unhexed(f, row.wire))
	}
	f.Fuzz(func(t *testing.T, section []byte) {
		h, err := ParseHeader(section)
		if err != nil {
			wantBroken(t, err, len(section))
			require.Zero(t, h)
			return
		}
		back, err := ParseHeader(h.AppendTo(nil))
		require.NoError(t, err)
		want := h
		if want.Mode == ModeUnset {
			want.Mode = Persistent
		}
		require.Equal(t, want, back)
	})
}

// For any bytes, the sections add up to the message, nothing panics, and errors return zero values.
func FuzzRawMessage(f *testing.F) {
	seed(f, func(wire []byte) { f.Add(wire, "x-opt-jms-dest") })
	f.Fuzz(func(t *testing.T, wire []byte, name string) {
		var m RawMessage
		if err := m.Parse(wire); err != nil {
			wantBroken(t, err, len(wire))
			require.Zero(t, m)
			return
		}
		sections := slices.Concat(m.HeaderSection, m.DeliveryAnnotations, m.MessageAnnotations, m.Properties, m.ApplicationProperties)
		require.True(t, bytes.Equal(wire, slices.Concat(sections, m.Body)))
		require.True(t, bytes.Equal(wire, slices.Concat(m.HeaderSection, m.Rest)))
		if m.HeaderSection != nil {
			h, err := ParseHeader(m.HeaderSection)
			require.NoError(t, err)
			require.Equal(t, m.Header, h)
		}
		for f := range PropertiesField(propertiesFields + 1) {
			raw, err := m.Property(f)
			checkRaw(t, wire, raw, err)
			require.NotEqual(t, "null", raw.Type())
		}
		for _, find := range []func(string) (RawValue, error){m.Annotation, m.DeliveryAnnotation, m.ApplicationProperty} {
			raw, err := find(name)
			checkRaw(t, wire, raw, err)
			require.NotEqual(t, "null", raw.Type())
		}
		checkIDs(t, wire, m.MessageID, m.AppendMessageID, ID.JMSMessageID)
		checkIDs(t, wire, m.CorrelationID, m.AppendCorrelationID, ID.JMSCorrelationID)
		at := len(sections)
		for s, err := range m.BodySections() {
			if err != nil {
				wantBroken(t, err, len(wire))
				require.Zero(t, s)
				return
			}
			require.Equal(t, at, s.Offset)
			require.True(t, bytes.HasSuffix(s.Bytes, s.Value))
			require.True(t, bytes.HasPrefix(wire[at:], s.Bytes))
			checkRaw(t, wire, s.Value, nil)
			at += len(s.Bytes)
		}
		require.Equal(t, len(wire), at)
	})
}

func checkRaw(t *testing.T, wire []byte, raw RawValue, err error) {
	t.Helper()
	if err != nil {
		wantBroken(t, err, len(wire))
		require.Nil(t, raw)
		return
	}
	require.True(t, bytes.Contains(wire, raw))
	if raw != nil {
		require.NotEqual(t, "no value", raw.Type())
	}
	raw.Int()
	raw.Text()
	if id, err := raw.ID(); err != nil {
		wantBroken(t, err, len(raw))
		require.Zero(t, id)
	}
}

// checkIDs compares the two ways to read an id.
func checkIDs(t *testing.T, wire []byte, get func() (ID, error), appendTo func([]byte) ([]byte, error), jms func(ID) string) {
	t.Helper()
	id, err := get()
	b, errB := appendTo([]byte("before"))
	require.Equal(t, err, errB)
	if err != nil {
		wantBroken(t, err, len(wire))
		require.Zero(t, id)
	}
	require.Equal(t, "before"+jms(id), string(b))
}

// value is encoded for one value, or nil for "".
func value(t testing.TB, s string) RawValue {
	t.Helper()
	if s == "" {
		return nil
	}
	return encoded(t, s)
}

// Reading a value of another type does not allocate, as readers try one type after another.
func TestRawValueOfAnotherTypeAllocatesNothing(t *testing.T) {
	for _, value := range []string{"", "40", "41", "a1 03 61 62 63", "a3 01 61", "a0 01 ff", "83 00 00 00 00 00 00 00 01", "54 01", "c0 01 00", "80 ff ff ff ff ff ff ff ff"} {
		v := RawValue(unhexed(t, value))
		allocs(t, 0, value, func() {
			_, _ = v.Int()
			_, _ = v.Timestamp()
			_, _ = v.Bool()
			_, _ = v.Bytes()
			_, _ = v.text(wire.String)
			_ = v.number()
		})
	}
	for _, v := range []any{nil, true, "text", amqp.Symbol("s"), 1.5, []any{}} {
		allocs(t, 0, "DestinationKindFrom", func() { _ = DestinationKindFrom(v, nil) })
	}
}

// Names are those of the specification, which the fixtures use.
func TestNames(t *testing.T) {
	for i, name := range golden.SectionNames() {
		kind := SectionHeader + SectionKind(i)
		require.Equal(t, name, kind.String())
		suffix := ":map"
		switch kind {
		case SectionHeader, SectionProperties, SectionAMQPSequence:
			suffix = ":list"
		case SectionData:
			suffix = ":binary"
		case SectionAMQPValue:
			suffix = ":*"
		}
		require.Equal(t, kind, sectionNamed([]byte("amqp:"+name+suffix)))
	}
	require.Equal(t, "SectionKind(121)", SectionKind(0x79).String())
	require.Zero(t, sectionNamed([]byte("amqp:header:map")))

	fields := 0
	for _, k := range golden.EncoderKeys() {
		if name, ok := strings.CutPrefix(k.Name, "properties."); ok {
			require.Equal(t, name, PropertiesField(fields).String())
			fields++
		}
	}
	require.Equal(t, propertiesFields, fields)
	require.Equal(t, "PropertiesField(13)", PropertiesField(13).String())

	require.Equal(t, `"`+strings.Repeat("a", 64)+`"`, quote(strings.Repeat("a", 64))) // longest string shown whole
}
