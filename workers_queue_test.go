package amqpjms

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMoveDerivesTheCounts(t *testing.T) {
	var c workCounts
	plain, looping := &work{size: 10}, &work{size: 5, returns: 2, wantedBack: true}
	move := func(w *work, states ...workState) {
		for _, s := range states {
			require.NoError(t, c.move(w, s))
		}
	}
	move(plain, stateWaiting, stateHandling)
	plain.pauses = 2
	move(plain, statePaused)
	move(looping, stateWaiting, stateHandling, statePaced)
	want := workCounts{held: 2, bytes: 15, failing: 1, looping: 1}
	want.in[statePaused], want.in[statePaced] = 1, 1
	require.Equal(t, want, c)

	move(plain, stateWaiting, stateHandling, stateCommitting, stateSettled)
	move(looping, stateHandling, stateSettled)
	require.Zero(t, c)
}

func TestMoveRefusesWhatTheDiagramLacks(t *testing.T) {
	for _, move := range [][2]workState{
		{stateNew, stateHandling}, {stateWaiting, stateCommitting}, {statePaused, stateSettled}, {stateHandling, stateHandling},
		{stateHandling, stateAside}, {stateAside, stateHandling}, {stateCommitting, stateHandling}, {stateSettled, stateSettled}, {stateSettled, stateWaiting},
	} {
		var c workCounts
		w := &work{state: move[0]}
		require.ErrorIs(t, c.move(w, move[1]), errWrongMove, "from %v to %v", move[0], move[1])
		require.Equal(t, move[0], w.state)
		require.Zero(t, c)
	}
}
