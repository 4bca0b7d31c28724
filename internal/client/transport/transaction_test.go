package transport

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

const someTxn = "a0027478"

func coordinatorAttaches() string {
	return list(performAttach, linkName, u(0), yes, null, null, null, list(targetCoordinator, null))
}

// coordinator attaches a sender with 10 credits. The peer answers as a coordinator.
func (d *duet) coordinator() error { return d.coordinatorWith(coordinatorAttaches()) }

// coordinatorWith is like coordinator, but the peer answers with the given attach frame. It fills in the link name.
func (d *duet) coordinatorWith(attach string) error {
	name := "n"
	if d.wrapped != nil {
		var done func()
		name, done = d.wrapped.Coordinate()
		defer done()
	}
	f := parsed(attach)
	f.set(attachName, wire.AppendString(nil, name))
	return d.senderWith(name, inHex(f))
}

func inHex(f *frame) string { return hex.EncodeToString(f.appendHead(nil)[headSize:]) }

func (d *duet) enlist() {
	if d.wrapped != nil {
		d.link.Enlist(unhex(someTxn))
	}
}

// acceptedWith sends the first message, answers with state, and reports whether that counts as accepted.
func (d *duet) acceptedWith(state string) bool {
	result := d.send(1)
	d.say(outcome(0, 0, yes, state))
	return <-result == nil
}

// exchange sends a message, answers with disposition (rewritten to the message's id), and reports whether the message
// was accepted.
func (d *duet) exchange(message []byte, disposition string) bool {
	t := d.link.Send(message, nil)
	f, id := parsed(disposition), d.last(performTransfer).number(transferID, 0)
	f.setNumber(dispositionFirst, id)
	f.setNumber(dispositionLast, id)
	d.say(inHex(f))
	return isAccepted(t)
}

func parsed(body string) *frame {
	f := new(frame)
	f.parse(framed(body))
	return f
}

// recordings returns the fixtures by broker and name.
func recordings(t testing.TB) map[string]map[string]golden.Case {
	all := map[string]map[string]golden.Case{}
	for _, c := range golden.Read(t, "../../../testdata/transactions/*.txt", golden.Key{Name: "client", Kind: golden.Text}, golden.Key{Name: "broker", Kind: golden.Text}) {
		if all[c.Peer] == nil {
			all[c.Peer] = map[string]golden.Case{}
		}
		all[c.Peer][c.Name] = c
	}
	require.Len(t, all, 3)
	return all
}

// A Conn understands a broker's recorded answers, and sends what Qpid JMS sent.
func TestTransactionsAsQpidJMS(t *testing.T) {
	for broker, cases := range recordings(t) {
		for work, rollsBack := range map[string]bool{"send": false, "receive": true} {
			qpid := func(step string) *frame { return parsed(cases[work+"-"+step].Text("client")) }
			answer := func(step string) string { return cases[work+"-"+step].Text("broker") }
			t.Run(broker+" "+work, func(t *testing.T) {
				var id TxnID
				withDuet(t, func(d *duet) {
					require.NoError(d.t, d.coordinatorWith(answer("attach")))
					want, err := golden.Decode(qpid("attach").fields[attachTarget])
					require.NoError(d.t, err)
					got, err := golden.Decode(d.last(performAttach).fields[attachTarget]) // its array is wider
					require.NoError(d.t, err)
					require.Equal(d.t, want.String(), got.String())
					l := d.link
					require.True(d.t, l.Coordinates())

					require.True(d.t, d.exchange(Declare(), answer("declare")))
					require.Equal(d.t, qpid("declare").payload, d.last(performTransfer).payload)
					id = l.Declared()
					require.Nil(d.t, l.Declared())
					require.True(d.t, d.exchange(Discharge(id, rollsBack), answer("discharge")))
					require.Equal(d.t, qpid("discharge").payload, d.last(performTransfer).payload)
				})
				withDuet(t, func(d *duet) {
					if work == "send" {
						d.sender()
						d.link.Enlist(id)
						require.True(d.t, d.exchange(qpid("transfer").payload, answer("transfer")))
						require.Equal(d.t, qpid("transfer").fields[transferState], d.last(performTransfer).fields[transferState])
						return
					}
					d.secondReceiver()
					d.link.Enlist(id)
					require.True(d.t, d.settles(0))
					require.Equal(d.t, qpid("disposition").fields[dispositionState], d.last(performDisposition).fields[dispositionState])
				})
			})
		}
	}
}

