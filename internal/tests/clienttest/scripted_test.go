package clienttest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms"
	"github.com/stretchr/testify/require"
)

// matchedTypes names the error types of go-amqp that err matches.
func matchedTypes(err error) string {
	var names []string
	for i, target := range []any{new(*amqp.LinkError), new(*amqp.SessionError), new(*amqp.ConnError), new(*amqp.Error)} {
		if errors.As(err, target) {
			names = append(names, [...]string{"link", "session", "conn", "remote"}[i])
		}
	}
	return strings.Join(names, " ")
}

func TestScriptedAnswersToSend(t *testing.T) {
	type row struct {
		answer string
		closes uint64 // the descriptor of an answer that the peer does not repeat
		fate   error
		types  string
	}
	zero, many := hexUint(0), hexUint(100)
	settles := func(state string) string { return hexSettles(hexTrue, 0, 0, state) }
	unknown, notSent := amqpjms.ErrOutcomeUnknown, amqpjms.ErrNotSent
	withScriptedPeers(t, map[string]row{
		"accepted":       {answer: settles(hexList(codeAccepted))},
		"unsettled":      {answer: hexList(codeDisposition, hexTrue, zero, hexNull, hexFalse, hexList(codeAccepted))},
		"wrapping range": {answer: hexSettles(hexTrue, math.MaxUint32-1, 3, hexList(codeAccepted))},
		"rejected":       {answer: settles(hexList(codeRejected, hexError())), fate: notSent, types: "remote"},
		"rejected bare":  {answer: settles(hexList(codeRejected)), fate: notSent},
		"released":       {answer: settles(hexList(codeReleased)), fate: notSent},
		"modified":       {answer: settles(hexList(codeModified, hexTrue)), fate: unknown},
		"received":       {answer: hexList(codeDisposition, hexTrue, zero, hexNull, hexFalse, hexList(codeReceived, zero, "44")), fate: unknown},
		"no state":       {answer: settles(hexNull), fate: unknown},
		"wrong role":     {answer: hexSettles(hexFalse, 0, 0, hexList(codeAccepted)), fate: unknown},
		"malformed":      {answer: settles(zero), fate: unknown, types: "conn"},
		"detach":         {hexList(codeDetach, zero, hexTrue, hexError()), codeDetach, unknown, "link remote"},
		"end":            {hexList(codeEnd, hexError()), codeEnd, unknown, "session remote"},
		"close":          {hexList(codeClose, hexError()), codeClose, unknown, "conn remote"},
		"stray flow":     {answer: hexList(codeFlow, zero, many, zero, many, hexUint(9), zero, many), fate: unknown, types: "session"},
		"stray transfer": {answer: hexTransfer(0) + hexText("x"), fate: unknown, types: "link"},
	}, func(t *testing.T, p *scriptedPeer, r row) {
		result := p.send("q", 10)
		p.began.Store(r.closes)
		p.say(0, r.answer)
		err := <-result
		requireFate(t, err, r.fate)
		require.Equal(t, r.types, matchedTypes(err))
		require.Len(t, p.heard(codeTransfer), 1, "the message is never repeated")
	})
}

// Artemis closes like this if a login has stopped working.
func TestCloseWithoutAnErrorIsLoggedWithACause(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		logs := p.keepLogs()
		p.dial()
		p.began.Store(codeClose)
		p.write(0, 0, hexList(codeClose))
		time.Sleep(time.Second)
		require.Regexp(t, `connection lost.* error="amqp: connection closed"`, logs.String())
	})
}

func TestScriptedPeerWantsSettledMessages(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.sendMode = "5001"
		p.dial()
		requireFate(t, <-p.send("q", 10), amqpjms.ErrNotSent)
		require.NoError(t, p.ctx.Err())
		require.Empty(t, p.heard(codeTransfer))
	})
}

func TestScriptedEarlyRejection(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.window = 1
		p.dial()
		result := p.send("q", 200_000)
		p.say(0, hexSettles(hexTrue, 0, 0, hexList(codeRejected, hexError())))
		requireFate(t, <-result, amqpjms.ErrNotSent)
		p.say(0, hexList(codeFlow, hexUint(1), hexUint(100), hexUint(0), hexUint(100)))
		require.Len(t, p.heard(codeTransfer), 4, "the message is finished, so that the link can go on")
	})
}

