package ipam

import (
	"net/netip"
	"strings"
	"testing"
)

func TestFreePrefix(t *testing.T) {
	list := func(text string) (out []netip.Prefix) {
		for s := range strings.FieldsSeq(text) {
			out = append(out, netip.MustParsePrefix(s))
		}
		return out
	}
	for _, c := range []struct{ granted, used, want string }{
		{"10.0.0.0/8 2001:db8::/62", "", "2001:db8::/64"},
		{"2001:db8::/62", "2001:db8::/64 2001:db8:0:2::/64", "2001:db8:0:1::/64"},
		{"2001:db8::/63 2001:db8:1::/64", "2001:db8::/64 2001:db8:0:1::8/128", "2001:db8:1::/64"},
		{"2001:db8::/63", "2001:db8::/48", ""},
		{"2001:db8::/65 2001:db8:0:0:8000::/65 10.0.0.0/8", "", ""}, // no one grant covers it
	} {
		if got, ok := FreePrefix(list(c.granted), list(c.used), 64); ok != (c.want != "") || ok && got.String() != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
