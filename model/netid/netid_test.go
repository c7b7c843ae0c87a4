package netid

import (
	"net/netip"
	"testing"
)

func TestStoredTextsKeepTheirMeaning(t *testing.T) {
	for text, id := range map[string]ID{
		"segment 400": Segment(400), "VLAN 7": VLAN(7), "zone 32770": Zone(32770), "MAC 02:00:00:00:00:0a": MAC([6]byte{2, 5: 10}),
		"address 192.0.2.1":    Prefix(netip.MustParsePrefix("192.0.2.1/32")),
		"prefix 2001:db8::/64": Prefix(netip.MustParsePrefix("2001:db8::/64")),
	} {
		if id.String() != text || Parse(text) != id {
			t.Errorf("%q is written as %q, and read as %v", text, id, Parse(text))
		}
	}
	for _, text := range []string{"", "survey", "VLAN x", "MAC 02", "address 1", "prefix 192.0.2.1"} {
		if id := Parse(text); id != (ID{}) {
			t.Errorf("%q is read as %v", text, id)
		}
	}
}
