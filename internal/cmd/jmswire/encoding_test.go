package main

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func asUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestTextWithAByteOrderMark(t *testing.T) {
	for name, save := range map[string]func(string) string{
		"UTF-8":    func(text string) string { return "\ufeff" + text },
		"UTF-16LE": func(text string) string { return asUTF16("\ufeff"+text, binary.LittleEndian) },
		"UTF-16BE": func(text string) string { return asUTF16("\ufeff"+text, binary.BigEndian) },
	} {
		t.Run(name, func(t *testing.T) {
			require.Regexp(t, `body +string "hello"`, succeeds(t, save("AFN3oQVo\r\nZWxsbw==\r\n"), "inspect"))
			require.Contains(t, succeeds(t, save(fmt.Sprintf(jsonTrace, "int", `, {"op": "idle"}`)), "groups"), "one: as recorded")

			b := &amqptest.Broker{Product: artemis}
			url := serve(t, b)
			succeeds(t, save("é😀\r\n"), "send", url, "q")
			code, _, errs := jmswire(save(""), "send", url, "q")
			require.Equal(t, exitInput, code)
			require.Contains(t, errs, "empty input")
			require.Len(t, b.Messages("q"), 1)
			require.Contains(t, string(b.Messages("q")[0]), "\x00Sw\xa1\x08é😀\r\n")
		})
	}
}

func TestTextFromWindowsTools(t *testing.T) {
	const textTrace = "peer: X 1\n\nname: t\nstrategy: shared\nsteps:\n  enqueue 1\n"
	trace := fmt.Sprintf(jsonTrace, "int", `, {"op": "idle"}`)
	for name, save := range map[string]func(string) string{
		"line ends converted twice": func(text string) string { return strings.ReplaceAll(text, "\n", "\r\r\n") },
		"a final Ctrl-Z":            func(text string) string { return text + "\x1a" },
		"marks of joined files":     func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n\ufeff") },
	} {
		for _, row := range [][2]string{{"inspect", "0000: 0053 7740  .Sw@\n"}, {"groups", textTrace}, {"groups", trace + trace}} {
			t.Run(name+"/"+row[0], func(t *testing.T) {
				require.Equal(t, succeeds(t, row[1], row[0]), succeeds(t, save(row[1]), row[0]))
			})
		}
	}
}

func TestSendDropsOnlyByteOrderMarks(t *testing.T) {
	const text = "8=FIX.4.4\x019=5\x01\r\r\n\x02b\x03\x04\x1a" // formats such as FIX need their control characters
	b := &amqptest.Broker{Product: artemis}
	succeeds(t, "\ufeff"+strings.ReplaceAll(text, "\n", "\n\ufeff"), "send", serve(t, b), "q")
	require.Contains(t, string(b.Messages("q")[0]), text)
}

func TestOtherEncodingsAreRefused(t *testing.T) {
	b := &amqptest.Broker{Product: artemis}
	url := serve(t, b)
	for _, row := range []struct{ name, in, want string }{
		{"UTF-16LE without a mark", asUTF16("00537740", binary.LittleEndian), "NUL"},
		{"UTF-16BE without a mark", asUTF16("00537740", binary.BigEndian), "NUL"},
		{"UTF-32LE", "\xff\xfe\x00\x000\x00\x00\x00", "NUL"},
		{"UTF-16 appended to UTF-8", "0053\n" + asUTF16("7740", binary.LittleEndian), "line 2 has a NUL"},
		{"Windows-1252", "00537740\n; caf\xe9", "line 2 is not valid UTF-8"},
		{"half a UTF-16 unit", "\xff\xfe0\x000", "invalid UTF-16"},
		{"half a surrogate pair", "\xff\xfe0\x00\x3d\xd8", "invalid UTF-16"},
	} {
		for _, command := range []string{"inspect", "select TRUE", "link", "groups", "send " + url + " q"} {
			code, _, errs := jmswire(row.in, strings.Fields(command)...)
			assert.Equal(t, exitInput, code, "%s: %s", row.name, command)
			assert.Contains(t, errs, row.want, "%s: %s", row.name, command)
			assert.Contains(t, errs, "save it as UTF-8", "%s: %s", row.name, command)
		}
	}
	require.Empty(t, b.Logins())
}

func TestDamagedBinaryNeedsItsForm(t *testing.T) {
	const unknownSection = "\x00\x53\x79\x45"
	_, _, errs := jmswire(unknownSection, "inspect")
	require.Contains(t, errs, "-form binary")
	_, _, errs = jmswire(unknownSection, "inspect", "-form", "binary")
	require.Contains(t, errs, "unknown section descriptor 0x79")
}
