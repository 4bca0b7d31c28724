//go:build !race

package simulation

// fullSeeds is the number of seeds in make unit and make test-seeds.
const fullSeeds = 250
