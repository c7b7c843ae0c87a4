package flow

import "testing"

func TestOnlyMetersOfPortsAndErrorsHaveTheLowRate(t *testing.T) {
	for meter, want := range map[uint32]uint32{
		MeterIDMin: MeterRate, MeterIDPorts - 1: MeterRate,
		MeterIDPorts: 100, MeterIDErrors: 100, MeterIDFragments - 1: 100,
		MeterIDFragments: MeterRate,
	} {
		if got := RateOf(meter); got != want {
			t.Errorf("meter %#x has the rate %d, want %d", meter, got, want)
		}
	}
}
