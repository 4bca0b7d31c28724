// Package testtext has messages with text in a data section, and what Qpid JMS 2.10.0 did with each. The live tests
// confirm those results, and the Client's own tests use them without a broker.
package testtext

import "github.com/amqpjms/amqpjms"

// A Result is what a JMS consumer gets of a message.
type Result string

const (
	Text   Result = "text"    // a TextMessage with the text Zoë
	Bytes  Result = "bytes"   // a BytesMessage with the data
	NotOwn Result = "charset" // an exception, "Cannot decode String in", with the charset of the content-type
)

// A Case is a message, and its result.
type Case struct {
	Name    string
	Message *amqpjms.Message
	Result  Result
}

// Cases returns each body with and without a stated kind.
func Cases() (cases []Case) {
	const (
		utf8, latin1, utf16 = "Zo\xc3\xab", "Zo\xeb", "\xfe\xff\x00Z\x00o\x00\xeb"
		windows1251         = "\xc7\xee\xff"
		png                 = "\x89PNG\r\n\x1a\n"

		// These hold {"customer":"Zoë"}, which is too short to shrink.
		json   = `{"customer":"Zoë"}`
		packed = "\xab\x56\x4a\x2e\x2d\x2e\xc9\xcf\x4d\x2d\x52\xb2\x52\x8a\xca\x3f\xbc\x5a\xa9\x16\x00"
		gzip   = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff" + packed + "\x7a\x7d\xcc\x13\x13\x00\x00\x00"
		zlib   = "\x78\x9c" + packed + "\x48\x1f\x07\x64"
		zstd   = "\x28\xb5\x2f\xfd\x20\x13\x99\x00\x00" + json
		snappy = "\xff\x06\x00\x00sNaPpY\x01\x17\x00\x00\x52\xa3\xf4\x04" + json
		lz4    = "\x04\x22\x4d\x18\x54\x40\xae\x13\x00\x00\x80" + json + "\x23\x0d\x16\x60\x00\x00\x00\x00\x23\x0d\x16\x60"
	)
	for _, row := range []struct {
		name, contentType, encoding, data string
		unstated, stated                  Result // without a kind, and as a TextMessage
	}{
		{"UTF-8", "application/json", "", utf8, Text, Text},
		{"UTF-8 by name", "text/plain; charset=UTF-8", "UTF-8", utf8, Text, Text},
		{"UTF-8 that was inflated", "application/json", "gzip", utf8, Text, Text},

		{"gzip", "application/json", "gzip", gzip, Bytes, Bytes},
		{"zstd", "application/json", "zstd", zstd, Bytes, Bytes},
		{"snappy", "text/plain; charset=utf-8", "snappy", snappy, Bytes, Bytes},
		{"lz4", "text/plain; charset=utf-8", "lz4", lz4, Bytes, Bytes},
		{"unnamed gzip", "application/json", "", gzip, Bytes, Bytes},
		{"unnamed zlib", "application/json", "identity", zlib, Bytes, Bytes},
		{"unnamed snappy", "text/plain; charset=utf-8", "", snappy, Bytes, Bytes},

		{"Latin-1 by name", "text/plain; charset=iso-8859-1", "", latin1, Text, Text},
		{"Latin-1 by both names", "text/plain; charset=iso-8859-1", "ISO-8859-1", latin1, Text, Text},
		{"UTF-16 by name", "text/xml; charset=utf-16", "", utf16, Text, Text},
		{"a charset that only Java knows", "text/plain; charset=iso-8859-2", "", latin1, Text, Text},
		{"a charset that nobody knows", "text/plain; charset=klingon", "", latin1, Bytes, Bytes},
		{"invalid in its charset", "text/plain; charset=utf-16", "", latin1, NotOwn, NotOwn},
		{"unnamed Latin-1", "application/xml", "", latin1, Bytes, Bytes},
		{"unnamed UTF-16", "application/soap+xml", "", utf16, Bytes, Bytes},
		{"unnamed windows-1251", "Text/CSV; header=present", "", windows1251, Bytes, Bytes},
		{"Latin-1 as the content-encoding", "text/plain", "ISO-8859-1", latin1, Text, Text},
		{"Latin-1 called UTF-8", "text/plain; charset=utf-8", "ISO-8859-1", latin1, Bytes, Bytes},
		{"Latin-1 called ASCII", "text/plain; charset=us-ascii", "", latin1, Bytes, Bytes},
		{"Latin-1 with an empty charset", "text/plain; charset=", "", latin1, Bytes, Bytes},
		{"Latin-1 with a binary type", "application/edifact; charset=iso-8859-1", "", latin1, Bytes, Bytes},

		{"binary", "", "", png, Bytes, Bytes},
		{"binary with its type", "image/png", "", png, Bytes, Bytes},
		{"binary with a text type", "text/plain", "", png, Bytes, Bytes},
	} {
		unstated := amqpjms.Body{ContentType: row.contentType, ContentEncoding: row.encoding, Data: [][]byte{[]byte(row.data)}}
		stated := unstated
		stated.Annotation = int8(amqpjms.TextMessage)
		cases = append(cases,
			Case{row.name, &amqpjms.Message{Body: unstated}, row.unstated},
			Case{row.name + ", stated", &amqpjms.Message{Body: stated}, row.stated})
	}

	data := [][]byte{[]byte(latin1)}
	typed := func(b amqpjms.Body, contentType string) *amqpjms.Message {
		b.Data = data
		return &amqpjms.Message{Body: b, Properties: []amqpjms.Entry{{Name: "JMS_AMQP_CONTENT_TYPE", Value: contentType}}}
	}
	return append(cases,
		Case{"a property makes it text", typed(amqpjms.Body{}, "application/xml"), Bytes},
		Case{"a property makes it bytes", typed(amqpjms.Body{ContentType: "application/xml"}, "image/png"), Bytes},
		Case{"a property names the charset", typed(amqpjms.Body{ContentType: "application/xml"}, "text/plain;charset=iso-8859-1"), Text},
		Case{"BytesBody with a text type", typed(amqpjms.BytesBody(nil), "application/xml"), Bytes})
}
