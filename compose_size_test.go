package amqpjms

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/amqpjms/amqpjms/internal/golden"
	"github.com/stretchr/testify/require"
)

// longMessages returns messages that refer n times to the same MiB, in each place that can hold it.
func longMessages(n int) map[string]*Message {
	data, text := make([]byte, 1<<20), strings.Repeat("x", 1<<20)
	list, named, keyed := slices.Repeat([]any{data}, n), map[string]any{}, map[any]any{}
	var entries []Entry
	for i := range n {
		name := "p" + strconv.Itoa(i)
		named[name], keyed[i], entries = data, text, append(entries, Entry{name, text})
	}
	return map[string]*Message{
		"stream":      {Body: must(StreamBody(list))},
		"map":         {Body: must(MapBody(named))},
		"nested":      {Body: Body{Value: Described{uint64(1), []any{keyed}}}},
		"array":       {Body: Body{Value: slices.Repeat([]amqp.Symbol{amqp.Symbol(text)}, n)}},
		"binaries":    {Body: Body{Value: slices.Repeat([][]byte{data}, n)}},
		"maps":        {Body: Body{Value: slices.Repeat([]map[any]any{{1: data}}, n)}},
		"numbers":     {Body: Body{Value: slices.Repeat([]any{make([]int64, 1<<17)}, n)}},
		"properties":  {Properties: entries},
		"annotations": {Annotations: []Entry{{"x-opt-a", ValueOf("x-opt-a", list)}}},
	}
}

// errorWithoutCopy returns the error of f, which must allocate little.
func errorWithoutCopy(t *testing.T, name string, f func() error) error {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := f()
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(16<<20), name)
	return err
}

func TestAppendRefusesLongValuesBeforeCopying(t *testing.T) {
	for name, m := range longMessages(5 << 10) {
		require.ErrorIs(t, errorWithoutCopy(t, name, func() error {
			_, err := Editor{}.Append(nil, Stamp{}, m)
			return err
		}), errTooLong, name)
	}
}

func TestTxRefusesLongMessagesBeforeCopying(t *testing.T) {
	tx, to := &Tx{ctx: t.Context(), open: true}, Queue.Named("q")
	data := slices.Repeat([][]byte{make([]byte, 1<<20)}, 3<<10)
	messages := longMessages(65)
	messages["data"] = &Message{Body: Body{Data: data}}
	calls := map[string]func() error{"Forward": func() error { return tx.Forward(to, View{Message: &amqp.Message{Data: data}}) }}
	for name, m := range messages {
		calls[name] = func() error {
			_, err := tx.Send(Producer{Destination: to}, m)
			return err
		}
	}
	for name, call := range calls {
		err := errorWithoutCopy(t, name, call)
		require.ErrorIs(t, err, ErrNotSent, name)
		require.ErrorContains(t, err, "want at most 64 MiB", name)
	}
}

func TestLeastSizeIsNotTooLarge(t *testing.T) {
	eachWire(t, func(c golden.Case, wire []byte) {
		var raw RawMessage
		if raw.Parse(wire) != nil {
			return
		}
		s, m, _ := Consumer{}.ViewRaw(&raw, sentAt()).Parts()
		if encoded, err := (Editor{}).Append(nil, s, &m); err == nil {
			require.LessOrEqual(t, m.leastSize(), len(encoded), c.At())
		}
	})
}

func TestSizeOfCycleEnds(t *testing.T) {
	cycle := []any{nil, nil}
	cycle[0], cycle[1] = cycle, cycle
	_, err := Editor{}.Append(nil, Stamp{}, &Message{Body: Body{Value: cycle}})
	require.ErrorContains(t, err, "nested too deep")
}

func TestAppendOfArraysAllocatesNothing(t *testing.T) {
	dst := make([]byte, 0, 1024)
	for _, array := range []any{[]string{"a", "b"}, []amqp.Symbol{"a", "b"}, [][]byte{{1}, {2}}} {
		m := NewText("text")
		m.Annotations = []Entry{{"x-opt-a", array}}
		require.Zero(t, testing.AllocsPerRun(10, func() { must(Editor{}.Append(dst, Stamp{}, m)) }), "%T", array)
	}
}
