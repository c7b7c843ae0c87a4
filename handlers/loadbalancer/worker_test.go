package loadbalancer_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/meet"
	"kvnet/model"
	"kvnet/southbound/flow"
)

func TestAMembersWorkerTracksServedPortsOnlyIfItRoutes(t *testing.T) {
	l := newLab(t)
	l.HasNot("one tunnel network", "table=79")
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1", "net2"} })
	l.Has("requests", "d1 table=79,priority=200,tcp,reg4=0x400003e8,dl_src="+routerMAC+",nw_dst=10.10.0.11,tp_dst=80,actions=resubmit(,58),goto_table:81")
	l.Has("replies", "d1 table=65,priority=200,tcp,reg4=0x400003e8,dl_dst="+routerMAC+",nw_src=10.10.0.11,tp_src=80,actions=ct(table=66,zone=16385)")
	l.Has("its own connections", "d1 table=65,priority=300,tcp,reg4=0x400003e8,dl_dst="+routerMAC+",nw_src=10.10.0.11,tcp_flags=+syn-ack,actions=goto_table:67")
	l.Has("those from a served port", "nw_src=10.10.0.11,tp_src=80,tcp_flags=+syn-ack,actions=load:0x1->NXM_NX_REG3[],ct(commit,zone=16385,")
	l.HasNot("another worker", "d2 table=79,priority=200,tcp,reg4=0x400003e8,dl_src="+routerMAC+",nw_dst=10.10.0.11,")
	l.Decide("r1", func(st *model.RouterStatus) { st.Gateway = "" })
	l.Has("without a gateway", "nw_src=10.10.0.11,tp_src=80,actions=ct(table=66,zone=16385)")
}

// newRoutedLab has lb1 in net1, and a client in net2 on w2.
func newRoutedLab(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, loadbalancer.New(), loadbalancer.NewRouters())
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1", "net2"} })
	put(l, balancer("lb1", "net1", "10.10.0.200", []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80), udp(53, 53)), groupID)
	return l
}

func TestANewRouteIsRecordedWithoutComputingAMember(t *testing.T) {
	l := newRoutedLab(t)
	const record = ",actions=ct(commit,zone=16385,"
	l.Has("a network", "d1 table=58,priority=1024,ip,dl_src="+routerMAC+",nw_src=10.10.0.0/24"+record)
	l.Has("a request that a worker has routed", "d1 table=58,priority=200,ip,reg3=0x1,dl_src="+routerMAC+record)
	route := model.Route{Destination: netip.MustParsePrefix("10.77.0.0/16"), Nexthop: netip.MustParseAddr("10.10.0.12")}
	computed := l.Computes(func() { l.Edit("r1", func(r *model.Router) { r.Routes = []model.Route{route} }) })
	l.Has("the route", "d1 table=58,priority=1016,ip,dl_src="+routerMAC+",nw_src=10.77.0.0/16"+record)
	expectNoMember(t, "a route", computed)

	l.Put(handlertest.Network(model.NetworkVXLAN, "net3", "3000", "10.30.0.0/24"))
	computed = l.Computes(func() { l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1", "net2", "net3"} }) })
	l.Has("another network", "d1 table=58,priority=1024,ip,dl_src="+routerMAC+",nw_src=10.30.0.0/24"+record)
	expectNoMember(t, "a network", computed)
}

func TestResetsAreCheckedBehindARouteThatWorkersFollowBothWays(t *testing.T) {
	l := newRoutedLab(t)
	const hop, unknownHop = "10.10.0.12", "10.99.0.1"
	var routes []model.Route
	for _, r := range [][2]string{{"10.77.0.0/16", hop}, {"10.0.0.0/8", hop}, {"10.78.0.0/16", hop}, {"10.78.1.0/24", unknownHop}} {
		routes = append(routes, model.Route{Destination: netip.MustParsePrefix(r[0]), Nexthop: netip.MustParseAddr(r[1])})
	}
	l.Edit("r1", func(r *model.Router) { r.Routes = routes })
	const refused = "d1 table=78,priority=200,ip,dl_src=" + routerMAC + ",nw_src="
	l.Has("a route of its own", refused+"10.77.0.0/16")
	l.HasNot("one that covers a network", refused+"10.0.0.0/8")
	l.HasNot("one that covers a route of the gateway, and that route", refused+"10.78.")
}

func expectNoMember(t *testing.T, change string, computed []flow.Owner) {
	t.Helper()
	if owners := fmt.Sprint(computed); strings.Contains(owners, "workers/10.10.0.") {
		t.Errorf("%s computes the workers' rules of a member: %s", change, owners)
	}
}

// linesOn returns the rules and groups of a switch that contain a text, without the switch's name.
func linesOn(l *handlertest.Lab, sw, text string) (out []string) {
	for _, line := range l.Lines("") {
		if rest, ok := strings.CutPrefix(line, sw+" "); ok && strings.Contains(rest, text) {
			out = append(out, rest)
		}
	}
	return out
}

func TestWorkersChooseAsTheGatewayDoes(t *testing.T) {
	l := newRoutedLab(t)
	for _, text := range []string{"type=select", "table=51,"} {
		if worker, gateway := linesOn(l, "d2", text), linesOn(l, "a1", text); len(worker) == 0 || !slices.Equal(worker, gateway) {
			t.Errorf("the worker has %q, the gateway %q", worker, gateway)
		}
	}
}

func TestWorkersKeepTheirRulesWithoutAGateway(t *testing.T) {
	l := newRoutedLab(t)
	before := slices.Concat(linesOn(l, "d1", ""), linesOn(l, "d2", ""))
	for _, gateway := range []string{"gw2", ""} {
		l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = gateway })
		if now := slices.Concat(linesOn(l, "d1", ""), linesOn(l, "d2", "")); !slices.Equal(now, before) {
			t.Errorf("on gateway %q workers have %q, want %q", gateway, now, before)
		}
	}
}

