package inventory

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/check"
)

var ip = netip.MustParseAddr

func network(id string, segment int, cidr string) *model.Network {
	first := netip.MustParsePrefix(cidr).Addr().Next()
	return &model.Network{
		ID: id, Name: id, Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(segment), MTU: 1400, CIDR: cidr,
		GatewayIP: first, IPPool: model.IPPool{Start: first.Next(), End: first.Next()},
	}
}

func port(number int, namespace, vm, network, address string) *model.Port {
	p := &model.Port{
		MAC: model.MAC{0xfa, 0x16, 0x3e, 0, byte(number >> 8), byte(number)}, VMName: vm, NetworkID: network, IP: ip(address), SecurityGroups: []string{"open"},
	}
	p.Origin.Namespace = namespace
	return p
}

// example has two namespaces that share a provider network, and any further objects.
func example(t testing.TB, more ...model.Object) Site {
	t.Helper()
	external := &model.External{NetworkID: "kvnet.io/outside", IPText: "203.0.113.10"}
	db := state.New()
	if err := db.Replace(1, append(more,
		&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, &model.SecurityGroup{ID: "open"},
		network("kvnet.io/outside", 1, "203.0.113.0/24"), network("kvnet.io/lan", 2, "10.9.0.0/24"),
		network("blue/app", 3, "10.1.0.0/24"), network("green/app", 4, "10.2.0.0/24"),
		&model.Router{Name: "blue/edge", MAC: model.MAC{0xfa, 0, 0, 0, 0, 1}, Internal: []string{"blue/app"}, External: external},
		port(1, "blue", "web", "blue/app", "10.1.0.11"), port(2, "", "web-old", "blue/app", "10.1.0.110"), port(3, "green", "web", "green/app", "10.2.0.11"),
		port(4, "blue", "nas", "kvnet.io/lan", "10.9.0.11"), port(5, "green", "nas", "kvnet.io/lan", "10.9.0.12"),
		&model.LoadBalancer{Name: "blue/www", NetworkID: "blue/app", VIP: ip("10.1.0.5"), Members: []netip.Addr{ip("10.1.0.11"), ip("10.1.0.99")}},
		&model.FloatingIP{ID: "blue/public", RouterName: "blue/edge", NetworkName: external.NetworkID, FloatingIP: ip("203.0.113.20"), FixedIP: ip("10.1.0.5")},
		&model.FloatingIP{ID: "blue/spare", RouterName: "blue/edge", NetworkName: external.NetworkID, FloatingIP: ip("203.0.113.21")},
	)); err != nil {
		t.Fatal(err)
	}
	return Site{Snapshot: db.Snapshot(), StateOf: check.Objects(check.Sources{DB: db.Snapshot()})}
}

// bulk is a router with 40 networks of 250 ports. The last port names a group that does not exist.
func bulk() []model.Object {
	r := &model.Router{Name: "bulk/edge", MAC: model.MAC{0xfa, 0, 0, 0, 0, 2}}
	objects := []model.Object{r}
	for n := range 40 {
		id := fmt.Sprintf("bulk/net-%d", n)
		r.Internal = append(r.Internal, id)
		objects = append(objects, network(id, 100+n, fmt.Sprintf("10.100.%d.0/24", n)))
		for host := 2; host < 252; host++ {
			objects = append(objects, port(256*(n+1)+host, "bulk", fmt.Sprintf("vm-%d-%d", n, host), id, fmt.Sprintf("10.100.%d.%d", n, host)))
		}
	}
	slices.Sort(r.Internal)
	objects[len(objects)-1].(*model.Port).SecurityGroups = []string{"absent"}
	return objects
}

