package check

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
)

func TestAMemberThatItsGroupsBlockGetsAWarning(t *testing.T) {
	ip, http := netip.MustParseAddr("10.0.0.5"), new(int32(80))
	lb := &model.LoadBalancer{
		Name: "web", NetworkID: "red/app", VIP: ip.Next(), VIP6: model.DerivedVIP6, Members: []netip.Addr{ip},
		Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: http, PortRangeMax: http}},
	}
	db := state.New()
	if err := db.Replace(1, []model.Object{
		lb, &model.Policy{SecurityGroups: model.SecurityGroupsONOS}, &model.Network{ID: "red/app", CIDR6: netip.MustParsePrefix("fd00::/64")},
		&model.Port{VMName: "vm", MAC: model.MAC{2, 1}, IP: ip, NetworkID: "red/app", SecurityGroups: []string{"g"}},
		&model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{
			{Direction: "ingress", Protocol: new("tcp"), PortRangeMin: http, PortRangeMax: http},
			{Direction: "ingress", Protocol: new("UDP"), EtherType: new("IPv6")}, {Direction: "egress", EtherType: new("IPv6")},
		}},
	}); err != nil {
		t.Fatal(err)
	}
	c := &checker{DB: db.Snapshot()}
	c.warnings(lb)
	expect(t, c.rootCauses(), "warning member: no IPv6 client to TCP 80 | VM red/vm")

	c = &checker{DB: db.Snapshot(), Ignores: func(_ model.Origin, check string) bool { return check == "ClosedTargetPort" }}
	c.warnings(lb)
	expect(t, c.rootCauses())

	allow := &model.FirewallPolicy{Name: "http", Action: model.FirewallAllow, Rules: []model.FirewallRule{{Direction: "ingress", Protocol: "TCP", PortRangeMin: http}}}
	if err := db.Apply(2, []state.Event{{Kind: allow.Kind(), Key: allow.Key(), Object: allow}}); err != nil {
		t.Fatal(err)
	}
	c = &checker{DB: db.Snapshot()}
	c.warnings(lb)
	expect(t, c.rootCauses())

	deny := &model.FirewallPolicy{Name: "closed", Action: model.FirewallDeny, Rules: []model.FirewallRule{{Direction: "ingress", EtherType: "IPv4"}}}
	if err := db.Apply(3, []state.Event{{Kind: deny.Kind(), Key: deny.Key(), Object: deny}}); err != nil {
		t.Fatal(err)
	}
	c = &checker{DB: db.Snapshot()}
	c.warnings(lb)
	expect(t, c.rootCauses(), "warning member: firewall policy closed denies a member's target port, TCP 80, to all IPv4 clients | VM red/vm")
}

func TestAMissingUplinkIsFixedAtTheNode(t *testing.T) {
	node := &model.Node{
		Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1",
		PhysIntfs: []model.PhysicalIntf{{Network: "storage", Intf: "eth1"}},
	}
	port := &model.Port{VMName: "vm", MAC: model.MAC{2, 1}, NetworkID: "office", DeviceID: node.IntegrationBridge}
	db := state.New()
	must(t, db.Replace(1, []model.Object{node, port, &model.Network{ID: "office", Type: model.NetworkFLAT, PhysicalNetwork: "lan"}}))
	c := &checker{DB: db.Snapshot()}
	c.warnings(port)
	var remedies []string
	for _, f := range c.rootCauses() {
		if strings.Contains(f.Found, "physicalNetwork lan") {
			remedies = append(remedies, f.Cure)
		}
	}
	if len(remedies) != 1 || !strings.HasSuffix(remedies[0], "kvnet edit node w1") {
		t.Errorf("the remedies are %q", remedies)
	}
}

func TestALoadBalancerWithoutMembersGetsAWarningUnlessItIsAService(t *testing.T) {
	lb := &model.LoadBalancer{Name: "web", NetworkID: "app"}
	c := &checker{DB: state.New().Snapshot()}
	c.members(lb)
	expect(t, c.rootCauses(), "warning member: it has no members")

	lb.Origin.Kind = defaults.ServiceOrigin
	c = &checker{Sources: c.Sources}
	c.members(lb)
	expect(t, c.rootCauses())
}