func TestOnlyWorkersWithClientsChoose(t *testing.T) {
	l := newRoutedLab(t)
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	if rules := slices.Concat(linesOn(l, "d3", ""), linesOn(l, "d1", "type=select"), linesOn(l, "d1", "10.10.0.12")); len(rules) != 0 {
		t.Errorf("workers without clients have %q", rules)
	}

	// No rule names a pair of a load balancer and a network.
	before, networks := len(l.Lines("lb/lb1/workers")), []string{"net1", "net2"}
	for i := range byte(10) {
		id := fmt.Sprint("more", i)
		l.Put(handlertest.Network(model.NetworkVXLAN, id, fmt.Sprint(3000+int(i)), fmt.Sprintf("10.30.%d.0/24", i)),
			handlertest.Port(0x40+i, id, fmt.Sprintf("10.30.%d.5", i), "c2"))
		networks = append(networks, id)
	}
	slices.Sort(networks)
	l.Edit("r1", func(r *model.Router) { r.Internal = networks })
	l.Has("the last network", "d2 table=48,priority=200,ip,reg4=0x40000bc1,")
	if now := len(l.Lines("lb/lb1/workers")); now != before {
		t.Errorf("the load balancer has %d rules on workers, and had %d with one network of clients", now, before)
	}
}

func TestPreserveClientAddressSaysWhyItHasNoEffect(t *testing.T) {
	l := newRoutedLab(t)
	for _, c := range []struct {
		network, vip, want string
		tracked            bool
	}{
		{"flat1", "192.168.10.200", "network flat1 is not a tunnel network", false},
		{"net1", "10.99.0.1", "the VIP or a member is outside of network net1", false},
		{"net1", "10.10.0.200", "load balancer lb1 has the same VIP without it", true}, // its connections may be older than lb1
		{"net1", "10.10.0.201", "", true},
	} {
		lb := balancer("lb2", c.network, c.vip, []string{"10.10.0.11"}, tcp(443, 443))
		lb.PreserveClientAddress = true
		put(l, lb, groupID+1)
		got, tracked := loadbalancer.WhyNotPreserved(l.DB.Snapshot().View, lb), len(linesOn(l, "d1", "table=76,priority=300")) > 0
		if got != c.want || tracked != c.tracked {
			t.Errorf("%s in %s: %q, rules: %t; want %q", c.vip, c.network, got, tracked, c.want)
		}
	}
}

func TestALoadBalancerNamesThoseWhoseClientAddressesItTurnsOff(t *testing.T) {
	l := newRoutedLab(t)
	lb := balancer("lb2", "net1", "10.10.0.201", []string{"10.10.0.11"}, tcp(443, 443))
	lb.PreserveClientAddress = true
	put(l, lb, groupID+1)
	for vip, want := range map[string][]string{"10.10.0.201": {"lb2"}, "10.10.0.202": nil} {
		next := balancer("lb3", "net1", vip, []string{"10.10.0.11"}, tcp(81, 81))
		if got := loadbalancer.NoLongerPreserved(l.DB.Snapshot().View, next); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", vip, got, want)
		}
	}
}

func TestAPortThatARangeRepeatsHasOneProbeMark(t *testing.T) {
	l := handlertest.NewCloud(t, loadbalancer.New())
	peering := func(peer, prefix string) []model.Peering {
		return []model.Peering{{Router: peer, Key: "4f9c27d1", CIDRs: []netip.Prefix{netip.MustParsePrefix(prefix)}}}
	}
	peer := handlertest.Router("peer", "net2")
	peer.MAC[5]++
	peer.Peerings = peering("r1", "10.10.0.0/24")
	l.Put(peer)
	l.Edit("r1", func(r *model.Router) { r.Internal, r.Peerings = []string{"net1"}, peering("peer", "10.20.0.0/24") })
	put(l, balancer("lb1", "net1", "10.10.0.200", []string{"10.10.0.11"}, tcp(81, 81), tcp(82, 83), tcp(80, 95)), groupID)

	l.Has("the range's probes", "nw_dst=10.10.0.200,tp_dst=0x50/0xfff0,actions=ct(zone=")
	ties, _ := meet.Find(l.DB.Snapshot().View, loadbalancer.New())
	for _, tie := range ties {
		t.Error(tie)
	}
}