func TestScriptedWriteTimeout(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.options.Conn.WriteTimeout = 7 * time.Second
		p.dial()
		p.send("q", 1)
		time.Sleep(time.Minute) // long after go-amqp's last frame
		p.pace.Store(int64(time.Hour))
		start := time.Now()
		err := <-p.send("q", 3<<20)
		requireFate(t, err, amqpjms.ErrOutcomeUnknown)
		require.Equal(t, "conn", matchedTypes(err))
		require.Equal(t, 7*time.Second, time.Since(start))
	})
}

func TestScriptedLargeMessageLetsOthersPass(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.idleMillis = 4000
		p.dial()
		p.send("small", 1)
		p.pace.Store(int64(100 * time.Millisecond))
		p.send("large", 10<<20) // takes 16 s
		small := func() (n int) {
			for _, f := range p.heard(codeTransfer) {
				if f.size < 1000 {
					n++
				}
			}
			return n
		}
		for sent := 2; sent <= 4; sent++ {
			heartbeats := len(p.heard(0))
			p.send("small", 1)
			time.Sleep(4 * time.Second)
			require.Equal(t, sent, small())
			require.Greater(t, len(p.heard(0)), heartbeats)
		}
	})
}

// A router can mix unsettled and pre-settled messages on one link.
func TestScriptedOversizedMessageStaysBeforeAPreSettledOne(t *testing.T) {
	for name, dead := range map[string]amqpjms.Destination{"rejecting": {}, "with DeadLetter": amqpjms.Queue.Named("dead")} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.MaxMessageSize = 100
				p.dial()
				ended := inBackground(func() error {
					o := &amqpjms.ConsumeOptions{Handlers: 2, Held: 4, DeadLetter: dead}
					return p.Consume(p.ctx, fromQueue("q"), o, func(context.Context, amqpjms.View) error {
						time.Sleep(5 * time.Second) // so that the stop lasts
						return nil
					})
				})
				p.say(0, hexTransfer(0)+hexText("slow"))
				p.say(0, hexTransfer(1)+hexText(strings.Repeat("x", 200)))
				p.say(0, hexTransfer(2, hexTrue)+hexText("pre-settled"))
				require.ErrorContains(t, <-ended, "ClientOptions.MaxMessageSize")
				require.Empty(t, p.heard(codeTransfer), "a truncated dead letter")
				outcomes := map[string]string{}
				for _, f := range p.heard(codeDisposition) {
					outcomes[f.fields[1]] = f.fields[4][:6]
				}
				require.Equal(t, map[string]string{"43": "005324", "5201": "005326"}, outcomes, "accepted and released, by delivery-id")
			})
		})
	}
}

func TestScriptedSmallestFrameSize(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.options.Conn.MaxFrameSize = 512
		p.dial()
		require.Equal(t, hexUint(512), p.heard(codeOpen)[0].fields[2])
	})
}

func TestScriptedIdleTimeout(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.options.Conn.IdleTimeout = 2 * time.Second
		p.dial()
		handled, _ := p.consume("q", nil)
		for id := range uint32(10) {
			time.Sleep(time.Second)
			p.say(0, hexTransfer(id)+hexText(fmt.Sprint(id)))
		}
		require.Equal(t, "0 1 2 3 4 5 6 7 8 9", handled.String())
		require.NoError(t, p.Status().Err)
		time.Sleep(3 * time.Second)
		require.Error(t, p.Status().Err)
	})
}

