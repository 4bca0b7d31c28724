package bench

import (
	"time"

	"github.com/Azure/go-amqp"
)

// sent is the time of every send, in milliseconds.
const sent = 1796053099649

func sentAt() time.Time {
	return time.UnixMilli(sent).Add(999_999 * time.Nanosecond).In(time.FixedZone("", -7200))
}

// must returns v. It is for values that cannot be errors here.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func unmarshal(encoded []byte) (*amqp.Message, error) {
	m := new(amqp.Message)
	return m, m.UnmarshalBinary(encoded)
}
