package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseSample(t *testing.T) {
	const line = "BenchmarkIDs/ParseID/uuid/lib=amqpjms-2 \t 100\t  25.80 ns/op\t 16 B/op\t 2 allocs/op\n"
	s, err := parseSample("goos: linux\n" + line + "PASS\n")
	require.NoError(t, err)
	require.Equal(t, sample{25.8, 2}, s)

	_, err = parseSample("PASS\n")
	require.ErrorContains(t, err, "got 0 results")
	_, err = parseSample(line + line)
	require.ErrorContains(t, err, "got 2 results")
}
