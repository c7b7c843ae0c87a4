package securitygroup_test

import (
	"net/netip"
	"testing"

	"kvnet/model"
)

func TestIPv6RuleWithProtocol01IsAboutICMPv6(t *testing.T) {
	l := cloud(t, on)
	for n := range l.DB.Snapshot().Networks() {
		dualStack := *n
		dualStack.CIDR6 = netip.MustParsePrefix("2001:db8::/64")
		l.Put(&dualStack)
	}
	join(l, vmA, "ping")
	rulesFor := func(protocol string, icmpType int32) string {
		r := model.SecurityGroupRule{Direction: "ingress", EtherType: new("IPv6"), Protocol: &protocol, PortRangeMin: &icmpType}
		l.Put(group("ping", r))
		return l.Sets()["securitygroup/group/ping/ipv6"]
	}
	for written, meant := range map[int32]int32{8: 128, 0: 129, 2: 2} {
		if got, want := rulesFor("01", written), rulesFor("ICMPv6", meant); got != want || want == "" {
			t.Errorf("type %d: got\n%s\nwant\n%s", written, got, want)
		}
	}
}