func TestCountListsNamespacesButNotAPIGroups(t *testing.T) {
	got := Count(example(t).Snapshot)
	if !slices.Equal(got.Namespaces, []string{"blue", "green"}) || got.Counts["port"] != 5 || got.Counts["node"] != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestSearchReturnsTheBestMatchesFirst(t *testing.T) {
	db := example(t)
	for _, c := range []struct {
		query Query
		total int
		want  string
	}{
		{Query{Text: " WEB "}, 3, "blue/web green/web web-old"},
		{Query{Text: "blue/web-old"}, 1, "web-old"},
		{Query{Text: "green/web"}, 1, "green/web"},
		{Query{Text: "FA:16:3E:00:00:03"}, 1, "green/web"},
		{Query{Text: "FA-16-3E-00-00-03"}, 1, "green/web"},
		{Query{Text: "fa16.3e00.0003"}, 1, "green/web"},
		{Query{Text: "10.1.0.11"}, 4, "blue/web blue/www blue/app web-old"},
		{Query{Text: "203.0.113.20", Kind: model.KindFloatingIP}, 1, "blue/public"},
		{Query{Text: "nothing"}, 0, ""},
		{Query{Kind: model.KindPort, Scope: api.Scope{Namespace: "blue"}}, 3, "blue/nas blue/web web-old"},
		{Query{Kind: model.KindPort, Scope: api.Scope{Router: "blue/edge"}}, 2, "blue/web web-old"},
		{Query{Kind: model.KindPort, Scope: api.Scope{Network: "kvnet.io/lan"}, Offset: 1}, 2, "green/nas"},
		{Query{Scope: api.Scope{Router: "absent"}}, 0, ""},
	} {
		c.query.Limit = 10
		got := Search(db, c.query)
		var names []string
		for _, o := range got.Objects {
			names = append(names, o.Name)
		}
		if strings.Join(names, " ") != c.want || got.Total != c.total {
			t.Errorf("%+v: %v of %d, want %s of %d", c.query, names, got.Total, c.want, c.total)
		}
	}
}

func TestSearchFindsAnObjectByEachOfItsAddressesAndNames(t *testing.T) {
	prefix := netip.MustParsePrefix
	n := network("red/app", 5, "10.3.0.0/24")
	n.DNSDomain = "internal"
	n.DNSes = []netip.Addr{ip("192.0.2.53")}
	n.FloatingPool = model.IPPool{Start: ip("198.18.0.1"), End: ip("198.18.0.9")}
	n.GrantedMACs = []model.MACRange{{Start: model.MAC{6, 0, 0, 0, 0, 1}, End: model.MAC{6, 0, 0, 0, 0, 9}}}
	p := port(9, "", "db", n.ID, "10.3.0.11")
	p.AllowedMACs = []model.MAC{{0x52, 0x54, 0, 0, 0, 0xab}}
	p.AllowedAddresses = []netip.Prefix{prefix("10.77.0.0/24"), prefix("0.0.0.0/0")}
	r := &model.Router{Name: "red/edge", MAC: model.MAC{0xfa, 0, 0, 0, 0, 9}, Peer: &model.PeerRouter{IP: ip("192.0.2.1")}}
	r.Routes = []model.Route{{Destination: prefix("2001:db8:7::/48"), Nexthop: ip("2001:db8::7")}}
	g := &model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{{RemoteIPPrefix: prefix("198.51.100.0/24")}}}
	g.Origin.Name = "from-kubernetes"
	db := example(t, n, p, r, g,
		&model.Node{Hostname: "w1", IntegrationBridge: "of:00000000000000c1"},
		&model.NetworkStatus{ID: n.ID, DNS: &model.DNSStatus{Servers: n.DNSes}},
		&model.PortStatus{MAC: p.MAC, NetworkID: n.ID, Interface: "veth7"},
		&model.RouterStatus{Name: r.Name, PeerMAC: model.MAC{0x0a, 0, 0, 0, 0, 1}})
	for key, texts := range map[string][]string{
		p.Key(): {"52:54:00:00:00:ab", "52-54-00-00-00-AB", "52:54", "10.77.0.0/24", "10.77.0.5", "db.internal", "veth7"},
		n.ID:    {"192.0.2.53", "198.18.0.5", "06:00:00:00:00:05"},
		r.Name:  {"192.0.2.1", "2001:db8:7:0::/48", "2001:db8::7", "0a:00:00:00:00:01"},
		g.ID:    {"198.51.100.7", "from-kubernetes"},
		"w1":    {"00000000000000c1"},
	} {
		for _, text := range texts {
			if got := Search(db, Query{Text: text, Limit: 10}); got.Total != 1 || got.Objects[0].Key != key {
				t.Errorf("%s finds %+v, want only %s", text, got.Objects, key)
			}
		}
	}
}

