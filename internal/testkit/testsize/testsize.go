// Package testsize chooses among the three sizes of a test: the short one of make test, the full one of a plain go test,
// and the long one of make test-long.
package testsize

import (
	"os"
	"testing"
)

// Short returns short if go test has the flag -short, and otherwise full. Call it only from a running test.
func Short[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Pick returns long if AMQPJMS_LONG is set, as by make test-long, and otherwise usual.
func Pick[T ~int | ~uint64](usual, long T) T {
	if os.Getenv("AMQPJMS_LONG") != "" {
		return long
	}
	return usual
}
