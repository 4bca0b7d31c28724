package selector

import (
	"errors"
	"testing"

	"github.com/amqpjms/amqpjms/internal/wire"
)

// For any text and properties, nothing panics, and errors are within the text.
// The printed selector parses and gives the same results.
func FuzzSelector(f *testing.F) {
	for _, s := range typical() {
		f.Add(s, order())
	}
	for _, c := range cases(f) {
		if s := text(f, c, "selector"); len(s) < 100 && c.Line%37 == 0 {
			f.Add(s, properties("a", "x", "n", []byte{0x54, 5}))
		}
	}
	f.Fuzz(func(t *testing.T, s string, m []byte) {
		e, err := Parse(s)
		if err != nil {
			var pe *Error
			if !errors.As(err, &pe) || pe.Offset < 0 || pe.Offset > len(s) || pe.Reason == "" {
				t.Fatalf("%q: %v", s, err)
			}
			return
		}
		printed := e.String()
		again, err := Parse(printed)
		if err != nil || again.String() != printed {
			t.Fatalf("%q printed as %q: %v", s, printed, err)
		}
		eval := func(e *Expr, cache *Cache) (Truth, int) {
			return e.Eval(cache, func(n int) Value {
				if e.names[n].Field == Property {
					return OfProperties(m)
				}
				return OfText([]byte("x"))
			})
		}
		a, brokenA := eval(e, nil)
		b, brokenB := eval(again, nil)
		if a != b || brokenA != brokenB {
			t.Fatalf("%q: %v, %d; printed as %q: %v, %d", s, a, brokenA, printed, b, brokenB)
		}
		var cache Cache
		for _, e := range append(conditions(e), e, again, e) {
			fresh, brokenFresh := eval(e, nil)
			if got, broken := eval(e, &cache); got != fresh || broken != brokenFresh {
				t.Fatalf("%q: %v, %d; with a cache: %v, %d", e.Text(), fresh, brokenFresh, got, broken)
			}
		}
		for _, v := range []Value{OfInt(1), OfDouble(0.5), OfString("a"), OfNull(), Of(wire.List, 0, nil), OfBool(true)} {
			a, _ := e.evalNames(func(Name) Value { return v })
			b, _ := again.evalNames(func(Name) Value { return v })
			if a != b {
				t.Fatalf("%q with %v: %v; printed as %q: %v", s, v, a, printed, b)
			}
		}
	})
}
