package gossip

import (
	"slices"
	"testing"
)

func TestASeedFileOfFormat1Opens(t *testing.T) {
	want := []string{"192.0.2.1:7946", "[2001:db8::2]:7947"}
	if got, err := readSeeds("testdata/format-1.seeds"); err != nil || !slices.Equal(got, want) {
		t.Errorf("seeds %q, error %v; want %q", got, err, want)
	}
}
