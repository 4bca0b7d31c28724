package selector

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// typical returns typical selectors.
func typical() []string {
	return []string{
		"JMSType = 'car' AND color = 'blue' AND weight > 2500",
		"color = 'red'",
		"Country IN ('UK', 'US', 'France')",
		"age BETWEEN 15 AND 19 OR price * quantity > 1000.0",
		"name LIKE 'order-%' AND region IS NOT NULL",
	}
}

// order returns application properties that include those of the typical selectors.
func order() []byte {
	return properties("color", "blue", "Country", "France", "age", []byte{0x71, 0, 0, 0, 44},
		"price", []byte{0x82, 0x40, 0x5e, 0xc0, 0, 0, 0, 0, 0}, "quantity", []byte{0x54, 12},
		"name", "order-4711", "region", "EMEA", "weight", []byte{0x81, 0, 0, 0, 0, 0, 0, 0x0a, 0x28})
}

func BenchmarkParse(b *testing.B) {
	for _, s := range typical() {
		b.Run(s, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Parse(s); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkEvalBytes reads encoded application properties.
func BenchmarkEvalBytes(b *testing.B) {
	m, subject := order(), []byte("car")
	for _, s := range typical() {
		e := mustParse(b, s)
		b.Run(s, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				e.evalNames(func(n Name) Value {
					if n.Field == Property {
						return OfProperties(m)
					}
					return OfText(subject)
				})
			}
		})
	}
}

// hostileLimit is far more than any of the hostile inputs needs.
const hostileLimit = 2 * time.Second

func BenchmarkHostile(b *testing.B) {
	for name, s := range hostile() {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				evaluateAndPrint(b, name, mustParse(b, s))
			}
			require.Less(b, b.Elapsed()/time.Duration(b.N), hostileLimit)
		})
	}
}

func BenchmarkLikeNearMisses(b *testing.B) {
	for _, p := range nearMisses() {
		e := mustParse(b, "a LIKE '"+p+"'")
		b.Run(fmt.Sprintf("%.20s", p), func(b *testing.B) {
			for b.Loop() {
				requireMiss(b, e)
			}
			require.Less(b, b.Elapsed()/time.Duration(b.N), hostileLimit)
		})
	}
}
