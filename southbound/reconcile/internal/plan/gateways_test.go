package plan

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers/all"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// These tests look at each publication, because the rules that many nodes share come from other units than a node's own.

// egressNode is a worker and a gateway on the node egress, with public addresses of both families that end in host.
func egressNode(i int, host byte) *model.Node {
	return &model.Node{
		Meta: stored, Hostname: fmt.Sprint("n", i), Type: model.NodeWorker, IntegrationBridge: device(0x10000 + i), TunnelBridge: device(0x20000 + i),
		DataIP: netip.AddrFrom4([4]byte{192, 0, 2, host}), ManagementIP: netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: host}),
		EnableGateway: true, GatewayBridgeName: new(model.NodeEgress), PhysIntfs: []model.PhysicalIntf{{Network: model.NodeEgress, Intf: model.NodeEgress}},
	}
}

func egressStatus(i int, sharedUplink bool) *model.NodeStatus {
	return &model.NodeStatus{Hostname: fmt.Sprint("n", i), Life: 1, SharedUplink: sharedUplink, ExternalMAC: model.MAC{0xfe, 4: 1, 5: byte(i)}}
}

// egressNodes is enough for a change of all nodes to take several steps.
const egressNodes = 2 * unitsPerStep

// egressPlanner has nodes with adjacent addresses, of which only n0 shares an uplink. It runs the routers red and blue.
func egressPlanner(t *testing.T) planner {
	objects := slices.Concat(team("red", 1, 1, 1), team("blue", 2, 1, 1), []model.Object{
		&model.Policy{SecurityGroups: model.SecurityGroupsOn},
		&model.Network{Meta: stored, ID: "ext", Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress, CIDR: "172.16.0.0/16", GatewayIP: nextHop},
	})
	for i := range egressNodes {
		objects = append(objects, egressNode(i, byte(i)), egressStatus(i, i == 0))
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	return plannerOf(t, db, all.Handlers()...)
}

// table returns the published rules of a table, and expects no conflict among them.
func (p planner) table(d model.DPID, table uint8) (rules []flow.Rule) {
	for f := range p.flows(d) {
		if r := f.Rule().Decode(); r.Table == table {
			rules = append(rules, r)
			for loser := range f.Losers {
				p.t.Errorf("%s conflicts with %s", loser.Owner(), r)
			}
		}
	}
	return rules
}

// stepUntil stops at the first publication that meets a condition.
func (p planner) stepUntil(done func() bool) {
	p.t.Helper()
	for ; !done(); p.Step() {
		if !p.Busy() {
			p.t.Fatal("all is published, and the condition is not met")
		}
	}
}

func (p planner) finish() { p.stepUntil(func() bool { return !p.Busy() }) }

func drops(r flow.Rule) bool { return len(r.Actions) == 0 && r.Goto == 0 }

// dropsFrom reports whether rules drop both the packets from an address, and the ARP or advertisements that claim it.
func dropsFrom(rules []flow.Rule, ip netip.Addr) bool {
	source := func(r flow.Rule) bool { return drops(r) && r.Match.IPSrc.Contains(ip) }
	claim := func(r flow.Rule) bool {
		return drops(r) && (r.Match.ARPSPA.Contains(ip) || r.Match.NDTarget.Contains(ip))
	}
	return slices.ContainsFunc(rules, source) && slices.ContainsFunc(rules, claim)
}

func TestANodeThatBeginsToShareAnUplinkProtectsAllNodesAtOnce(t *testing.T) {
	p := egressPlanner(t)
	p.put(egressNode(7, 100))
	p.finish()
	bridge := p.snap.Node("n2").IntegrationDPID()
	before := len(p.table(bridge, flow.TableServices))
	p.put(egressStatus(2, true))
	p.stepUntil(func() bool { return len(p.table(bridge, flow.TableServices)) != before })
	rules := slices.Concat(p.table(bridge, flow.TableServices), p.table(bridge, flow.TablePortSecurity))
	for n := range p.snap.Nodes() {
		if !dropsFrom(rules, n.DataIP) || !dropsFrom(rules, n.ManagementIP) {
			t.Errorf("an address of %s is not protected", n.Hostname)
		}
	}
	var macs []model.MAC
	for n := range p.snap.Nodes() {
		if st := p.snap.NodeStatus(n.Hostname); st != nil {
			macs = append(macs, st.MACs()...)
		}
	}
	for _, mac := range macs {
		if !slices.ContainsFunc(rules, func(r flow.Rule) bool { return drops(r) && r.Match.EthSrc == mac }) {
			t.Errorf("%s is not protected", mac)
		}
	}
}

func TestNodesStayProtectedWhileTheirPrefixesMergeAndSplit(t *testing.T) {
	p := egressPlanner(t)
	n0 := p.snap.Node("n0")
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	// Even nodes change between two addresses faster than the planner follows, and odd ones keep theirs.
	for round := range 300 {
		i := 2 * random.IntN(egressNodes/2)
		p.put(egressNode(i, byte(i+100*random.IntN(2))))
		p.turns(random.IntN(2))
		rules := p.table(n0.IntegrationDPID(), flow.TableServices)
		for odd := 1; odd < egressNodes; odd += 2 {
			if n := egressNode(odd, byte(odd)); !dropsFrom(rules, n.DataIP) || !dropsFrom(rules, n.ManagementIP) {
				t.Fatalf("round %d: an address of %s is not protected", round, n.Hostname)
			}
		}
	}
	p.finish()
	nodes := map[netip.Addr]string{}
	for n := range p.snap.Nodes() {
		nodes[n.DataIP] = n.Hostname
	}
	rules, sources := p.table(n0.IntegrationDPID(), flow.TableServices), p.table(n0.TunnelDPID(), flow.TableTunnelSource)
	for host := range 256 {
		ip := netip.AddrFrom4([4]byte{192, 0, 2, byte(host)})
		name, isNode := nodes[ip]
		if got := dropsFrom(rules, ip); got != isNode {
			t.Errorf("%s of node %q is protected: %t", ip, name, got)
		}
		accepted := slices.ContainsFunc(sources, func(r flow.Rule) bool { return r.Match.TunSrc.Contains(ip) })
		if accepted != (isNode && name != "n0") {
			t.Errorf("n0 accepts tunnel packets from %s of node %q: %t", ip, name, accepted)
		}
	}
}

func TestAGatewayGetsBlockedDestinationsAndNeighboursWithItsFirstRouter(t *testing.T) {
	p := egressPlanner(t)
	former, next := p.snap.Node("n0").GatewayDPID(), p.snap.Node("n1").GatewayDPID()
	if rules := p.table(next, flow.TableGwBlocked); len(rules) > 0 {
		t.Errorf("a gateway without a router has %s", rules)
	}
	before := len(p.table(next, flow.TableGwLeave))
	p.apply(failoverOf(p.snap, "red"))
	p.stepUntil(func() bool { return len(p.table(next, flow.TableGwLeave)) > before })
	blocked := p.table(next, flow.TableGwBlocked)
	for _, to := range []string{"192.0.2.0", "192.0.2.31", "10.0.0.1", "169.254.169.254"} {
		if !slices.ContainsFunc(blocked, func(r flow.Rule) bool {
			return r.Goto == flow.TableDrops && r.Match.IPDst.Contains(netip.MustParseAddr(to))
		}) {
			t.Errorf("%s is not blocked", to)
		}
	}
	// Each gateway sends to the other one's MAC without ARP, and never to its own.
	for bridge, other := range map[model.DPID]int{former: 1, next: 0} {
		rules := p.table(bridge, flow.TableGwNeighbour)
		for node := range 2 {
			var toNode flow.Action = flow.SetMAC{Field: flow.FieldEthDst, MAC: egressStatus(node, false).ExternalMAC}
			if got := slices.ContainsFunc(rules, func(r flow.Rule) bool { return slices.Contains(r.Actions, toNode) }); got != (node == other) {
				t.Errorf("n%d sends to the MAC of n%d: %t", 1-other, node, got)
			}
		}
	}
}

func TestARouterReachesNoNodeWhileANodeHasItsAddress(t *testing.T) {
	p := egressPlanner(t)
	expect := func(when, to string, want bool) {
		t.Helper()
		p.finish()
		rules := p.table(p.snap.Node("n0").GatewayDPID(), flow.TableGwExternal)
		if got := slices.ContainsFunc(rules, func(r flow.Rule) bool { return drops(r) && r.Match.IPDst.Contains(netip.MustParseAddr(to)) }); got != want {
			t.Errorf("%s: %s is blocked: %t", when, to, got)
		}
	}
	expect("at first", "192.0.2.5", false)
	conflicting := egressNode(100, 100)
	conflicting.DataIP = p.snap.Router("red").SNATIP()
	p.put(conflicting)
	expect("a node has the address", "192.0.2.5", true)
	p.put(egressNode(101, 101))
	expect("another node joins", "192.0.2.101", true)
	p.remove(conflicting)
	expect("the conflict ends", "192.0.2.5", false)
}

func TestAFailoverThatPassesAnotherTakesTheBlockedDestinationsAlong(t *testing.T) {
	p := egressPlanner(t)
	var large []state.Event
	for _, o := range team("large", 3, 100, 2) {
		large = append(large, written(o))
	}
	p.apply(large...)
	p.finish()
	next := p.snap.Node("n1").GatewayDPID()
	before := len(p.table(next, flow.TableGwLeave))
	p.apply(failoverOf(p.snap, "large"))
	p.apply(failoverOf(p.snap, "red"))
	p.stepUntil(func() bool { return len(p.table(next, flow.TableGwLeave)) > before })
	if !p.Busy() {
		t.Error("the small team has waited for the large one")
	}
	if !slices.ContainsFunc(p.table(next, flow.TableGwBlocked), func(r flow.Rule) bool { return r.Goto == flow.TableDrops }) {
		t.Error("the gateway has a router, and lacks the blocked destinations")
	}
}
