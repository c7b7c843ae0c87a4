package diagnosis

import (
	"net/netip"
	"regexp"
	"strings"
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

func TestAChangeOfCIDR6WarnsOfWhatItBreaks(t *testing.T) {
	before := model.Addressing6{Prefix: netip.MustParsePrefix("fd00::/64"), Mode: model.ModeDHCPv6}
	for cidr6, want := range map[string]string{
		"fd00::/64": "^$", "fd01::/64": "running guests$", "fd02::/64": "router r: .* both have", "": "balancer l: vip6 has no effect",
	} {
		n, db := &model.Network{ID: "n"}, state.New()
		n.CIDR6, _ = netip.ParsePrefix(cidr6)
		if err := db.Replace(1, []model.Object{
			n, &model.Network{ID: "m", CIDR6: netip.MustParsePrefix("fd02::/64")}, &model.Port{MAC: model.MAC{2, 1}, NetworkID: "n"},
			&model.Router{Name: "r", Internal: []string{"m", "n"}}, &model.LoadBalancer{Name: "l", NetworkID: "n", VIP6: model.DerivedVIP6},
		}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(changedIPv6(db.Snapshot(), before, n).Strings(), "; "); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("cidr6 %q: got %q, want %s", cidr6, got, want)
		}
	}
}

func TestTheAdviceAfterAChangeOfCIDR6FitsTheMode(t *testing.T) {
	for modes, want := range map[[2]model.IPv6Mode]string{
		{model.ModeDHCPv6, model.ModeSLAAC}: "renew", {model.ModeSLAAC, model.ModeSLAAC}: "tells running guests",
		{model.ModeSLAAC, model.ModeDHCPv6}: "DHCPv6 client", {model.ModeExternal, model.ModeExternal}: "LAN's router",
	} {
		before := model.Addressing6{Prefix: netip.MustParsePrefix("fd00::/64"), Mode: modes[0]}
		if got := renumbering(before, model.Addressing6{Prefix: netip.MustParsePrefix("fd01::/64"), Mode: modes[1]}); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", modes, got, want)
		}
	}
}
