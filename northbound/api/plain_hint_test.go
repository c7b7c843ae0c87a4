package api

import (
	"net/netip"
	"testing"
)

func TestAnAddressWithoutALengthGetsTheLikelyOne(t *testing.T) {
	for text, want := range map[string]string{
		"0.0.0.0":  "write 0.0.0.0/0 for all addresses",
		"::":       "write ::/0 for all addresses",
		"10.1.0.0": "add the length of its network, or write 10.1.0.0/32 for that one address",
		"10.1.0.5": "write 10.1.0.5/32 for that one address",
	} {
		if got := lengthHint(netip.MustParseAddr(text)); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