func TestStatesThatDoNotPassForAccepted(t *testing.T) {
	plain := func(d *duet) { require.NoError(d.t, d.senderWith("n", coordinatorAttaches())) }
	enlisted := func(d *duet) { plain(d); d.enlist() }
	coordinator := func(d *duet) { require.NoError(d.t, d.coordinator()) }
	type row struct {
		prepare func(*duet)
		state   string
	}
	withDuets(t, map[string]row{
		"coordinator that nobody asked for": {plain, list(stateDeclared, someTxn)},
		"link outside a transaction":        {plain, list(stateTransactional, someTxn, accepted)},
		"declared for a message":            {enlisted, list(stateDeclared, someTxn)},
		"another transaction":               {enlisted, list(stateTransactional, "a00100", accepted)},
		"no outcome":                        {enlisted, list(stateTransactional, someTxn)},
		"rejected":                          {enlisted, list(stateTransactional, someTxn, "00532545")},
		"no id":                             {coordinator, "00533345"},
		"id is a string":                    {coordinator, list(stateDeclared, linkName)},
		"id is too long":                    {coordinator, list(stateDeclared, fmt.Sprintf("a081%x", make([]byte, maxTxnID+1)))},
	}, func(d *duet, r row) {
		r.prepare(d)
		require.False(d.t, d.acceptedWith(r.state))
		require.Nil(d.t, d.link.Declared())
		require.False(d.t, d.link.Ended())
	})
}

func TestTransacted(t *testing.T) {
	type row struct {
		state           string
		inside, outside bool
	}
	withDuets(t, map[string]row{
		"inside":           {list(stateTransactional, someTxn, accepted), true, false},
		"another encoding": {list(stateTransactional, "b0000000027478", accepted), true, false},
		"outside":          {accepted, false, true},
		"released":         {released, false, false},
	}, func(d *duet, r row) {
		l := d.sender()
		d.enlist()
		d.acceptedWith(r.state)
		inside, outside := l.Transacted()
		require.Equal(d.t, r, row{r.state, inside, outside})
	})
}

func TestReleaseStaysOutsideTheTransaction(t *testing.T) {
	withDuet(t, func(d *duet) {
		l := d.receiver()
		d.enlist()
		require.NoError(d.t, l.Settle(d.soon(), &amqp.StateReleased{}, d.deliver(0)...))
		require.Equal(d.t, unhex(released), d.last(performDisposition).fields[dispositionState])
	})
}

// With any transaction id, a message arrives whole. Its frames name the transaction, and respect the peer's frame size
// and window.
func FuzzEnlistedTransfer(f *testing.F) {
	for _, size := range []uint16{0, 430, 460, 480, 900, 5000} {
		f.Add(size, uint8(36), uint8(1))
		f.Add(size, uint8(maxTxnID), uint8(2))
	}
	f.Fuzz(func(t *testing.T, size uint16, idSize, window uint8) {
		id := fmt.Sprintf("a0%02x%x", min(idSize, maxTxnID), make([]byte, min(idSize, maxTxnID)))
		message := randomBytes(0, int(size))
		withDuet(t, func(d *duet) {
			l := d.sender()
			l.Enlist(unhex(id))
			d.flow(0, uint32(window), u(0), u(10))
			var sent *Transfer
			cost := allocated(func() {
				sent = l.Send(message, nil)
				require.LessOrEqual(d.t, len(d.heard(performTransfer)), int(window))
				d.flow(0, 1000, u(0), u(10))
			})
			requireProportion(d.t, cost, len(message), 32)
			got, frames := []byte{}, d.heard(performTransfer)
			for i, f := range frames {
				require.LessOrEqual(d.t, headSize+len(f.performative)+len(f.payload), MinFrame)
				require.Equal(d.t, unhex(list(stateTransactional, id)), f.fields[transferState])
				require.Equal(d.t, i < len(frames)-1, f.flag(transferMore))
				require.Equal(d.t, i == 0, f.has(transferID))
				got = append(got, f.payload...)
			}
			require.Equal(d.t, message, got)
			require.True(d.t, sent.Left())
		})
	})
}

func TestEnlistLeavesTheSessionsOtherLinksAlone(t *testing.T) {
	withDuet(t, func(d *duet) {
		first := d.sender()
		d.enlist()
		require.NoError(t, d.senderWith("second", list(performAttach, "a1067365636f6e64", u(1), yes, null, null, null, list(terminusTarget, null))))
		d.say(list(performFlow, u(0), u(100), u(0), u(100), u(1), u(0), u(10)))
		require.True(t, d.acceptedWith(accepted))
		require.False(t, d.last(performTransfer).has(transferState))
		_, outside := first.Transacted()
		require.False(t, outside)
	})
}
