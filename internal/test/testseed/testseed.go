// Package testseed gives randomized tests the seed that rapid uses too.
package testseed

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

// Get returns and logs the value of RAPID_SEED, or 1 if it is not set.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 0, 64)
	if err != nil {
		t.Fatalf("RAPID_SEED: %v", err)
	}
	t.Logf("RAPID_SEED=%d", seed)
	return seed
}
