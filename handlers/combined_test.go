package handlers_test

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// uplinkedWorker is w1 of handlertest.NewCloud with an internal and an external uplink.
func uplinkedWorker(combined bool) *model.Node {
	n := handlertest.Node(model.NodeWorker, "w1", 1)
	n.PhysIntfs = []model.PhysicalIntf{{Network: "flat1", Intf: "eth1"}, {Network: "external", Intf: "eth2"}}
	n.GatewayBridgeName, n.EnableGateway = new("external"), combined
	return n
}

// newBalancedCloud has a load balancer whose members' workers route between net1 and net2.
func newBalancedCloud(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, all.Handlers()...)
	lb := &model.LoadBalancer{
		Name: "lb", NetworkID: "net1", VIP: netip.MustParseAddr("10.10.0.200"), Rules: []model.LoadBalancerRule{{Protocol: "ICMP"}},
		Members: []netip.Addr{netip.MustParseAddr("10.10.0.11"), netip.MustParseAddr("10.10.0.12")},
	}
	l.Put(uplinkedWorker(false), handlertest.Router("r1", "flat1", "net1", "net2"), lb)
	l.Put(&model.LoadBalancerStatus{Name: "lb", Life: lb.Created, GroupID: flow.GroupIDMin})
	return l
}

func rulesOn(l *handlertest.Lab, sw model.DPID) (rules []flow.Rule) {
	desired.Compute(l.DB.Snapshot().View, func(_ flow.Owner, set flow.Set) {
		rules = append(rules, slices.DeleteFunc(slices.Clone(set.Rules), func(r flow.Rule) bool { return r.Switch != sw })...)
	}, all.Handlers()...)
	return rules
}

func zonesOn(l *handlertest.Lab, sw model.DPID) []uint16 {
	zones := map[uint16]bool{}
	for _, r := range rulesOn(l, sw) {
		for a := range flow.Deep(r.Actions) {
			if ct, ok := a.(flow.CT); ok && !ct.SameZone && ct.Zone != flow.ZoneEmpty {
				zones[ct.Zone] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(zones))
}

func TestTheGatewayRoleTakesNoRuleFromAWorker(t *testing.T) {
	l := newBalancedCloud(t)
	before := l.Lines("")
	l.Put(uplinkedWorker(true))
	after := l.Lines("")
	for _, line := range before {
		// The role changes which nodes probe each other.
		if !slices.Contains(after, line) && !strings.Contains(line, "0x88b5") {
			t.Errorf("the role removes %s", line)
		}
	}
	l.Put(uplinkedWorker(false))
	if again := l.Lines(""); !slices.Equal(again, before) {
		t.Errorf("without the role again:\n%s", strings.Join(again, "\n"))
	}
}

func TestTheRolesOfACombinedNodeShareNoZone(t *testing.T) {
	l, n := newBalancedCloud(t), uplinkedWorker(true)
	ofWorker := zonesOn(l, n.TunnelDPID())
	l.Put(n)
	l.Complete("r1", "w1", 1)
	if got := zonesOn(l, n.TunnelDPID()); len(got) == 0 || !slices.Equal(got, ofWorker) {
		t.Errorf("br-tun has the zones %d, and had %d before the router came", got, ofWorker)
	}
	if got, want := zonesOn(l, n.GatewayDPID()), model.RouterZones(8192); !slices.Equal(got, want) {
		t.Errorf("br-gw has the zones %d, want %d", got, want)
	}

	other := handlertest.Router("r2")
	other.MAC, other.External = model.MAC{0xfa, 1}, nil
	l.Put(other)
	l.Complete("r2", "gw1", 8192)
	l.Has("another router has that number", "another conntrack zone for router r1")
	if got := zonesOn(l, n.GatewayDPID()); len(got) > 0 {
		t.Errorf("br-gw has the zones %d, which another router's workers may use", got)
	}
}

func TestAFormerGatewayGetsNoRouterOnTheBridgeOfItsVMs(t *testing.T) {
	l, n := newBalancedCloud(t), uplinkedWorker(false)
	before := len(rulesOn(l, n.IntegrationDPID()))
	l.Complete("r1", "w1", 1)
	if got := len(rulesOn(l, n.IntegrationDPID())); got != before {
		t.Errorf("br-int has %d rules while the router's status names the worker, want %d", got, before)
	}
}

func TestAFloatingIPUsesTheGatewaysMACOnItsVMsWire(t *testing.T) {
	for physical, onWire := range map[string]bool{"flat1": false, "external": true} {
		l := newBalancedCloud(t)
		network, gateway := handlertest.Network(model.NetworkFLAT, "flat1", "", "192.168.10.0/24"), handlertest.Node(model.NodeGateway, "gw1", 1)
		network.PhysicalNetwork, gateway.PhysIntfs = physical, uplinkedWorker(false).PhysIntfs
		l.Put(network, gateway, uplinkedWorker(true))
		for _, node := range []string{"gw1", "w1"} {
			l.Complete("r1", node, 1)
			db, vm := l.DB.Snapshot().View, handlertest.Port(0x31, "flat1", "192.168.10.31", "c1")
			site, want := handlers.SiteOf(db, "r1"), vm.MAC
			if onWire {
				want = site.ExternalMAC
			}
			if got := site.FloatingMAC(db, &model.FloatingIP{}, vm); got != want {
				t.Errorf("on %s, with the VM on %s: %s, want %s", node, physical, got, want)
			}
		}
	}
}
