package zonelimits

import (
	"slices"
	"testing"

	"kvnet/agent/duty"
	"kvnet/agent/host/conntrack"
)

func TestZonesOfFormat1Open(t *testing.T) {
	d := New(duty.Env{State: "../../testdata/format-1"}, conntrack.Limit{}, nil)
	if zones, err := d.readZones(); err != nil || !slices.Equal(zones, []uint16{1, 49152}) {
		t.Errorf("zones %d, error %v", zones, err)
	}
}
