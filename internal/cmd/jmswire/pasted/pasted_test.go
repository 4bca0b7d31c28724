package pasted

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOutputOfTools(t *testing.T) {
	// It has quotes, repeated rows, text that looks like hex, and an odd length.
	want := "\x00Su\xa0\x52\"'\\;| \n\xffé*" + strings.Repeat("\x00", 48) + "00 53 cafe babe 41 42 a"
	data, err := os.ReadFile("testdata/tools.txt")
	require.NoError(t, err)
	records := strings.Split(string(data), "\n== ")[1:]
	require.NotEmpty(t, records)
	for _, record := range records {
		tool, text, _ := strings.Cut(record, "\n")
		got, _ := Read([]byte(text), "")
		require.Equal(t, []Piece{{Bytes: []byte(want)}}, got, tool)
	}
}

// messages returns the messages of a file in hex, and its first error.
func messages(text string, form Form) (all []string, err error) {
	whole, _ := Read([]byte(text), form)
	for _, framed := range whole {
		for _, p := range framed.Messages() {
			all, err = append(all, fmt.Sprintf("%x", p.Bytes)), cmp.Or(err, p.Err)
		}
	}
	return all, err
}

const (
	firstHalf  = "00000016 02000000 005314c00706434040404041 0053 "
	secondHalf = "00000011 02000000 005314c0020143 7740 "
	otherLink  = "00000014 02000000 005314c003015201 00537741 "
	heartbeat  = "00000008 02000000 "
	traced     = "[0x1]: AMQP:FRAME:0 -> @transfer(20) [handle=0x0, delivery-tag=b\"]\""
)

// rhea returns the line that DEBUG=rhea:raw prints for a frame.
func rhea(direction, frame string) string {
	frame = withoutSpace(frame)
	return fmt.Sprintf("rhea:raw [connection-1] %s: %d %s\n", direction, len(frame)/2, frame)
}

func TestMessages(t *testing.T) {
	for _, c := range []struct{ name, in, want string }{
		{"hex that could be offsets", "0053 7045\n0053 7740", "0053704500537740"},
		{"dump from an offset", "0042  00 53 77\n0045  40", "00537740"},
		{"two dumps", "0000  00 53 77 40\n\n0000  00 53 77 41", "00537740 00537741"},
		{"collapsed spaces", "0000 00 53 77 a1 02 ·Sw··\n0005 34 31 41", "005377a1023431"},
		{"hex and decimal", "b := [5]byte{\n0x00, 0x53, 0x77, // value\n0x50, 65,\n}", "0053775041"},
		{"hex with commas", "00,53,77,50,65", "0053775065"},
		{"short hex", "0x00 0x53 0x77 0x60 0x1 0x2", "005377600102"},
		{"spaces in and after a string", `\x00Sw\xa1\x01   `, "005377a10120"},
		{"spaces after a trace", traced + `] (6) \x00Sw\xa1\x01   `, "005377a10120"},
		{"BOM, CR, fence and prompt", "\ufeff```\r$ xxd\r0000: 0053 7740  .Sw@\r```", "00537740"},
		{"call", "bytes.fromhex('00537740')", "00537740"},
		{"interleaved frames", "414d515000010000" + firstHalf + heartbeat + otherLink + secondHalf, "00537740 00537741"},
		{"trace", "[0x1]:0 <- @flow(19) [handle=0]\n" + traced + ", more=true] (2) \\x00S\n" + traced + "] (2) w@", "00537740"},
		{"Buffer", "<Buffer 00 53 77 a1 01 61>", "005377a10161"},
		{"Buffer in an object", "got {\n  payload: <Buffer 00 53\n 77 40>\n}", "00537740"},
		{"Buffers of a stream", "<Buffer 00 53>\n<Buffer 77 40>", "00537740"},
		{"ArrayBuffer", "ArrayBuffer { [Uint8Contents]: <00 53 77 40>, byteLength: 4 }", "00537740"},
		{"Uint8Array", "Uint8Array(4) [\n    0, 83,\n  119, 64\n]", "00537740"},
		{"console.dir", "Buffer(4) [Uint8Array] [ \x1b[33m0\x1b[39m, 83, 119, 64 ]", "00537740"},
		{"Buffer as JSON", `{"type":"Buffer","data":[0,83,119,64]}`, "00537740"},
		{"sorted keys", `{"data":[0,83,119,64],"type":"Buffer"}`, "00537740"},
		{"jq -S", "{\n  \"data\": [\n    0,\n    83,\n    119,\n    64\n  ],\n  \"type\": \"Buffer\"\n}", "00537740"},
		{"spaces before colons", `{ "type" : "Buffer", "data" : [ 0, 83, 119, 64 ] }`, "00537740"},
		{"JSON in a log", `{"msg":"got {\"data\":[0,83,119,64],\"type\":\"Buffer\"}"}`, "00537740"},
		{"toJSON", "{\n  type: 'Buffer',\n  data: [ 0, 83, 119, 64 ]\n}", "00537740"},
		{"text about a Buffer", `\x00Sw\xa1\x0b<Buffer 61>`, "005377a10b3c4275666665722036313e"},
		{"rhea", rhea("RECV", otherLink), "00537741"},
		{"rhea's two directions", "2026-01-02T03:04:05.678Z " + rhea("SENT", firstHalf) + "rhea:io [connection-1] read 8 bytes\n" +
			rhea("RECV", heartbeat) + rhea("RECV", firstHalf) + rhea("SENT", secondHalf) + rhea("RECV", secondHalf), "00537740 00537740"},
		{"rhea in a terminal", "  \x1b[31;1mrhea:raw \x1b[0m[c] SENT: 20 " + withoutSpace(otherLink) + " \x1b[31m+1ms\x1b[0m", "00537741"},
		{"old trace", traced + `] (8) "\x00Sw\xa1\x03"\n"`, "005377a103225c6e"},
	} {
		got, err := messages(c.in, "")
		require.NoError(t, err, c.name)
		require.Equal(t, strings.Fields(c.want), got, c.name)
	}
}

