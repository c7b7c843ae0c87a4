package model

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
)

func TestTheLongestPrefixDecidesWhatIsBlocked(t *testing.T) {
	prefixes := func(texts ...string) (out []netip.Prefix) {
		for _, text := range texts {
			out = append(out, netip.MustParsePrefix(text))
		}
		return out
	}
	n := &Network{
		Type:            NetworkFLAT,
		BlockedPrefixes: prefixes("198.51.100.0/24", "10.20.9.0/24", "192.0.2.7/32", "2001:db8::/32"),
		AllowedPrefixes: prefixes("198.51.100.128/25", "10.20.0.0/16", "192.0.2.7/32", "2001:db8:1::/48", "203.0.113.0/24", "203.0.113.12/32"),
		ClusterPrefixes: prefixes("10.20.1.0/24"),
	}
	nodes := []netip.Addr{netip.MustParseAddr("203.0.113.11"), netip.MustParseAddr("203.0.113.12"), {}}
	for text, want := range map[string]struct{ elsewhere, onNodeEgress bool }{
		"198.51.100.1": {true, true}, "198.51.100.129": {}, "192.0.2.7": {}, "192.0.2.8": {},
		"2001:db8::1": {true, true}, "2001:db8:1::1": {},
		"10.20.9.1": {true, true}, "10.20.8.1": {}, "10.20.1.1": {false, true}, "10.21.0.1": {false, true}, "169.254.7.7": {false, true},
		"203.0.113.11": {false, true}, "203.0.113.12": {},
	} {
		for physical, blocked := range map[string]bool{"lan": want.elsewhere, NodeEgress: want.onNodeEgress} {
			n.PhysicalNetwork = physical
			if got := slices.ContainsFunc(n.Blocked(nodes), func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(text)) }); got != blocked {
				t.Errorf("%s on %s: blocked is %t, want %t", text, physical, got, blocked)
			}
		}
	}
}

func TestSurprisingExceptionsWarn(t *testing.T) {
	n := &Network{Type: NetworkFLAT, PhysicalNetwork: NodeEgress, CIDR: "169.254.192.0/18"}
	for allowed, want := range map[string]string{
		"10.0.0.0/8": "pods and Services", "0.0.0.0/0": "does not open", "169.254.192.0/18": "other tenants", "10.20.0.0/16": "",
		"169.254.0.0/16": "metadata server 169.254.169.254", "169.254.169.0/24": "metadata server", "100.100.0.0/16": "metadata server",
		"169.254.169.254/32": "", "168.63.129.16/32": "", "169.254.20.0/24": "",
	} {
		n.AllowedPrefixes = []netip.Prefix{netip.MustParsePrefix(allowed)}
		if got := strings.Join(fieldtext.Strings(LintBlockedPrefixes(n)), "; "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: the warnings are %q, want %q", allowed, got, want)
		}
	}
}

func TestBlockedPrefixesThatLeaveMoreOpenThanTheySeemWarn(t *testing.T) {
	prefixes := func(text string) (out []netip.Prefix) {
		for field := range strings.FieldsSeq(text) {
			out = append(out, netip.MustParsePrefix(field))
		}
		return out
	}
	for _, c := range []struct{ physical, blocked, allowed, want string }{
		{"lan", "0.0.0.0/0", "", "leaves IPv6 open"},
		{"lan", "0.0.0.0/0 ::/0", "192.0.2.0/24", ""},
		{"lan", "10.0.0.0/8", "", ""},
		{"lan", "0.0.0.0/32", "", "write 0.0.0.0/0"},
		{"lan", "10.0.0.0/8", "192.168.0.0/16", "192.168.0.0/16 has no effect"},
		{"lan", "10.0.0.0/8", "0.0.0.0/0", "0.0.0.0/0 has no effect"},
		{"lan", "10.0.0.0/8", "10.0.0.0/8", "in blockedPrefixes too"},
		{"lan", "10.0.0.0/8", "10.1.0.0/16", ""},
		{NodeEgress, "169.254.169.254/32", "169.254.0.0/16", ""},
	} {
		n := &Network{Type: NetworkFLAT, PhysicalNetwork: c.physical, CIDR: "203.0.113.0/24", CIDR6: netip.MustParsePrefix("2001:db8::/64"),
			BlockedPrefixes: prefixes(c.blocked), AllowedPrefixes: prefixes(c.allowed)}
		if got := strings.Join(fieldtext.Strings(LintBlockedPrefixes(n)), "; "); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: the warnings are %q", c, got)
		}
	}
}