// The callbacks come while the handler is busy and the link has no credit.
func TestScriptedLinkCallbacks(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.dial()
		var calls journal
		o := &amqpjms.ConsumeOptions{Held: 1, Link: func(o *amqp.ReceiverOptions) {
			o.OnLinkStateProperties = func(m map[string]any) { fmt.Fprint(&calls, m) }
			o.OnDeliveryStateChanged = func(m *amqp.Message, state amqp.DeliveryState) {
				_, released := state.(*amqp.StateReleased)
				fmt.Fprintf(&calls, "%x %x %v", m.DeliveryTag, m.GetData(), released)
			}
		}}
		inBackground(func() error {
			return p.Consume(p.ctx, fromQueue("q"), o, func(ctx context.Context, _ amqpjms.View) error {
				<-ctx.Done()
				return ctx.Err()
			})
		})
		zero, one, many := hexUint(0), hexUint(1), hexUint(100)
		p.say(0, hexTransfer(0)+hexText("x"))
		p.say(0, hexList(codeFlow, zero, many, one, many, zero, one, zero, hexNull, hexFalse, hexFalse, "c10502"+hexSymbol("k")+hexTrue))
		p.say(0, hexSettles(hexFalse, 0, 0, hexList(codeReleased)))
		require.Equal(t, "map[k:true] 01 "+hexText("x")+" true", calls.String())
	})
}

func TestScriptedModeSecond(t *testing.T) {
	rows := map[string]string{"accepted": hexList(codeAccepted), "rejected": hexList(codeRejected, hexError())}
	withScriptedPeers(t, rows, func(t *testing.T, p *scriptedPeer, answer string) {
		_, result := p.consume("q", &amqpjms.ConsumeOptions{Limit: 1, Link: func(o *amqp.ReceiverOptions) {
			o.SettlementMode = amqp.ReceiverSettleModeSecond.Ptr()
		}})
		p.say(0, hexTransfer(0)+hexText("x"))
		require.NotEqual(t, hexTrue, p.heard(codeDisposition)[0].fields[3], "settled")
		require.Empty(t, result)
		p.say(0, hexSettles(hexFalse, 0, 0, answer))
		if answer == rows["accepted"] {
			require.NoError(t, <-result)
			return
		}
		time.Sleep(10 * time.Second)
		require.Len(t, p.heard(codeAttach), 2)
		require.Empty(t, result, "the message does not count")
	})
}

func TestScriptedTransfers(t *testing.T) {
	type row struct {
		frames  []string
		handled string
		ends    int // of the link's session
	}
	zero, text := hexUint(0), hexText("x")
	begun, rest := hexTransfer(0, hexFalse, hexTrue)+text[:4], text[4:]
	untagged := hexList(codeTransfer, zero, zero, hexNull, zero) + text
	withScriptedPeers(t, map[string]row{
		"bare continuation": {[]string{begun, hexList(codeTransfer, zero) + rest}, "x", 0},
		"aborted":           {[]string{begun, hexList(codeTransfer, zero, hexNull, hexNull, hexNull, hexNull, hexNull, hexNull, hexNull, hexNull, hexTrue), hexTransfer(1) + hexText("y")}, "y", 0},
		"no tag":            {[]string{untagged}, "", 1},
		"no id":             {[]string{hexList(codeTransfer, zero, hexNull, "a00101", zero) + text}, "", 1},
		"no format":         {[]string{hexList(codeTransfer, zero, zero, "a00101") + text}, "", 1},
		"unknown handle":    {[]string{hexList(codeTransfer, hexUint(7), zero, "a00101", zero) + text}, "", 1},
		"other id midway":   {[]string{begun, hexTransfer(1) + rest}, "", 1},
		"other tag midway":  {[]string{begun, hexList(codeTransfer, zero, zero, "a00102") + rest}, "", 1},
		"good after bad":    {[]string{untagged, hexTransfer(1) + text}, "", 1},
	}, func(t *testing.T, p *scriptedPeer, r row) {
		handled, _ := p.consume("q", nil)
		before := len(p.heard(codeEnd))
		p.say(0, r.frames...)
		require.Equal(t, r.handled, handled.String())
		require.Len(t, p.heard(codeDisposition), len(r.handled))
		require.Len(t, p.heard(codeEnd), before+r.ends)
	})
}

func TestScriptedConsumersWithOneLinkName(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.dial()
		var handled [8]*journal
		for i := range handled {
			handled[i], _ = p.consume(fmt.Sprint("q", i), &amqpjms.ConsumeOptions{Link: func(o *amqp.ReceiverOptions) { o.Name = "mine" }})
		}
		for i, attach := range p.heard(codeAttach) {
			require.Equal(t, hexString("mine"), attach.fields[0])
			p.say(i, hexTransfer(0)+hexText(fmt.Sprint(i)))
		}
		for i := range handled {
			require.Equal(t, fmt.Sprint(i), handled[i].String())
		}
	})
}

