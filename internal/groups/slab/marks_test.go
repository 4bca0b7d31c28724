package slab

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Columns of several sheets open and close, while rows are reused and slabs freed.
func TestMarksBesideArrays(t *testing.T) {
	const rows = 3 * Size
	type user struct {
		Column
		want [rows]Mark
	}
	var (
		marks Marks
		users []*user
	)
	rnd := rand.New(rand.NewPCG(1, 1))
	for step := range 20_000 {
		for len(users) < 70 {
			users = append(users, &user{Column: marks.Open()})
		}
		i, at := rnd.Uint32N(rows), rnd.IntN(len(users))
		switch op, u := rnd.IntN(200), users[at]; {
		case op == 0:
			marks.Free(int(i / Size))
			for _, u := range users {
				clear(u.want[i/Size*Size:][:Size])
			}
		case op < 20:
			marks.Close(u.Column)
			users = slices.Delete(users, at, at+1)
		case op < 40:
			marks.Clear(i)
			for _, u := range users {
				u.want[i] = 0
			}
		default:
			u.want[i] = Mark(rnd.IntN(4))
			u.Set(i, u.want[i])
		}
		for _, u := range users {
			if got := u.Get(i); got != u.want[i] {
				t.Fatalf("step %d: Get(%d) = %d, want %d", step, i, got, u.want[i])
			}
		}
	}
	require.Len(t, marks.sheets, 3)
	for _, u := range users {
		marks.Close(u.Column)
	}
	require.Empty(t, marks.sheets)
}
