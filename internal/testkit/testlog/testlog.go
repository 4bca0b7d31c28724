// Package testlog keeps the logs of passing tests from hiding a failure.
package testlog

import (
	"log/slog"
	"math"
	"os"
	"testing"
)

// Run runs a package's tests without the output of slog's default logger, which examples and recipes use. To see that
// output, set AMQPJMS_LOGS=1. Package log still prints, so an example's log.Fatal shows its reason.
func Run(m *testing.M) {
	if os.Getenv("AMQPJMS_LOGS") == "" {
		slog.SetLogLoggerLevel(math.MaxInt)
	}
	m.Run()
}