func TestScriptedEndDuringAnAttachIsRetried(t *testing.T) {
	type row struct {
		peer amqpjms.Peer
		end  string
	}
	for name, r := range map[string]row{
		"without an error":            {end: hexList(codeEnd)},
		"not allowed, by Service Bus": {amqpjms.ServiceBus(), hexList(codeEnd, hexList(codeError, hexSymbol("amqp:not-allowed")))},
	} {
		t.Run(name, func(t *testing.T) {
			withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
				p.options.Peer = r.peer
				p.dial()
				p.began.Store(codeAttach) // so the first attach gets no answer
				handled, ended := p.consume("q", nil)
				p.began.Store(codeEnd)
				p.say(0, r.end)
				time.Sleep(time.Second)
				require.Empty(t, ended)
				p.say(1, hexTransfer(0)+hexText("1"))
				require.Equal(t, "1", handled.String())
			})
		})
	}
}

// The peer never confirms the end of the refused link's session, so the context ends first.
func TestScriptedRefusalDoesNotFailAConsumeThatHasStopped(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.dial()
		p.began.Store(codeAttach)
		ctx, stop := context.WithCancel(p.ctx)
		defer stop()
		ended := inBackground(func() error { return p.Consume(ctx, fromQueue("q"), nil, accept) })
		p.began.Store(codeEnd)
		p.say(0, hexList(codeAttach, p.heard(codeAttach)[0].fields[0], hexUint(0), hexFalse),
			hexList(codeDetach, hexUint(0), hexTrue, hexList(codeError, hexSymbol("amqp:not-found"))))
		stop()
		require.NoError(t, <-ended)
	})
}

func TestScriptedKnownBrokerMayPreSettleForADurableSubscriber(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		const settled = "5001"
		p.product, p.options.ClientID = namedArtemis, "billing"
		p.dial()
		p.began.Store(codeAttach)
		var r reports
		ended := inBackground(func() error {
			return p.Consume(p.ctx, newsSubscriber(), &amqpjms.ConsumeOptions{Settled: r.settled}, accept)
		})
		attach := p.heard(codeAttach)[0].fields
		p.say(0, hexList(codeAttach, attach[0], hexUint(0), hexFalse, settled, attach[4], attach[5], hexList(codeTarget), hexNull, hexNull, hexUint(0)))
		require.Empty(t, ended)
		p.say(0, hexTransfer(0, hexTrue)+hexText("1"))
		require.Len(t, r.all(), 1)
	})
}

// The session of an answered request waits for the next link, and go-amqp tells of its end only to a call that uses it.
func TestScriptedEndOfARequestsIdleSession(t *testing.T) {
	withScriptedPeer(t, func(t *testing.T, p *scriptedPeer) {
		p.product, p.version = namedArtemis, "2.58.0"
		p.dial()
		const senderLink = 1
		// request answers a request whose receiver is the given link, and whose delivery has the given id.
		request := func(link int, delivery uint32) {
			m := amqpjms.NewText("apples")
			m.ReplyTo = amqpjms.Queue.Named("replies")
			result := inBackground(func() error { return onlyError(p.Request(p.ctx, toQueue("prices"), m)) })
			require.Empty(t, result)
			require.Greater(t, len(p.heard(codeAttach)), link, "the request has not attached its receiver")
			p.say(senderLink, hexSettles(hexTrue, delivery, delivery, hexList(codeAccepted)))
			p.say(link, hexTransfer(0)+hexText("42"))
			require.NoError(t, <-result)
		}
		request(0, 0)
		require.Empty(t, p.heard(codeEnd))
		p.began.Store(codeEnd)
		p.say(0, hexList(codeEnd, hexError()))

		begun := len(p.heard(codeBegin))
		request(2, 1)
		require.Len(t, p.heard(codeBegin), begun+1)
	})
}
