package securitygroup_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// vmA in net1, 10.10.0.0/24, admits a group. Its router also has flat1.
func TestAMemberOfARemoteGroupCountsOnlyWhereItsAddressCanBeItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		network, ip string
		otherRouter bool
		counts      bool
	}{
		"in the same network":                         {"net1", "10.10.0.13", false, true},
		"in a network of the same router":             {"flat1", "192.168.10.13", false, true},
		"in another tenant's tunnel network":          {"net2", "10.20.0.13", true, false},
		"there with an address of the VM's network":   {"net2", "10.10.0.13", true, false},
		"in a tunnel network without a router":        {"net2", "10.20.0.13", false, false},
		"in a provider network that others route":     {"ext-net", "172.16.0.13", false, true},
		"there with an address behind the router":     {"ext-net", "192.168.10.13", false, false},
		"in a provider network behind another router": {"ext-net", "172.16.0.13", true, false},
	} {
		l := cloud(t, on)
		l.Put(group("clients"), group("db", model.SecurityGroupRule{Direction: "ingress", RemoteGroupID: new("clients")}))
		join(l, vmA, "db")
		if c.otherRouter {
			l.Put(handlertest.Router("r2", c.network))
		}
		member := handlertest.Port(0x13, c.network, c.ip, "c2")
		member.SecurityGroups = []string{"clients"}
		l.Put(member)
		if got := l.Lines("securitygroup/member/" + member.Key()); (len(got) > 0) != c.counts {
			t.Errorf("a member %s has %q, want it to count: %t", name, got, c.counts)
		}
	}
}

func TestAllowedAddressesOfAMemberCountUnlessTheyAreAll(t *testing.T) {
	l := cloud(t, on)
	l.Put(group("clients"), group("db", model.SecurityGroupRule{Direction: "ingress", RemoteGroupID: new("clients")}))
	join(l, vmA, "db")
	member := handlertest.Port(0x13, "net1", "", "c2")
	member.SecurityGroups = []string{"clients"}
	member.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("10.10.0.100/32")}
	l.Put(member)
	l.Has("a virtual address", "ct_nw_src=10.10.0.100,")
	if got := l.Lines("securitygroup/member/" + member.Key()); len(got) != 1 {
		t.Errorf("the member has %q, want one rule", got)
	}
}