func TestErrors(t *testing.T) {
	for in, want := range map[string]string{
		"\ufeff; nothing\n":                  "empty input",
		`""`:                                 "empty input",
		"0000 00 53 77 50\n0008 01":          "line 2: the offset does not follow",
		"0000 00 53 77 50 .SwP\n0004 41 B":   "line 2: the text column",
		"0000 00 53 77 50\n*":                "line 2: * does not say",
		"00 53 77 50\n*\n01":                 "line 2: * does not say",
		"0000 00 53 77 50\n*\nffffffff":      "16 MiB",
		"0000000 5300 5077 0001":             "may be padding",
		"0000  45 00 00 54":                  "TCP payload",
		"[0, 83, 119, 80, 256]":              `got "256", want a byte`,
		"[0, 83, 119, 80, 010]":              "octal or decimal",
		"[0, 83, 112, 69, ...]":              `got "..."`,
		`\x00Sw\x4`:                          "column 7: invalid escape",
		"AFN3QA!A":                           "base64",
		firstHalf:                            "transfer that is missing",
		heartbeat:                            "no transfer",
		otherLink[:len(otherLink)-3]:         "got 19 of its 20 bytes",
		otherLink + "00":                     "frame at byte 20",
		"005314c00b0a43404040404040404041":   "aborted",
		traced + `] (9) \x00SpE`:             "the trace says 9",
		traced + `]`:                         "omits the payload",
		traced + `] "\x00SpE"...(truncated)`: "truncated",

		`{"data":[0,83,112,69]}`:              "JSON without a Buffer",
		`{"type":"Buffer","data":[0.0,83.0]}`: `got "0.0", want a byte`,

		"<Buffer 00 53 70 45 ... 12 more bytes>":                 "Node.js has left out",
		"<Buffer 00 53 70 45 \u2026 1 more byte>":                "Node.js has left out",
		"<Buffer 00 53 70 45 ... >":                              "Node.js has left out",
		"Uint8Array(104) [ 0, 83, 112, 69, ... 100 more items ]": "Node.js has left out",
		"Uint8Array(5) [ 0, 83, 112, 69 ]":                       "got 4 of its 5 bytes",
		"<Buffer 00 53 70 45":                                    "no closing",
		"<Buffer >":                                              "empty input",
		"rhea:raw [c] RECV: 20 00000014":                         "got 4 of its 20 bytes",
		rhea("RECV", heartbeat):                                  "no transfer",

		"rhea:frames [c]:0 -> transfer#14 {} <Buffer 00 53 70 45 ... 1 more byte>": "Node.js has left out",
	} {
		_, err := messages(in, "")
		require.ErrorContains(t, err, want, in)
	}
}

func FuzzRead(f *testing.F) {
	for _, s := range []string{firstHalf + secondHalf, traced + "] (1) a", "0000 5300 5077 .SwP\n*\n0010", `0000  \0   S   w`, "[0, 83]", `b'\x00S'`, "<Buffer 00>", rhea("SENT", otherLink)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, in string) {
		for _, form := range append(Forms(), "") {
			got, _ := messages(in, form)
			require.NotEmpty(t, got, "neither a message nor an error as %q", form)
		}
	})
}