func TestAFloatingAddressFindsItsTarget(t *testing.T) {
	db := example(t, &model.FloatingIP{ID: "blue/ssh", RouterName: "blue/edge", FloatingIP: ip("203.0.113.22"), FixedIP: ip("10.1.0.11"), VMName: new("web")})
	for address, want := range map[string]string{"203.0.113.20": "blue/www", "203.0.113.22": "blue/web"} {
		found := Search(db, Query{Text: address, Limit: 10}).Objects
		if !slices.ContainsFunc(found, func(o api.ObjectSummary) bool { return o.Name == want }) {
			t.Errorf("%s finds %+v, want %s too", address, found, want)
		}
	}
}

func TestATopologyHasTheDistributionsOfFloatingIPs(t *testing.T) {
	lan := network("lan", 0, "198.51.100.0/24")
	lan.Type, lan.SegmentID, lan.DistributedFloatingIPs = model.NetworkFLAT, "", true
	db := example(t, lan, network("red/app", 5, "10.3.0.0/24"), port(6, "red", "web", "red/app", "10.3.0.11"),
		&model.Router{Name: "red/edge", MAC: model.MAC{0xfa, 5: 3}, Internal: []string{"red/app"}, External: &model.External{NetworkID: "lan", IPText: "198.51.100.10"}},
		&model.FloatingIP{ID: "red/ssh", RouterName: "red/edge", FloatingIP: ip("198.51.100.22"), FixedIP: ip("10.3.0.11"), VMName: new("web")})
	for router, want := range map[string][]api.AddressDistribution{
		"red/edge":  {{Address: "198.51.100.22", Distribution: api.Distribution{Reason: string(model.FallbackNoVM)}}},
		"blue/edge": nil,
	} {
		var got []api.AddressDistribution
		for _, v := range Topology(db, api.Scope{Router: router}).Vertices {
			got = append(got, v.Distributions...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has %+v, want %+v", router, got, want)
		}
	}
}

func TestPeersThatWaitAreDrawnBeforeActiveOnes(t *testing.T) {
	entryFor := func(router string) model.Peering {
		return model.Peering{Router: router, Key: "4f9c27d1", CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	}
	hub := &model.Router{Name: "hub", MAC: model.MAC{0xfa, 0, 0, 0, 1, 0}, Peerings: []model.Peering{entryFor("z-asked")}}
	objects := []model.Object{hub,
		&model.Router{Name: "z-asked", MAC: model.MAC{0xfa, 0, 0, 0, 1, 1}},
		&model.Router{Name: "z-asking", MAC: model.MAC{0xfa, 0, 0, 0, 1, 2}, Peerings: []model.Peering{entryFor("hub")}},
	}
	for i := range byte(2 * maxPeers) {
		spoke := &model.Router{Name: fmt.Sprint("spoke-", i), MAC: model.MAC{0xfa, 0, 0, 0, 2, i}, Peerings: []model.Peering{entryFor("hub")}}
		hub.Peerings = append(hub.Peerings, entryFor(spoke.Name))
		objects = append(objects, spoke)
	}
	g := Topology(example(t, objects...), api.Scope{Router: "hub"})
	var waiting []string
	for _, e := range g.Edges {
		if from, to := g.Vertices[e.From].Object, g.Vertices[e.To].Object; e.Peering == api.PeeringWaiting && from != nil && to != nil {
			waiting = append(waiting, from.Name+" > "+to.Name)
		}
	}
	if want := []string{"hub > z-asked", "z-asking > hub"}; !slices.Equal(waiting, want) {
		t.Errorf("the waiting peerings are %q, want %q", waiting, want)
	}
}

func TestNamesAreSortedWithNumbersByValue(t *testing.T) {
	sorted := []string{"", "1", "a", "vm", "vm-2", "vm-2-9", "vm-2-10", "vm-10", "vm-a"}
	for i, a := range sorted {
		for j, b := range sorted {
			if got := compareNames(a, b); got != cmp.Compare(i, j) {
				t.Errorf("compareNames(%q, %q) = %d", a, b, got)
			}
		}
	}
}

func edgesOf(g api.Topology) (edges []string) {
	name := func(v api.Vertex) string {
		if v.Omitted != nil {
			return fmt.Sprintf("%d more of kind %s", v.Omitted.Count, v.Omitted.Kind)
		}
		return strings.Join(append([]string{v.Object.Name}, v.FloatingIPs...), "@")
	}
	for _, e := range g.Edges {
		edges = append(edges, strings.TrimSpace(fmt.Sprint(name(g.Vertices[e.From]), " > ", name(g.Vertices[e.To]), " ", e.Member, e.Peering)))
	}
	slices.Sort(edges)
	return edges
}

func TestATopologyHasWhatBelongsToItsScope(t *testing.T) {
	db := example(t)
	router := []string{
		"blue/app > blue/web", "blue/app > blue/www@203.0.113.20", "blue/app > web-old", "blue/edge > blue/app", "blue/edge > blue/spare",
		"blue/www@203.0.113.20 > blue/web UNKNOWN", "kvnet.io/outside > blue/edge",
	}
	for scope, want := range map[api.Scope][]string{
		{Router: "blue/edge"}:     router,
		{Namespace: "blue"}:       append(slices.Clone(router), "kvnet.io/lan > blue/nas"),
		{Namespace: "green"}:      {"green/app > green/web", "kvnet.io/lan > green/nas"},
		{Network: "kvnet.io/lan"}: {"kvnet.io/lan > blue/nas", "kvnet.io/lan > green/nas"},
		{Namespace: "absent"}:     nil,
	} {
		slices.Sort(want)
		if got := edgesOf(Topology(db, scope)); !slices.Equal(got, want) {
			t.Errorf("%+v:\n got %q\nwant %q", scope, got, want)
		}
	}
}

func TestATopologyJoinsEachPairOfPeersOnce(t *testing.T) {
	hub := &model.Router{Name: "hub/edge", MAC: model.MAC{0xfa, 1}, Peerings: []model.Peering{{Router: "absent"}}}
	objects := []model.Object{hub}
	for i := range maxPeers + 2 {
		spoke := &model.Router{Name: fmt.Sprint("teams/r", i), MAC: model.MAC{0xfa, 2, byte(i)}, Peerings: []model.Peering{{Router: hub.Name}}}
		if i == 0 {
			spoke.Peerings[0].Key = "another"
		}
		hub.Peerings = append(hub.Peerings, model.Peering{Router: spoke.Name})
		objects = append(objects, spoke)
	}
	inner := &model.Router{Name: "hub/inner", MAC: model.MAC{0xfa, 3}, Peerings: []model.Peering{{Router: hub.Name}}}
	hub.Peerings = append(hub.Peerings, model.Peering{Router: inner.Name})
	db := example(t, append(objects, inner)...)

	if got := edgesOf(Topology(db, api.Scope{Router: "teams/r1"})); !slices.Equal(got, []string{"teams/r1 > hub/edge Active"}) {
		t.Errorf("a spoke has %q", got)
	}
	got := edgesOf(Topology(db, api.Scope{Namespace: "hub"}))
	for _, want := range []string{"hub/edge > teams/r0 Waiting", "hub/edge > hub/inner Active", "hub/edge > 2 more of kind router Active"} {
		if !slices.Contains(got, want) || len(got) != maxPeers+2 {
			t.Errorf("want %d edges with %q, got %q", maxPeers+2, want, got)
		}
	}
}

func TestWhatIsWrongIsShownAmongTenThousandPorts(t *testing.T) {
	db := example(t, bulk()...)
	const faulty = "bulk/vm-39-251"
	if got := Search(db, Query{Text: "vm-", Limit: 1}); got.Total != 10000 || got.Objects[0].Name != faulty || got.Objects[0].Severity != api.SeverityWarning {
		t.Errorf("search: %+v", got)
	}
	for scope, wants := range map[api.Scope][]string{
		{Network: "bulk/net-39"}: {"bulk/net-39 > " + faulty, "bulk/net-39 > 154 more of kind port"},
		{Router: "bulk/edge"}:    {"bulk/net-39 > " + faulty, "bulk/edge > 28 more of kind network"},
		{Namespace: "bulk"}:      {"bulk/net-39 > " + faulty},
	} {
		g := Topology(db, scope)
		if len(g.Vertices) > 130 {
			t.Errorf("%+v has %d vertices", scope, len(g.Vertices))
		}
		for _, want := range wants {
			if edges := edgesOf(g); !slices.Contains(edges, want) {
				t.Errorf("%+v lacks %q: %q", scope, want, edges)
			}
		}
	}
}

func TestSixtyVMsAreAllDrawnHoweverTheyAreSpread(t *testing.T) {
	for _, sizes := range [][]int{{15, 15, 15, 15}, {57, 1, 1, 1}} {
		var objects []model.Object
		for n, size := range sizes {
			id := fmt.Sprint("red/net-", n)
			objects = append(objects, network(id, 100+n, fmt.Sprintf("10.100.%d.0/24", n)))
			for host := range size {
				objects = append(objects, port(256*(n+1)+host, "red", fmt.Sprint("vm-", n, "-", host), id, fmt.Sprintf("10.100.%d.%d", n, 10+host)))
			}
		}
		if edges := edgesOf(Topology(example(t, objects...), api.Scope{Namespace: "red"})); len(edges) != 60 {
			t.Errorf("%v: %d edges: %q", sizes, len(edges), edges)
		}
	}
}

func TestIPv6AddressesAreShownAndFound(t *testing.T) {
	n := network("red/app", 100, "10.3.0.0/24")
	n.CIDR6 = netip.MustParsePrefix("fd00:3::/64")
	db := example(t, n, port(100, "red", "a", n.ID, "10.3.0.11"), port(101, "red", "b", n.ID, "10.3.0.12"),
		&model.LoadBalancer{Name: "red/www", NetworkID: n.ID, VIP: ip("10.3.0.5"), VIP6: model.DerivedVIP6, Members: []netip.Addr{ip("10.3.0.11"), ip("fd00:3::a03:c")}})
	var got []string
	for _, o := range Search(db, Query{Text: "FD00:3:0:0:0:0:0A03:000B", Limit: 10}).Objects {
		got = append(got, fmt.Sprint(o.Name, o.Addresses))
	}
	if want := []string{"red/a[10.3.0.11 fd00:3::a03:b]", "red/www[10.3.0.5 fd00:3::a03:5]", "red/app[10.3.0.0/24 fd00:3::/64]"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if edges := edgesOf(Topology(db, api.Scope{Network: n.ID})); !slices.Contains(edges, "red/www > red/b UNKNOWN") {
		t.Errorf("the member that is listed by its IPv6 address has no edge: %q", edges)
	}
}

func TestSecurityRulesSayWhatTheyAllow(t *testing.T) {
	rule := func(direction, protocol string, low, high int32) model.SecurityGroupRule {
		return model.SecurityGroupRule{Direction: direction, Protocol: &protocol, PortRangeMin: &low, PortRangeMax: &high}
	}
	for _, c := range []struct {
		rule model.SecurityGroupRule
		onos bool
		want string
	}{
		{model.SecurityGroupRule{Direction: "EGRESS"}, false, "egress IPv4 any"},
		{model.SecurityGroupRule{Direction: "ingress", RemoteIPPrefix: netip.MustParsePrefix("fd00::1/64")}, false, "ingress IPv6 any fd00::/64"},
		{model.SecurityGroupRule{Direction: "ingress", RemoteGroupID: new("db"), RemoteIPPrefix: netip.MustParsePrefix("10.0.0.0/8")}, false, "ingress IPv4 any db"},
		{rule("ingress", "6", 80, 80), false, "ingress IPv4 TCP 80"},
		{rule("ingress", "udp", 0, 0), false, "ingress IPv4 UDP"},
		{rule("ingress", "", 53, 54), false, "ingress IPv4 TCP, UDP 53-54"},
		{rule("egress", "tcp", 80, 80), true, "egress IPv4 TCP source 80"},
		{rule("ingress", "icmp", 8, 0), false, "ingress IPv4 ICMP type 8 code 0"},
		{rule("ingress", "icmp", 0, 8), true, "ingress IPv4 ICMP type 8 code 0"},
		{rule("up", "47", 0, 0), false, "up IPv4 47 direction up is neither ingress nor egress"},
	} {
		s := ruleSummary("g", &c.rule, c.onos)
		if got := strings.Join(strings.Fields(fmt.Sprintln(s.Direction, s.Family, s.Protocol, s.Ports, s.RemotePrefix, s.RemoteGroup, s.NoEffect)), " "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func BenchmarkTenThousandPorts(b *testing.B) {
	db := example(b, bulk()...)
	for name, request := range map[string]func(){
		"count":    func() { Count(db.Snapshot) },
		"list":     func() { Search(db, Query{Limit: 50}) },
		"search":   func() { Search(db, Query{Text: "vm-39-25", Limit: 50}) },
		"topology": func() { Topology(db, api.Scope{Namespace: "bulk"}) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				request()
			}
		})
	}
}
