package transport

import (
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

const someTxn = "a0027478"

func peerBegins() string { return list(performBegin, "600000", u(0), u(100), u(100)) }

// attachSender writes what go-amqp would for a sender in a new session. A failure shows in later reads.
func attachSender(c *Conn, name string) {
	_, _ = c.Write(framed(list(performBegin, null)))
	_, _ = c.Write(framed(list(performAttach, fmt.Sprintf("a1%02x%x", len(name), name), u(0), no)))
}

func asCoordinator(c *Conn) {
	name, done := c.Coordinate()
	defer done()
	attachSender(c, name)
}

func asEnlisted(c *Conn) {
	attachSender(c, "n")
	c.Link("n").Enlist(unhex(someTxn))
}

// coordinator attaches a sender with a credit of 10, to which the peer answers as a coordinator.
func (d *duet) coordinator() (*amqp.Sender, string, error) {
	return d.coordinatorWith(list(performAttach, linkName, u(0), yes, null, null, null, list(targetCoordinator, null)))
}

// coordinatorWith is like coordinator with the peer's attach, in which it replaces the name.
func (d *duet) coordinatorWith(attach string) (s *amqp.Sender, name string, err error) {
	if name = "n"; d.wrapped != nil {
		var done func()
		name, done = d.wrapped.Coordinate()
		defer done()
	}
	result := start(func() (err error) {
		s, err = d.session.NewSender(d.soon(), "", &amqp.SenderOptions{Name: name})
		return err
	})
	f := parsed(attach)
	f.set(attachName, wire.AppendString(nil, name))
	d.sayFrame(f)
	if err = <-result; err == nil {
		d.flow(0, 100, u(0), u(10))
	}
	return s, name, err
}

func (d *duet) sayFrame(f *frame) { d.say(hex.EncodeToString(f.appendHead(nil, nil)[headSize:])) }

func (d *duet) enlist() {
	if d.wrapped != nil {
		d.wrapped.Link("n").Enlist(unhex(someTxn))
	}
}

func settledAs(state string) string { return list(performDisposition, yes, u(0), null, yes, state) }

// acceptedWith reports whether go-amqp takes a delivery state for accepted.
func (d *duet) acceptedWith(s *amqp.Sender, state string) bool {
	return d.exchange(s, unhex(someMessage), settledAs(state))
}

// exchange sends a message, and reports whether a disposition, with its ids replaced, accepts it.
func (d *duet) exchange(s *amqp.Sender, message []byte, disposition string) bool {
	receipt, err := s.SendWithReceipt(d.soon(), amqp.NewMessage(message), nil)
	require.NoError(d.t, err)
	f, id := parsed(disposition), d.last(performTransfer).number(transferID, 0)
	f.setNumber(dispositionFirst, id)
	f.setNumber(dispositionLast, id)
	d.sayFrame(f)
	state, _ := receipt.Wait(d.soon())
	_, ok := state.(*amqp.StateAccepted)
	return ok
}

func parsed(body string) *frame {
	f := new(frame)
	f.parse(framed(body))
	f.findFields()
	return f
}

// recordings returns the fixtures by broker and name.
func recordings(t testing.TB) map[string]map[string]golden.Case {
	all := map[string]map[string]golden.Case{}
	for _, c := range golden.Read(t, "../../testdata/transactions/*.txt", golden.Key{Name: "client", Kind: golden.Text}, golden.Key{Name: "broker", Kind: golden.Text}) {
		if all[c.Peer] == nil {
			all[c.Peer] = map[string]golden.Case{}
		}
		all[c.Peer][c.Name] = c
	}
	require.Len(t, all, 3)
	return all
}

// Given a broker's recorded answers, a Conn says what Qpid JMS said, and go-amqp understands them.
func TestTransactionsAsQpidJMS(t *testing.T) {
	for broker, cases := range recordings(t) {
		for work, rollsBack := range map[string]bool{"send": false, "receive": true} {
			qpid := func(step string) *frame { return parsed(cases[work+"-"+step].Text("client")) }
			answer := func(step string) string { return cases[work+"-"+step].Text("broker") }
			t.Run(broker+" "+work, func(t *testing.T) {
				var id TxnID
				withDuet(t, true, func(d *duet) {
					s, name, err := d.coordinatorWith(answer("attach"))
					require.NoError(d.t, err)
					want, err := golden.Decode(qpid("attach").fields[attachTarget])
					require.NoError(d.t, err)
					got, err := golden.Decode(d.last(performAttach).fields[attachTarget]) // its array is wider
					require.NoError(d.t, err)
					require.Equal(d.t, want.String(), got.String())
					l := d.wrapped.Link(name)
					require.True(d.t, l.Coordinates())

					require.True(d.t, d.exchange(s, Declare(), answer("declare")))
					require.Equal(d.t, qpid("declare").payload, d.last(performTransfer).payload)
					id = l.Declared()
					require.Nil(d.t, l.Declared())
					require.True(d.t, d.exchange(s, Discharge(id, rollsBack), answer("discharge")))
					require.Equal(d.t, qpid("discharge").payload, d.last(performTransfer).payload)
				})
				withDuet(t, true, func(d *duet) {
					if work == "send" {
						s := d.sender()
						d.wrapped.Link("n").Enlist(id)
						require.True(d.t, d.exchange(s, qpid("transfer").payload, answer("transfer")))
						require.Equal(d.t, qpid("transfer").fields[transferState], d.last(performTransfer).fields[transferState])
						return
					}
					r := d.receiver()
					d.wrapped.Link("n").Enlist(id)
					require.True(d.t, d.settles(r, 0))
					require.Equal(d.t, qpid("disposition").fields[dispositionState], d.last(performDisposition).fields[dispositionState])
				})
			})
		}
	}
}

func TestStatesThatDoNotPassForAccepted(t *testing.T) {
	coordinator := list(performAttach, linkName, u(0), yes, null, null, null, list(targetCoordinator, null))
	plain := func(c *Conn) { attachSender(c, "n") }
	for name, row := range map[string]struct {
		prepare func(*Conn)
		state   string
	}{
		"coordinator that nobody asked for": {plain, list(stateDeclared, someTxn)},
		"link outside a transaction":        {plain, list(stateTransactional, someTxn, accepted)},
		"declared for a message":            {asEnlisted, list(stateDeclared, someTxn)},
		"another transaction":               {asEnlisted, list(stateTransactional, "a00100", accepted)},
		"no outcome":                        {asEnlisted, list(stateTransactional, someTxn)},
		"rejected":                          {asEnlisted, list(stateTransactional, someTxn, "00532545")},
		"no id":                             {asCoordinator, "00533345"},
		"id is a string":                    {asCoordinator, list(stateDeclared, linkName)},
	} {
		t.Run(name, func(t *testing.T) {
			_, before, _ := readAll(framed(peerBegins(), coordinator), 4, atOnce, row.prepare)
			_, got, err := readAll(framed(peerBegins(), coordinator, settledAs(row.state)), 4, atOnce, row.prepare)
			require.Equal(t, io.EOF, err)
			state, _ := parsed(hex.EncodeToString(got[len(before)+headSize:])).composite(dispositionState)
			require.NotEqualValues(t, stateAccepted, state)
		})
	}
}

func TestReleaseStaysOutsideTheTransaction(t *testing.T) {
	withDuet(t, true, func(d *duet) {
		r := d.receiver()
		d.enlist()
		d.say(transfer(0) + someMessage)
		start(func() error { return r.ReleaseMessage(d.soon(), r.Prefetched()) })
		require.Equal(d.t, unhex("00532645"), d.last(performDisposition).fields[dispositionState])
	})
}

// With any id, a message arrives whole, in frames that name the transaction and keep to the peer's frame
// size and window.
func FuzzEnlistedTransfer(f *testing.F) {
	for _, size := range []uint16{0, 430, 460, 480, 900, 5000} {
		f.Add(size, uint8(36), uint8(1))
		f.Add(size, uint8(maxTxnID), uint8(2))
	}
	f.Fuzz(func(t *testing.T, size uint16, idSize, window uint8) {
		id := fmt.Sprintf("a0%02x%x", min(idSize, maxTxnID), make([]byte, min(idSize, maxTxnID)))
		message := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(message)
		withDuet(t, true, func(d *duet) {
			s, l := d.sender(), d.wrapped.Link("n")
			l.Enlist(unhex(id))
			d.flow(0, uint32(window), u(0), u(10))
			start(func() error { return s.Send(d.soon(), amqp.NewMessage(message), nil) })
			require.LessOrEqual(d.t, len(d.heard(performTransfer)), int(window))
			d.flow(0, 1000, u(0), u(10))
			got, frames := []byte{}, d.heard(performTransfer)
			for i, f := range frames {
				require.LessOrEqual(d.t, headSize+len(f.performative)+len(f.payload), MinFrame)
				require.Equal(d.t, unhex(list(stateTransactional, id)), f.fields[transferState])
				require.Equal(d.t, i < len(frames)-1, f.flag(transferMore))
				got = append(got, f.payload...)
			}
			require.Equal(d.t, message, got)
			require.EqualValues(d.t, 1, l.Deliveries())
		})
	})
}
