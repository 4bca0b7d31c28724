package clienttest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// lastFlow returns the delivery-count at which the Client's last flow ends the credit, and its drain flag.
func (p *scriptedPeer) lastFlow() (limit uint32, drain bool) {
	flows := p.heard(codeFlow)
	fields := flows[len(flows)-1].fields
	for _, field := range fields[5:7] {
		limit += uint32(must(strconv.ParseUint("0"+field[2:], 16, 32)))
	}
	return limit, len(fields) > 8 && fields[8] == hexTrue
}

// awaitDrain waits for the Client to drain its link, and returns the flow that uses up the credit.
func (p *scriptedPeer) awaitDrain(after uint32) (limit uint32, answer string) {
	for range 5000 {
		if limit, drain := p.lastFlow(); drain && limit > after {
			return limit, hexFlow(limit, 0, hexTrue)
		}
		time.Sleep(time.Millisecond)
	}
	require.FailNow(p.t, "the Client does not drain")
	return 0, ""
}

func hexFlow(count, credit uint32, drain string) string {
	zero, window := hexUint(0), hexUint(1<<20)
	return hexList(codeFlow, zero, window, zero, window, zero, hexUint(count), hexUint(credit), hexNull, drain)
}

func TestConsumerGoesOnWhenADrainsAnswerOvertakesAMessage(t *testing.T) {
	for _, late := range []time.Duration{0, 20 * time.Millisecond, 200 * time.Millisecond, time.Minute} {
		t.Run(late.String(), func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer = amqpjms.ServiceBus()
				p.dial()
				handled, failed := new(journal), false
				inBackground(func() error {
					return p.Consume(p.ctx, fromQueue("q"), nil, func(_ context.Context, v amqpjms.View) error {
						if textIn(v) == "bad" && !failed {
							failed = true
							return errors.New("the database is down")
						}
						fmt.Fprint(handled, textIn(v))
						return nil
					})
				})
				id := uint32(0)
				deliver := func(text string) {
					p.say(0, hexTransfer(id)+hexText(text))
					id++
				}
				for range 100 { // so the window grows
					deliver("early")
				}
				deliver("bad")
				count, answer := p.awaitDrain(0)
				p.say(0, answer)
				time.Sleep(late)
				deliver("late")
				time.Sleep(time.Minute)
				require.ElementsMatch(t, []string{"bad", "late"}, strings.Fields(handled.String())[100:])
				for range 100 {
					limit, _ := p.lastFlow()
					require.Greater(t, limit, count, "the link has no credit")
					deliver("more")
					count++
				}
			})
		})
	}
}

func TestUntilEmptyGoesOnWhenADrainsAnswerOvertakesAMessage(t *testing.T) {
	withScriptedPeers(t, map[string]int{"first answer": 0, "last answer": 1}, func(t *testing.T, p *scriptedPeer, overtaking int) {
		handled, done := p.consume("q", &amqpjms.ConsumeOptions{UntilEmpty: true, Held: 10})
		count, answer := uint32(0), ""
		for i := range overtaking + 3 { // two more answers must follow the message
			count, answer = p.awaitDrain(count)
			if i == overtaking {
				p.say(0, answer, hexTransfer(0)+hexText("late"))
			} else {
				p.say(0, answer)
			}
		}
		require.NoError(t, <-done)
		require.Equal(t, "late", handled.String())
	})
}

func TestDrainOfASenderIsAnsweredUnlessThePeerDrainsAfterARefusal(t *testing.T) {
	for name, peer := range map[string]amqpjms.Peer{"unknown peer": {}, "Artemis": amqpjms.Artemis(), "qpid-dispatch-router": {}} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer, p.product = peer, name
				p.dial()
				sent := p.send("q", 1)
				p.say(0, hexFlow(1, 999, hexTrue), hexSettles(hexTrue, 0, 0, hexList(codeRejected, hexError())))
				require.ErrorIs(t, <-sent, amqpjms.ErrNotSent)
				p.send("q", 1)
				if name != "unknown peer" {
					require.Empty(t, p.heard(codeFlow))
					require.Len(t, p.heard(codeTransfer), 2)
					return
				}
				require.Len(t, p.heard(codeFlow), 1)
				require.Len(t, p.heard(codeTransfer), 1)
				p.say(0, hexFlow(1000, 1, hexFalse))
				require.Len(t, p.heard(codeTransfer), 2)
			})
		})
	}
}
