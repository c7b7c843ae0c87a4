package effect

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestGroupsAndPortsOfDifferentFamiliesGetAWarning(t *testing.T) {
	for _, c := range []struct {
		cidr6, etherType string
		port, group      int
	}{{"fd00::/64", "IPv4", 1, 0}, {"fd00::/64", "IPv6", 0, 0}, {"", "IPv4", 0, 0}, {"", "IPv6", 0, 1}} {
		prefix, _ := netip.ParsePrefix(c.cidr6)
		p := &model.Port{MAC: model.MAC{2, 1}, NetworkID: "n", SecurityGroups: []string{"g"}}
		g := &model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{{Direction: "egress", EtherType: &c.etherType}}}
		db := state.New()
		if err := db.Replace(1, []model.Object{&model.Policy{SecurityGroups: model.SecurityGroupsONOS}, &model.Network{ID: "n", CIDR6: prefix}, p, g}); err != nil {
			t.Fatal(err)
		}
		if port, group := closedToIPv6(db.Snapshot(), p), idleIPv6Rules(db.Snapshot(), g); len(port) != c.port || len(group) != c.group {
			t.Errorf("%+v: the port has %q, and the group %q", c, port, group)
		}
	}
}
