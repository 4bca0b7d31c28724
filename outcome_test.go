package amqpjms

import (
	"encoding/hex"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/amqptest"
	"github.com/amqpjms/amqpjms/internal/wire"
	"github.com/stretchr/testify/require"
)

// ackModes returns the acknowledgment modes by their recorded names.
func ackModes() map[string]int {
	return map[string]int{"SESSION_TRANSACTED": 0, "AUTO_ACKNOWLEDGE": 1, "CLIENT_ACKNOWLEDGE": 2, "DUPS_OK_ACKNOWLEDGE": 3, "INDIVIDUAL_ACKNOWLEDGE": 101}
}

// Each recorded acknowledge has the outcome of its mode and type, or is refused.
func TestAckOutcomeOfQpidJMS(t *testing.T) {
	states := map[Outcome]string{Accepted: "00532445", Rejected: "00532545", Released: "00532645", ModifiedFailed: "005327c0020141",
		ModifiedUndeliverableHere: "005327c003024141"}
	seen, refused := map[Outcome]int{}, 0
	for _, c := range readLinkCases(t, "ack") {
		mode := -1
		for step, call := range c.calls {
			if call.Op == "createSession" {
				mode = ackModes()[call.Args.Mode]
			}
			if call.Op != "acknowledge" {
				continue
			}
			outcome, err := AckOutcome(mode, call.Args.AckType)
			if call.Args.AckType < 0 && call.Error == nil { // ack-type-negative
				require.Error(t, err)
				continue
			}
			require.Equal(t, call.Error != nil, err != nil, "%s: %s: %v", c.at, c.name, err)
			if err != nil {
				require.Zero(t, outcome)
				refused++
			}
			for _, f := range c.frames {
				if f.step == step && f.name == "disposition" {
					require.Equal(t, states[outcome], hex.EncodeToString(dispositionState(t, f.bytes)), "%s: %s: %v", c.at, c.name, outcome)
					seen[outcome]++
				}
			}
		}
	}
	require.Equal(t, map[Outcome]int{Accepted: 14, Rejected: 3, Released: 3, ModifiedFailed: 3, ModifiedUndeliverableHere: 2}, seen, "all that are recorded")
	require.Equal(t, 11, refused)
}

// The names are those of [amqp 3.4].
func TestOutcomeNames(t *testing.T) {
	for outcome, want := range []string{"Outcome(0)", "accepted", "rejected", "released", "modified, delivery-failed",
		"modified, delivery-failed, undeliverable-here", "Outcome(6)"} {
		require.Equal(t, want, Outcome(outcome).String())
	}
}

func TestAckOutcomeRefuses(t *testing.T) {
	for _, row := range []struct {
		mode, ackType int
		want          string
	}{
		{0, 0, `amqpjms: acknowledgment mode 0: go-amqp has no transactions`},
		{4, 0, `amqpjms: acknowledgment mode 4: want 1, 2, 3 or 101`},
		{-1, 1, `amqpjms: acknowledgment mode -1: want 1, 2, 3 or 101`},
		{1, 1, `amqpjms: JMS_AMQP_ACK_TYPE 1: set in mode AUTO or DUPS_OK, which acknowledges by itself`},
		{2, 6, `amqpjms: JMS_AMQP_ACK_TYPE 6: want 1 to 5`},
		{101, -1, `amqpjms: JMS_AMQP_ACK_TYPE -1: want 1 to 5`},
		{2, 257, `amqpjms: JMS_AMQP_ACK_TYPE 257: want 1 to 5`},
	} {
		outcome, err := AckOutcome(row.mode, row.ackType)
		wantValueError(t, err, row.want)
		require.Zero(t, outcome)
	}
}

// Each outcome is sent unchanged, RetryLater with its time.
func TestSettle(t *testing.T) {
	for outcome, want := range map[Outcome]string{Accepted: "0x24 []", Rejected: "0x25 []", Released: "0x26 []", ModifiedFailed: "0x27 [true]",
		ModifiedUndeliverableHere: "0x27 [true true]"} {
		b := new(amqptest.Broker)
		b.Publish("q", encodedText("one"))
		ctx, conn := connect(t, b, "")
		o, err := Consumer{Destination: Destination{Kind: Queue, Name: "q"}}.Open(ctx, conn, 1, 1)
		require.NoError(t, err)
		m, err := o.Receiver.Receive(ctx, nil)
		require.NoError(t, err)
		wantValueError(t, Outcome(0).settle(ctx, o.Receiver, m), "amqpjms: outcome 0: want 1 to 5")
		wantValueError(t, Outcome(6).settle(ctx, o.Receiver, m), "amqpjms: outcome 6: want 1 to 5")
		require.NoError(t, outcome.settle(ctx, o.Receiver, m))
		require.NoError(t, o.Leave(ctx))
		frames := b.Frames()
		i := slices.IndexFunc(frames, func(f amqptest.Frame) bool { return f.Name == "disposition" })
		require.Positive(t, i, "%v", outcome)
		r := wire.NewReader(dispositionState(t, frames[i].Body))
		code, _ := r.Descriptor()
		_, n := r.List()
		fields := []bool{}
		for range n {
			if r.Null() {
				continue
			}
			fields = append(fields, r.Boolean())
		}
		require.Nil(t, r.Err())
		require.Equal(t, want, fmt.Sprintf("%#x %v", code, fields), "%v", outcome)
	}

	at := time.UnixMilli(1796053106157)
	_, err := Peer{}.RetryLater(at)
	wantValueError(t, err, "amqpjms: retry 2026-11-30 15:38:26.157 +0000 UTC: the broker is not known to delay a retry (Peer.RetriesLater)")
	o, err := Peer{RetriesLater: true}.RetryLater(at)
	require.NoError(t, err)
	require.Equal(t, &amqp.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp.Annotations{"x-opt-delivery-time": int64(1796053106157)}}, o)
}
