package model

import (
	"errors"
	"testing"
)

func TestBandwidthWaitsForTheEndOfAnUpgrade(t *testing.T) {
	limit := Bandwidth{EgressKbps: new(int32(1))}
	older := func(int) []string { return []string{"n2"} }
	for _, o := range []Object{&Port{Bandwidth: limit}, &Network{Bandwidth: limit}, &Router{Bandwidth: limit}} {
		if err, ok := errors.AsType[*UpgradeError](CheckNewFields(nil, o, older)); !ok || err.Field != "bandwidth" {
			t.Errorf("a %s with a limit: %v, want a refusal", o.Kind(), err)
		}
	}
}

func TestKbpsAreWrittenExactly(t *testing.T) {
	for kbps, want := range map[Kbps]string{0: "unlimited", 999: "999 kbit/s", 1001: "1.001 Mbit/s", 2_500_000: "2.5 Gbit/s", MaxKbps: "1000 Gbit/s"} {
		if got := kbps.String(); got != want {
			t.Errorf("%d is written as %q, want %q", kbps, got, want)
		}
	}
}
