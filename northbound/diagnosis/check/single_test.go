package check

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/desired"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/vswitch"
)

// siteWithLinkDown has two VMs on a worker whose switches work. The link of the second is down.
func siteWithLinkDown(t *testing.T) (c *checker, healthy, down *model.Port) {
	t.Helper()
	host := func(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, 0, n}) }
	healthy, down = portIn("red", 1, w1Device), portIn("red", 2, w1Device)
	objects := []model.Object{
		worker(), &model.NodeStatus{Hostname: "w1", Life: 1, State: model.NodeComplete, InterfacesKnown: true},
		&model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: "10", MTU: 1400, CIDR: "10.1.0.0/24", GatewayIP: host(1),
			IPPool: model.IPPool{Start: host(10), End: host(99)}},
	}
	observed := state.Observation{Hostname: "w1", Host: &model.Host{Hostname: "w1"}}
	for _, p := range []*model.Port{healthy, down} {
		p.IP = host(10 + p.MAC[5])
		objects = append(objects, p,
			&model.PortStatus{MAC: p.MAC, Life: 1, NetworkID: "red", DeviceID: w1Device, Interface: p.VMName, Bridge: "br-int"})
		observed.Interfaces = append(observed.Interfaces, model.Interface{Hostname: "w1", Name: p.VMName, Bridge: "br-int", AttachedMAC: p.MAC, Up: p == healthy})
	}
	for _, o := range objects {
		o.Revisions().Created = 1
	}
	db := state.New()
	must(t, db.Replace(1, objects))
	db.SwitchConnected(model.Switch{DPID: worker().IntegrationDPID(), Role: model.RoleMaster}, nil)
	db.HostsObserved([]state.Observation{observed})
	c = &checker{DB: db.Snapshot()}
	return c, c.DB.Port(healthy.MAC), c.DB.Port(down.MAC)
}

func TestAnObjectHasOnlyItsOwnFindings(t *testing.T) {
	c, healthy, down := siteWithLinkDown(t)
	expect(t, Object(c.Sources, healthy).Findings)
	for _, got := range []State{Object(c.Sources, down), Objects(c.Sources)(down)} {
		expect(t, got.Findings, "problem plug: its link is down")
		if got.Readiness.Ready {
			t.Error("a port whose link is down is ready")
		}
	}
}

func TestANodeHasWhatOnlyItsHostKnows(t *testing.T) {
	c, _, _ := siteWithLinkDown(t)
	c.RecentInventory = func(*model.Node) (vswitch.Inventory, bool) { return vswitch.Inventory{AgentStopped: true}, true }
	expect(t, Object(c.Sources, c.DB.Node("w1")).Findings, "warning node: its agent is not running")
}

func TestAnObjectHasTheFindingsOfRulesThatWaitForIt(t *testing.T) {
	c, healthy, _ := siteWithLinkDown(t)
	network := c.DB.Network("red")
	waits := []reconcile.OwnerProblem{{
		Owner:   desired.OwnerOf("switching", "port", healthy.Key()),
		Problem: &model.Problem{Code: model.CodeInvalid, Cause: model.RefOf(network), Field: "mtu", Message: "its mtu is invalid"},
	}}
	expect(t, newObjectChecker(c.Sources, byObject(waits), byCause(waits)).state(network).Findings, "warning waiting: its mtu is invalid")
	expect(t, Object(c.Sources, network).Findings)
}

func TestAPortWithoutItsFirewallPolicyHasAProblem(t *testing.T) {
	c, healthy, down := siteWithLinkDown(t)
	waits := []reconcile.OwnerProblem{{Owner: desired.OwnerOf("securitygroup", "port", healthy.Key()), Problem: model.NotFound(model.KindFirewallPolicy, "team")}}
	x := newObjectChecker(c.Sources, byObject(waits), byCause(waits))
	expect(t, x.state(healthy).Findings, "problem waiting: it does not exist | VM vm1")
	expect(t, x.state(down).Findings, "problem plug: its link is down")
}

func TestNodesWithOneAddressAreAProblemOfBoth(t *testing.T) {
	first, second := worker(), &model.Node{Hostname: "w2", Type: model.NodeWorker}
	first.DataIP, second.DataIP = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.1")
	c := checkerOf(t, first, second)
	c.warnings(first)
	c.warnings(second)
	expect(t, c.rootCauses(), "problem node: of node w1 is also used by node w2", "problem node: of node w2 is also used by node w1")
}

func TestAFindingLinksToTheObjectsThatItNames(t *testing.T) {
	var c checker
	f := c.add(problem, "node", "node w1", "it is down", "start it")
	for n := range byte(6) {
		f.affectsObjects(linkToVM(portIn("red", n, "")))
	}
	got := c.rootCauses()[0]
	if want := (api.Link{Text: "VM vm3", Kind: model.KindPort, Key: "02:00:00:00:00:03"}); len(got.Links) != 4 || got.Links[3] != want {
		t.Errorf("%q has the links %+v, want four that end with %+v", got.Affects, got.Links, want)
	}
}

func TestTheCheckOfAPortDoesNotGrowWithTheSite(t *testing.T) {
	allocations := func(networks int) float64 {
		var objects []model.Object
		for n := range networks {
			id, device := fmt.Sprint("net", n), model.DeviceID(fmt.Sprintf("of:%016x", 1+n))
			objects = append(objects, &model.Network{ID: id, Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(1 + n)},
				&model.Node{Hostname: fmt.Sprint("w", n), Type: model.NodeWorker, IntegrationBridge: device})
			for i := range byte(20) {
				objects = append(objects, &model.Port{NetworkID: id, MAC: model.MAC{2, 0, 0, 0, byte(n), i}, DeviceID: device})
			}
		}
		c := checkerOf(t, objects...)
		port := c.DB.Port(model.MAC{2, 0, 0, 0, 0, 1})
		return testing.AllocsPerRun(5, func() { Object(c.Sources, port) })
	}
	if small, large := allocations(10), allocations(100); large > 1.5*small {
		t.Errorf("it takes %.0f allocations among 200 ports, and %.0f among 2,000", small, large)
	}
}
