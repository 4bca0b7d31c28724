package amqptest

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"

	"github.com/amqpjms/amqpjms/internal/wire"
)

const protocolSASL = 3

// authenticate runs SASL [amqp 5.3.2], and reports whether it succeeded.
func (c *connection) authenticate(there net.Conn) bool {
	write := func(body []byte) {
		c.out <- append(append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, 1, 0, 0), body...)
	}
	write(composite(0x40, []byte("\xe0\x12\x02\xa3\x05PLAIN\x09ANONYMOUS")))
	head := make([]byte, 8)
	if _, err := io.ReadFull(there, head); err != nil {
		return false
	}
	body, _ := io.ReadAll(io.LimitReader(there, int64(binary.BigEndian.Uint32(head))-8))
	fields, _ := fieldsOf(body)
	response := wire.NewReader(at(fields, 1))
	if parts := strings.SplitN(string(response.Binary()), "\x00", 3); len(parts) == 3 {
		c.broker.mu.Lock()
		c.broker.logins[c.number] = Login{Connection: c.number, User: parts[1], Password: parts[2]}
		c.broker.mu.Unlock()
	}
	code := uint8(0)
	if want := c.broker.Password; want != "" && !bytes.HasSuffix(at(fields, 1), []byte("\x00"+want)) {
		code = 1
	}
	write(composite(0x44, wire.AppendUbyte(nil, code)))
	return code == 0
}
