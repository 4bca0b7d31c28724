package simulation

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/amqpjms/amqpjms/internal/amqptest/protocol"
	"github.com/stretchr/testify/assert"
)

// A correct Client omits no acceptance, so these cases start from the books. In each, a job without Settled has handled a message.
func TestJudgeDemandsAnAcceptance(t *testing.T) {
	for name, row := range map[string]struct {
		result error // of the handler
		then   func(*books)
		blamed bool
	}{
		"the message is not accepted":  {nil, func(*books) {}, true},
		"the message is accepted":      {nil, func(b *books) { b.judgeOutcome(b.j, b.earlier, protocol.Accepted) }, false},
		"the handler has failed":       {io.EOF, func(*books) {}, false},
		"the stop has overrun Grace":   {nil, func(b *books) { b.j.overran = true }, false},
		"the process is killed":        {nil, func(b *books) { b.c.killed = true }, false},
		"the connection had a fault":   {nil, func(b *books) { b.s.wasStruck = true }, false},
		"only a later one had a fault": {nil, func(b *books) { b.attach(b.j).conn.socket.wasStruck = true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBooks(classic())
				b.j.listens = false
				b.judgeFinish(b.j, []*message{b.earlier}, row.result)
				row.then(b)
				b.judgeAcceptances(b.j)
				assert.Equal(t, row.blamed, len(b.findings) > 0)
			})
		})
	}
}
