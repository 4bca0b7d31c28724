//go:build race

package simulation

// fullSeeds is the number of seeds in make race.
const fullSeeds = 40
