//go:build race

package simulation

// quickSeeds is the number of seeds in make race.
const quickSeeds = 40
