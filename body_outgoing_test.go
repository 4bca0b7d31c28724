package amqpjms

import (
	"slices"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

const gzipStart = "\x1f\x8b\x08"

func dataWithEncoding(contentType, encoding string, sections ...string) Body {
	b := Body{ContentType: contentType, ContentEncoding: encoding}
	for _, s := range sections {
		b.Data = append(b.Data, []byte(s))
	}
	return b
}

func TestKindOfCompressedText(t *testing.T) {
	const json = "application/json"
	asBytes, asText := Some(BytesMessage), Some(TextMessage)
	for name, row := range map[string]struct {
		body   Body
		stated any
		want   Opt[MessageKind]
	}{
		"gzip":                    {dataWithEncoding(json, "gzip", gzipStart), nil, asBytes},
		"unknown encoding":        {dataWithEncoding(contentText, "aes", "\xff"), nil, asBytes},
		"null kind":               {dataWithEncoding(json, "gzip", gzipStart), amqp.Null{}, asBytes},
		"stated kind":             {dataWithEncoding(json, "gzip", gzipStart), int8(TextMessage), asText},
		"valid UTF-8":             {dataWithEncoding(json, "gzip", "{}"), nil, asText},
		"no encoding":             {dataWithEncoding(json, "", "\xff"), nil, asText},
		"identity":                {dataWithEncoding(json, "Identity", "\xff"), nil, asText},
		"split runes":             {dataWithEncoding(json, "x", "a\xf0", "", "\x9f", "\x98\x80b\xef", "\xbf\xbd"), nil, asText},
		"unfinished rune":         {dataWithEncoding(json, "x", "a", "\xc3"), nil, asBytes},
		"interrupted rune":        {dataWithEncoding(json, "x", "\xc3", "a"), nil, asBytes},
		"invalid later section":   {dataWithEncoding(json, "x", "\xc3", "\xa9\xff", "a"), nil, asBytes},
		"gzip of another charset": {dataWithEncoding("text/xml; charset=utf-16", "GZIP", gzipStart), nil, asBytes},
		"charset as the encoding": {body: dataWithEncoding("text/plain", "ISO-8859-1", "\xe9")},
		"unknown charset":         {body: dataWithEncoding("text/plain; charset=koi8-r", "koi8-r", "\xc1")},
		"Java object":             {dataWithEncoding(contentJavaObject, "gzip", gzipStart), nil, Some(ObjectMessage)},
	} {
		b := row.body
		b.Annotation = row.stated
		edit := func(change func(*amqp.Message)) []byte {
			m := &amqp.Message{Data: b.Data, Properties: &amqp.MessageProperties{ContentType: &b.ContentType, ContentEncoding: nonEmpty(b.ContentEncoding)}}
			if row.stated != nil {
				m.Annotations = amqp.Annotations{AnnotationMessageKind: row.stated}
			}
			change(m)
			return must(m.MarshalBinary())
		}
		_, parts, err := Consumer{}.ViewRaw(parseRaw(t, edit(func(*amqp.Message) {})), sentAt()).Parts()
		require.NoError(t, err)
		for path, encoded := range map[string][]byte{
			"Append":   must(Editor{}.Append(nil, Stamp{}, &Message{Body: b})),
			"Parts":    must(Editor{Peer: ServiceBus()}.Append(nil, Stamp{}, &parts)),
			"SetBody":  edit(func(m *amqp.Message) { Editor{}.SetBody(m, b) }),
			"Prepare":  edit(func(m *amqp.Message) { must(Producer{}.Prepare(m, sentAt())) }),
			"Complete": edit(func(m *amqp.Message) { must(Producer{}.Complete(m, sentAt())) }),
		} {
			t.Run(name+"/"+path, func(t *testing.T) {
				v := Consumer{}.ViewRaw(parseRaw(t, encoded), sentAt())
				require.Equal(t, row.want, must(v.AnnotatedKind()))
				got := must(v.Body())
				got.Annotation = nil
				require.Equal(t, row.body, got)
				if row.want == asBytes {
					require.Equal(t, slices.Concat(b.Data...), must(v.Payload()))
					for _, problem := range Check(encoded, Artemis()) {
						require.NotContains(t, problem.String(), lostBody)
					}
				}
			})
		}
	}
}

func TestKindOfCompressedTextWithMore(t *testing.T) {
	for name, row := range map[string]struct {
		encoding, start, rest string
		want                  MessageKind
	}{
		"gzip":       {"gzip", "", gzipStart, BytesMessage},
		"split rune": {"x", "\xc3", "\xa9", TextMessage},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Message{Body: dataWithEncoding("application/json", row.encoding, row.start), More: len(row.rest)}
			encoded := append(must(Editor{}.Append(nil, Stamp{}, m)), row.rest...)
			require.Equal(t, row.want, must(Consumer{}.ViewRaw(parseRaw(t, encoded), sentAt()).Kind()))
		})
	}
}

func TestFindingCompressedTextDoesNotAllocate(t *testing.T) {
	for _, encoding := range []string{"", "UTF-8", "Identity", "GZIP", "base64"} {
		t.Run(encoding, func(t *testing.T) {
			b := dataWithEncoding("application/json; charset=utf-8", encoding, "\xc3", "\xa9")
			require.Zero(t, testing.AllocsPerRun(100, func() { b.hidesText(false) }))
		})
	}
}
