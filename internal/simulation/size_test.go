//go:build !race

package simulation

// quickSeeds is the number of seeds in make test.
const quickSeeds = 250
