package transport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"
)

const someCondition, someChar, keyK, keyX = "a303783a79", "7300000061", "a3016b", "a30178"

// symbolic is like longList, with a symbolic descriptor.
func symbolic(name string, fields ...string) string {
	name = "amqp:" + name + ":list"
	return fmt.Sprintf("00a3%02x%x", len(name), name) + longList(0, fields...)[len("005300"):]
}

// mapOf returns a map. Each entry is a key and its value.
func mapOf(entries ...string) string {
	items := unhex(strings.Join(entries, ""))
	return fmt.Sprintf("d1%08x%08x%x", 4+len(items), 2*len(entries), items)
}

func errorWith(info ...string) string { return longList(0x1d, someCondition, null, mapOf(info...)) }

func TestRespelledOutcomes(t *testing.T) {
	rejected := &amqp.StateRejected{Error: &amqp.Error{Condition: "x:y", Info: map[string]any{"k": true}}}
	type row struct {
		state string
		want  amqp.DeliveryState
	}
	withDuets(t, map[string]row{
		"accepted":       {symbolic("accepted"), &amqp.StateAccepted{}},
		"released":       {symbolic("released"), &amqp.StateReleased{}},
		"unknown symbol": {symbolic("unheard-of"), nil},
		"empty symbol":   {"00 a300 45", nil},
		"another domain": {"0080 00000001 00000024 45", nil},
		"odd values":     {symbolic("rejected", errorWith(keyX+someChar, keyK+yes, "a30179 e002ff40")), rejected},
		"odd keys":       {symbolic("rejected", errorWith("5301"+yes, "a000"+yes, "45"+yes, null+yes, keyK+yes)), rejected},
		"annotations": {symbolic("modified", yes, no, mapOf("5301"+yes, keyX+someChar, "a000"+yes, keyK+null)),
			&amqp.StateModified{DeliveryFailed: true, MessageAnnotations: amqp.Annotations{uint64(1): true, "k": nil}}},
	}, func(d *duet, r row) {
		sent := d.sender().Send(nil, nil)
		d.say(symbolic("disposition", yes, u(0), null, no, symbolic("received", u(0), "44")))
		require.False(d.t, sent.Done())
		d.say(symbolic("disposition", yes, u(0), null, yes, r.state))
		require.True(d.t, sent.Done())
		require.NoError(d.t, sent.Err)
		require.Equal(d.t, r.want, sent.State)
	})
}

func TestRespelledAttach(t *testing.T) {
	withDuet(t, func(d *duet) {
		defaultOutcome := symbolic("rejected", symbolic("error", someCondition, null, mapOf(keyX+someChar)))
		source := symbolic("source", append(slices.Repeat([]string{null}, 8), defaultOutcome)...)
		unsettled := mapOf("a00101" + symbolic("accepted")) // go-amqp cannot read a binary delivery-tag here
		require.NoError(d.t, d.senderWith("n", symbolic("attach", linkName, u(0), yes, null, null, source, symbolic("target"), unsettled)))
	})
}

func TestRespellKeepsOtherInput(t *testing.T) {
	for name, value := range map[string]string{
		"empty":               "",
		"readable":            longList(performClose, errorWith(keyK+yes, keyX+"c00201"+yes)),
		"not a list":          "005318 40",
		"wrong size":          "005318 c0 01 01 40",
		"truncated map":       "005318 c0 04 01 c10102",
		"malformed map value": longList(performClose, errorWith(keyK+"c0 02 01 3f")),
		"unknown descriptor":  symbolic("unheard-of", mapOf(keyK+someChar)),
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, unhex(value), respell(unhex(value), compositeLevels)) })
	}
}

func TestRespellTakesMemoryInProportion(t *testing.T) {
	full := func(entry string) string {
		return symbolic("modified", no, no, mapOf(slices.Repeat([]string{entry}, 20_000)...))
	}
	nested := full("44 40")
	for range 200 {
		nested = symbolic("rejected", nested)
	}
	for name, value := range map[string]string{
		"nulls": full("44 40"), "odd keys": full("45 40"), "chars": full("44" + someChar), "empty maps": full("44 c10100"),
		"odd arrays": full("44 e002ff40"), "malformed lists": full("44 c000"), "described": full("44 004040"), "nested": nested,
	} {
		t.Run(name, func(t *testing.T) {
			b := unhex(value)
			requireProportion(t, allocated(func() { decodeState(b) }), len(b), perDecodedByte)
		})
	}
}
