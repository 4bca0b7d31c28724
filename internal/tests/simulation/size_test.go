//go:build !race

package simulation

// fullSeeds is the number of seeds in make unit.
const fullSeeds = 250
