package amqpjms

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCheckFindsInvalidUTF8Anywhere(t *testing.T) {
	// Each has a string of six bytes: an emoji as Classic passes it on from OpenWire, or valid text.
	for name, value := range map[string]string{
		"string":          `a1 06 TEXT`,
		"long string":     `b1 00000006 TEXT`,
		"list":            `c0 0a 02 45 a1 06 TEXT`,
		"long list":       `d0 0000000c 00000001 a1 06 TEXT`,
		"map key":         `c1 0a 02 a1 06 TEXT 40`,
		"array":           `e0 0b 02 a1 01 61 06 TEXT`,
		"array of lists":  `e0 0c 01 c0 09 01 a1 06 TEXT`,
		"described":       `00 53 01 a1 06 TEXT`,
		"descriptor":      `00 a1 06 TEXT 40`,
		"described array": `e0 0c 01 00 53 01 a1 06 TEXT`,
	} {
		size := len(encoded(t, strings.ReplaceAll(value, "TEXT", "000000000000")))
		entry := fmt.Sprintf(`c1 %02x 02 %%s 03 "x-a" %s`, size+6, value)
		for _, c := range []struct{ in, msg string }{
			{"delivery-annotation x-a", `00 53 71 ` + fmt.Sprintf(entry, "a3") + ` 00 53 77 40`},
			{"annotation x-a", `00 53 72 ` + fmt.Sprintf(entry, "a3") + ` 00 53 77 40`},
			{`property "x-a"`, `00 53 74 ` + fmt.Sprintf(entry, "a1") + ` 00 53 77 40`},
			{"body", `00 53 77 ` + value},
			{"body", fmt.Sprintf(`00 53 76 45 00 53 76 c0 %02x 01 %s`, size+1, value)},
			{"footer x-a", `00 53 77 40 00 53 78 ` + fmt.Sprintf(entry, "a3")},
		} {
			problems := func(text string) (all string) {
				for _, p := range Check(encoded(t, strings.ReplaceAll(c.msg, "TEXT", text)), BrokerJ()) {
					all += p.String() + "\n"
				}
				return all
			}
			assert.Regexp(t, "(?m)^"+c.in+": Qpid JMS: .*not valid UTF-8", problems("eda0bdedb982"), name)
			assert.NotContains(t, problems("f09f99826162"), "UTF-8", name)
		}
	}
}

func TestCheckFindsInvalidUTF8InIDsAndKeys(t *testing.T) {
	for in, msg := range map[string]string{
		"message-id":          `00 53 73 c0 04 01 a1 01 ff 00 53 77 40`,
		"correlation-id":      `00 53 73 c0 09 06 40 40 40 40 40 a1 01 ff 00 53 77 40`,
		"message-annotations": `00 53 72 c1 05 02 a1 01 ff 40 00 53 77 40`,
	} {
		assert.Regexp(t, in+": AMQP 1.0: [^:]*(: )?[^:]*not valid UTF-8", fmt.Sprint(Check(encoded(t, msg), BrokerJ())))
	}
}

func TestCheckTakesAnyBytesInBinary(t *testing.T) {
	assert.NotContains(t, fmt.Sprint(Check(encoded(t, `00 53 77 c0 06 01 a0 03 a1 01 ff`), BrokerJ())), "UTF-8")
}
