// Package testsize chooses the size of tests that have a quick and a thorough form.
package testsize

import "os"

// Pick returns long if AMQPJMS_LONG is set, as by make test-long, and otherwise quick.
func Pick[T ~int | ~uint64](quick, long T) T {
	if os.Getenv("AMQPJMS_LONG") != "" {
		return long
	}
	return quick
}
