package main

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// A fake is a benchmark that logs its steps, and fails in one of them.
type fake struct {
	name, failsIn string
	log           *[]string
}

func (f fake) step(name string) error {
	*f.log = append(*f.log, name+" "+f.name)
	if name == f.failsIn {
		return errors.New(name + " failed")
	}
	return nil
}

func (f fake) start(*workshop) (runner, error) { return f, f.step("start") }
func (f fake) stop() error                     { return f.step("stop") }
func (f fake) measure() (sample, error) {
	err := f.step("measure")
	return sample{ns: float64(len(*f.log))}, err
}

func TestMeasureWarmsUpAllSidesAndThenAlternates(t *testing.T) {
	var log []string
	a, b := fake{"a", "", &log}, fake{"b", "", &log}
	samples, err := (&workshop{Rounds: 2}).measure([]benchmark{a, b})
	require.NoError(t, err)
	require.Equal(t, []string{"start a", "start b", "measure a", "measure b", "measure b", "measure a", "stop b", "stop a"}, log)
	require.Equal(t, []sample{{ns: 3}, {ns: 6}}, samples[a])
	require.Equal(t, []sample{{ns: 4}, {ns: 5}}, samples[b])
}

func TestMeasureReportsAFailureAndStopsTheOtherSides(t *testing.T) {
	for _, step := range []string{"start", "measure", "stop"} {
		var log []string
		_, err := (&workshop{Rounds: 2}).measure([]benchmark{fake{"a", "", &log}, fake{"b", step, &log}})
		require.EqualError(t, err, step+" failed")
		require.Contains(t, log, "stop a", step)
	}
}
