package model

import (
	"testing"
)

func TestKbpsAreWrittenExactly(t *testing.T) {
	for kbps, want := range map[Kbps]string{0: "unlimited", 999: "999 kbit/s", 1001: "1.001 Mbit/s", 2_500_000: "2.5 Gbit/s", MaxKbps: "1000 Gbit/s"} {
		if got := kbps.String(); got != want {
			t.Errorf("%d is written as %q, want %q", kbps, got, want)
		}
	}
}
