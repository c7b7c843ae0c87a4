package handlers_test

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// world is a random life of the state, and the rules that follow it.
type world struct {
	t        *rapid.T
	db       *state.DB
	follower *handlertest.Follower
	revision int64
}

func newWorld(t *rapid.T) *world {
	db := state.New()
	return &world{t: t, db: db, follower: handlertest.Follow(db, all.Handlers()...)}
}

// Small pools, so that references and clashes are frequent.
var (
	hostnames = []string{"gw1", "gw2", "w1", "w2"}
	networks  = []string{"ext", "net-1", "net-2", "a/b"}
	routers   = []string{"r1", "r2", "r/port/02:00:00:00:00:01"}
	balancers = []string{"lb1", "lb2", "lb3/member/10.0.0.1"}
	bridges   = map[string][2]model.DeviceID{
		"gw1": {"of:00000000000000a1", "of:00000000000000b1"}, "gw2": {"of:00000000000000a2", "of:00000000000000b2"},
		"w1": {"of:00000000000000c1", "of:00000000000000d1"}, "w2": {"of:00000000000000c2", "of:00000000000000d2"},
	}
	devices   = []model.DeviceID{"", "ovsdb:x", "of:00000000000000a1", "of:00000000000000b1", "of:00000000000000c1", "of:00000000000000c2"}
	peer      = netip.MustParseAddr("172.16.0.1")
	addresses = []netip.Addr{{}, netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.1.1"), peer, netip.MustParseAddr("fd00::1")}
	vips      = []netip.Addr{netip.MustParseAddr("10.0.0.200"), netip.MustParseAddr("10.0.1.200")}
	segments  = []string{"100", "101", "102"}
	cidrs     = []string{"10.0.0.0/24", "10.0.1.0/24", "fd00::/64", "0.0.0.0/0"}

	floatingPool = model.IPPool{Start: netip.MustParseAddr("198.18.0.1"), End: netip.MustParseAddr("198.18.0.9")}

	// Of static routes: around the networks, equal to one, a VIP, and two that are nested elsewhere.
	destinations = []string{"0.0.0.0/0", "10.0.0.0/16", "10.0.1.0/24", "10.0.0.200/32", "192.0.2.0/24", "192.0.2.128/25"}

	// The first two go with the first two cidrs. Addresses are those that ports derive, and one of the external network.
	cidrs6        = []netip.Prefix{netip.MustParsePrefix("fd00::/64"), netip.MustParsePrefix("fd00:0:0:1::/64"), netip.MustParsePrefix("2001:db8::/64")}
	addresses6    = []netip.Addr{{}, netip.MustParseAddr("fd00::a00:1"), netip.MustParseAddr("fd00:0:0:1::a00:101"), netip.MustParseAddr("2001:db8::1")}
	destinations6 = []string{"::/0", "fd00::/48", "fd00:0:0:1::/64", "2001:db8:1::/48"}
)

func pick[T any](t *rapid.T, label string, from []T) T { return rapid.SampledFrom(from).Draw(t, label) }

// usually draws good most of the time, so that much of a random state works, and
// something from odd else.
func usually[T any](t *rapid.T, label string, good T, odd ...T) T {
	if rapid.IntRange(0, 7).Draw(t, label+" is odd") != 7 {
		return good
	}
	return pick(t, label, odd)
}

func some(t *rapid.T, label string, from []string) []string {
	out := rapid.SliceOfNDistinct(rapid.SampledFrom(from), 0, len(from), rapid.ID[string]).Draw(t, label)
	slices.Sort(out)
	return out
}

func mac(t *rapid.T, label string) model.MAC {
	return model.MAC{2, 0, 0, 0, 0, rapid.Uint8Range(1, 4).Draw(t, label)}
}

func drawNode(t *rapid.T, hostname string) *model.Node {
	kind := model.NodeWorker
	if strings.HasPrefix(hostname, "gw") {
		kind = model.NodeGateway
	}
	host := byte(1 + slices.Index(hostnames, hostname))
	ipv4, ipv6 := netip.AddrFrom4([4]byte{10, 1, 0, host}), netip.AddrFrom16([16]byte{0xfd, 1, 15: host})
	n := &model.Node{
		Hostname: hostname, Type: usually(t, "type", kind, model.NodeTypes...),
		DataIP:            usually(t, "data", pick(t, "own address", []netip.Addr{ipv4, ipv4, ipv4, ipv6}), addresses...),
		ManagementIP:      pick(t, "management", addresses),
		IntegrationBridge: usually(t, "br-int", bridges[hostname][0], devices...),
		TunnelBridge:      usually(t, "br-tun", bridges[hostname][1], devices...),
	}
	n.EnableGateway = usually(t, "enableGateway", hostname == "w1", hostname != "w1")
	if bridge := usually(t, "gateway bridge", "ext", "", "a-long-name"); bridge != "" {
		n.GatewayBridgeName = &bridge
	}
	for _, id := range some(t, "physical", networks) {
		n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: id, PhysBridge: pick(t, "bridge", devices)})
	}
	return n
}

func drawNetwork(t *rapid.T, id string) *model.Network {
	maybe := []*bool{nil, new(true), new(false)}
	n := &model.Network{
		ID: id, Type: pick(t, "type", model.NetworkTypes), Name: pick(t, "name", networks),
		SegmentID: usually(t, "segment", pick(t, "segment", segments), "", "5000", "x"), CIDR: pick(t, "cidr", cidrs), GatewayIP: pick(t, "gateway", addresses),
		PhysicalNetwork: pick(t, "physical network", []string{"", "", "ext", "net-1", "absent"}),
		DedicatedBridge: pick(t, "dedicated bridge", maybe), DHCP: pick(t, "dhcp", maybe), Strict: rapid.Bool().Draw(t, "strict"),
		DNSDomain: pick(t, "DNS domain", []string{"", "internal"}), ClusterIngress: rapid.Bool().Draw(t, "cluster ingress"),
		ExternalIPv4: usually(t, "external IPv4", false, true), NoDefaultDNS: usually(t, "no default DNS", false, true), Shared: usually(t, "shared", false, true),
		DHCPOptions: usually(t, "DHCP options", model.DHCPOptions{}, model.DHCPOptions{
			HostName: true, DomainName: "red.test", SearchDomains: []string{"test"}, NTPServers: addresses[1:2], BootServer: addresses[2], BootFile: "boot",
		}),
		Bandwidth: drawBandwidth(t), GrantedMACs: pick(t, "granted MACs", [][]model.MACRange{nil, {{Start: nestedMACs[0], End: nestedMACs[0]}}}),
		MTU:          usually(t, "mtu", pick(t, "mtu", []int32{1500, 1450, 9000}), 0, 20, 70000),
		DefaultRoute: rapid.Bool().Draw(t, "default route"), DNSes: usually(t, "DNS servers", nil, addresses[1:2], addresses[3:]),
		HostRoutes:   usually(t, "host routes", nil, []model.HostRoute{{Destination: cidrs6[2], Nexthop: addresses6[1]}}),
		IPPool:       usually(t, "pool", model.IPPool{}, model.IPPool{Start: addresses[1], End: vips[0]}),
		FloatingPool: usually(t, "floating pool", model.IPPool{}, floatingPool), DistributedFloatingIPs: rapid.Bool().Draw(t, "distributes"),
	}
	if id == "ext" && rapid.Bool().Draw(t, "has the upstream router") {
		n.CIDR, n.RoutedPrefixes = "172.16.0.0/24", usually(t, "grants", nil, routedBy["r1"])
		n.BlockedPrefixes = usually(t, "blocked", nil, routedBy["r2"], routedBy["r1"])
		n.AllowedPrefixes = drawPrefixes(t)
		n.ClusterPrefixes = drawPrefixes(t)
		n.PhysicalNetwork = usually(t, "node egress", n.PhysicalNetwork, model.NodeEgress)
	}
	if n.Prefix().Addr().Is4() && n.GatewayIP.Is4() && rapid.Bool().Draw(t, "is dual-stack") {
		n.CIDR6, n.IPv6Mode = pick(t, "cidr6", cidrs6), usually(t, "ipv6Mode", "", model.ModeSLAAC, model.ModeExternal)
		n.GatewayIP6 = usually(t, "gateway6", netip.Addr{}, n.CIDR6.Addr().Next().Next())
	}
	if n.Type == model.NetworkVXLAN {
		n.EVPN = usually(t, "evpn", nil, drawEVPN(t, vnis[0]))
	}
	if n.Type.IsTunnel() && usually(t, "plain", false, true) {
		plain := model.PlainNetwork(id, n.MTU)
		plain.Type = n.Type
		plain.SegmentID = n.SegmentID
		plain.Bandwidth = n.Bandwidth
		return plain
	}
	return n
}

func drawRouter(t *rapid.T, name string) *model.Router {
	r := &model.Router{
		Name: name, EnableSNAT: usually(t, "snat", true, false), MAC: usually(t, "mac", model.MAC{2, 0, 0, 0, 1, rapid.Uint8Range(1, 3).Draw(t, "router mac")}, model.MAC{}, mac(t, "a port's mac")),
		Internal: some(t, "internal", networks), Bandwidth: drawBandwidth(t),
		External: &model.External{IPText: usually(t, "ip", "172.16.0.100", "", "172.16.0.101", "x"), NetworkID: usually(t, "ext net", "ext", "", "net-1")},
		Peer:     &model.PeerRouter{IP: usually(t, "peer ip", peer, addresses...), MAC: usually(t, "peer mac", model.MAC{}, mac(t, "peer mac")), Write: usually[uint64](t, "peer write", 0, 1)},
	}
	for _, destination := range some(t, "routes", destinations) {
		r.Routes = append(r.Routes, model.Route{Destination: netip.MustParsePrefix(destination), Nexthop: pick(t, "next hop", addresses[1:4])})
	}
	for _, destination := range some(t, "IPv6 routes", destinations6) {
		r.Routes = append(r.Routes, model.Route{Destination: netip.MustParsePrefix(destination), Nexthop: pick(t, "next hop", addresses6[1:])})
	}
	for i := range r.Routes {
		r.Routes[i].RouteExternal = rapid.Bool().Draw(t, "routed behind a VM")
	}
	r.Peerings = usually(t, "peerings", nil, drawPeerings(t, name))
	r.EVPN = usually(t, "evpn", nil, drawEVPN(t, vnis[1]))
	r.RouteExternal6 = rapid.Bool().Draw(t, "routes IPv6")
	r.RouteExternal = rapid.Bool().Draw(t, "routes without NAT")
	r.External.IP6 = usually(t, "ip6", netip.Addr{}, addresses6...)
	r.Peer.IP6 = usually(t, "peer ip6", netip.Addr{}, addresses6[3], netip.MustParseAddr("fe80::1"))
	r.External = usually(t, "external", r.External, nil)
	r.Peer = usually(t, "peer", r.Peer, nil)
	if rapid.Bool().Draw(t, "described") {
		r.Description = new(string)
	}
	return r
}

// routedBy are disjoint prefixes, as the leader decides them. The second is a part of a widened network.
var routedBy = map[string][]netip.Prefix{
	"r1": {netip.MustParsePrefix("10.0.0.0/24"), cidrs6[0]}, "r2": {netip.MustParsePrefix("10.0.1.0/25"), cidrs6[1]},
}

func drawStatus(t *rapid.T, router string) *model.RouterStatus {
	return &model.RouterStatus{
		Name: router, Gateway: usually(t, "gateway", pick(t, "gateway", hostnames[:3]), "w2", "", "gone"), PeerIP: usually(t, "peer ip", peer, addresses...),
		PeerMAC: usually(t, "peer mac", mac(t, "peer mac"), model.MAC{}), Zone: usually[uint16](t, "zone", 1, 0, 2, 8192), PeerWrite: usually[uint64](t, "peer write", 0, 1),
		Routed:       routedBy[router],
		Moves:        usually[uint64](t, "moves", 0, 1),
		OtherPorts:   usually(t, "other ports", nil, []model.OtherPort{{VM: netip.AddrPortFrom(addresses[1], 5000), Far: netip.AddrPortFrom(peer, 443), Port: usually[uint16](t, "other port", 5001, 5002), Moves: pick(t, "moves", []uint64{0, 1}), UDP: pick(t, "udp", []bool{false, true})}}),
		CombinedZone: usually[uint16](t, "combined zone", 0, 3),
	}
}

func drawPort(t *rapid.T, mac model.MAC) *model.Port {
	return &model.Port{
		MAC: mac, NetworkID: pick(t, "network", networks),
		IP:       usually(t, "ip", pick(t, "ip", addresses[1:3]), addresses...),
		IP6:      usually(t, "ip6", netip.Addr{}, addresses6...),
		IPGiven:  rapid.Bool().Draw(t, "address is allocated"),
		DeviceID: usually(t, "device", pick(t, "worker", []model.DeviceID{bridges["w1"][0], bridges["w2"][0], ""}), devices...),
		Written:  model.Written{Origin: drawOrigin(t, model.KindPort)},
		VMName:   pick(t, "vm", vmNames),

		Incarnation:      usually[uint32](t, "incarnation", 0, 1),
		SecurityGroups:   some(t, "groups", securityGroups),
		FirewallPolicies: usually(t, "policies", nil, firewallPolicies[:1], firewallPolicies),
		Labels:           drawLabels(t),
		AllowedAddresses: drawPrefixes(t),
		AllowedMACs:      drawAllowedMACs(t, mac),
		InterfaceIDs:     usually(t, "interface ids", nil, []string{"pod/net1"}),
		Bandwidth:        drawBandwidth(t),
	}
}

func drawHoldDown(t *rapid.T) *model.HoldDown {
	h := &model.HoldDown{Holder: pick(t, "network", networks), Life: 1}
	switch pick(t, "held", []string{"VLAN", "address", "segment"}) {
	case "VLAN":
		h.Identifier = "VLAN " + pick(t, "segment", segments)
		h.Name = pick(t, "name", networks)
		h.PhysicalNetwork = pick(t, "physical network", []string{"ext", ""})
		h.Strict = rapid.Bool().Draw(t, "strict")
	case "address":
		h.Identifier = netid.Address(netip.AddrFrom4([4]byte{172, 16, 0, pick(t, "host", []byte{100, 150})})).String()
		h.Holder = "f1"
		h.Name = "ext"
		h.Router = pick(t, "router", routers)
	default:
		h.Identifier = "segment " + pick(t, "segment", segments)
	}
	return h
}

// drawOrigin draws who has written an object: REST, one of ONOS's kinds, or a team.
func drawOrigin(t *rapid.T, kind model.Kind) model.Origin {
	if kind == model.KindPort {
		return pick(t, "origin", []model.Origin{{}, {Kind: "VirtualMachine", UID: "1", Namespace: "a", Name: "vm"}, {Kind: "VirtualMachine", UID: "2", Namespace: "b", Name: "vm"}})
	}
	const teams = "Network.kvnet.io"
	return usually(t, "origin", model.Origin{}, model.Origin{Kind: teams, Namespace: "a", Name: "x"}, model.Origin{Kind: teams, Namespace: "b"}, model.Origin{Kind: "VirtualRouter"})
}

func drawObject(t *rapid.T) model.Object {
	switch rapid.IntRange(0, 21).Draw(t, "kind") {
	case 20, 21:
		return drawEVPNRoute(t)
	case 19:
		return drawFirewallPolicy(t, pick(t, "policy", firewallPolicies))
	case 18:
		return drawHoldDown(t)
	case 15:
		return drawSecurityGroup(t, pick(t, "group", securityGroups))
	case 16:
		return drawPolicy(t)
	case 17:
		return drawNetworkStatus(t, pick(t, "network", networks))
	case 0:
		return drawNode(t, pick(t, "hostname", hostnames))
	case 1:
		return drawNetwork(t, pick(t, "network", networks))
	case 2, 3:
		return drawRouter(t, pick(t, "router", routers))
	case 4:
		return drawStatus(t, pick(t, "router", routers))
	case 5, 6:
		return drawPort(t, mac(t, "port"))
	case 7, 8, 9:
		return drawBalancer(t, pick(t, "balancer", balancers))
	case 10:
		return drawBalancerStatus(t, pick(t, "balancer", balancers))
	case 12:
		port := mac(t, "port")
		return drawPortStatus(t, port, &model.Network{ID: pick(t, "network", networks), Type: pick(t, "type", model.NetworkTypes), SegmentID: pick(t, "segment", segments)})
	case 11:
		return drawNodeStatus(t, pick(t, "hostname", hostnames))
	}
	if rapid.Bool().Draw(t, "shares") {
		return drawSharingFloatingIP(t, pick(t, "fip", []string{"f1", "f2", "f3", "f4"}))
	}
	return &model.FloatingIP{
		ID: pick(t, "fip", []string{"f1", "f2"}), RouterName: pick(t, "router", routers), VMName: new(pick(t, "vm", vmNames)),
		FloatingIP: usually(t, "ip", netip.MustParseAddr("172.16.0.150"), append(addresses, floatingPool.Start)...), FixedIP: pick(t, "fixed", slices.Concat(vips, addresses)),
		UseGatewayMAC: rapid.Bool().Draw(t, "uses the gateway's MAC"), NetworkName: pick(t, "network", networks),
	}
}

// drawSharingFloatingIP mostly gives it the address that routers usually have.
func drawSharingFloatingIP(t *rapid.T, id string) *model.FloatingIP {
	return &model.FloatingIP{
		ID: id, RouterName: pick(t, "router", routers), ShareAddress: true,
		FloatingIP: usually(t, "ip", netip.MustParseAddr("172.16.0.100"), netip.MustParseAddr("172.16.0.150")), FixedIP: pick(t, "fixed", vips),
	}
}

func drawBalancer(t *rapid.T, name string) *model.LoadBalancer {
	lb := &model.LoadBalancer{Name: name, NetworkID: pick(t, "network", networks), VIP: usually(t, "vip", pick(t, "vip", vips), addresses...)}
	for _, a := range addresses[1:] {
		if rapid.Bool().Draw(t, "member") {
			lb.Members = append(lb.Members, a)
		}
	}
	for range rapid.IntRange(0, 3).Draw(t, "rules") {
		r := model.LoadBalancerRule{Protocol: usually(t, "protocol", "TCP", "udp", "ICMP", "", "SCTP")}
		if min := rapid.Int32Range(-1, 8).Draw(t, "from"); min > 0 {
			max := rapid.Int32Range(0, 9).Draw(t, "to")
			r.PortRangeMin, r.PortRangeMax = &min, &max
		}
		if r.PortRangeMin != nil && *r.PortRangeMin == *r.PortRangeMax {
			r.TargetPort = pick(t, "target port", []*int32{nil, new(10 + *r.PortRangeMin)})
		}
		lb.Rules = append(lb.Rules, r)
	}
	lb.VIP6 = pick(t, "vip6", []netip.Addr{{}, model.DerivedVIP6, netip.MustParseAddr("fd00::200")})
	lb.SessionAffinity = pick(t, "affinity", []int32{0, 0, 60})
	lb.PreserveClientAddress = rapid.Bool().Draw(t, "preserves client addresses")
	lb.SourceRanges = usually(t, "source ranges", nil, drawPrefixes(t))
	lb.Instances = usually(t, "instances", nil, map[netip.Addr]string{addresses[1]: "1"})
	if how := usually(t, "health check", model.CheckTCP, "", model.CheckPing, model.CheckHTTP); how != "" {
		lb.HealthCheck = &model.HealthCheck{Type: how, Port: usually[*int32](t, "port", nil, new(int32(8)))}
		if how == model.CheckHTTP {
			two := new(int32(2))
			lb.HealthCheck = &model.HealthCheck{Type: how, Path: new("/up"), Interval: two, Timeout: two, HealthyAfter: two, UnhealthyAfter: two}
		}
	}
	return lb
}

func drawBalancerStatus(t *rapid.T, name string) *model.LoadBalancerStatus {
	st := &model.LoadBalancerStatus{Name: name, GroupID: usually[uint32](t, "group", flow.GroupIDMin+1, 0, flow.GroupIDMin+2)}
	for _, a := range addresses[1:] {
		st.Health = append(st.Health, model.MemberHealth{
			IP: a, State: usually(t, "health", model.MemberUp, model.MemberDown, model.MemberUnknown),
			Instance: usually(t, "instance", "", "1"), Passed: rapid.Bool().Draw(t, "has passed"), Draining: rapid.Bool().Draw(t, "draining"),
		})
	}
	st.Members = rapid.SliceOfNDistinct(rapid.SampledFrom(addresses[1:]), 0, 3, rapid.ID[netip.Addr]).Draw(t, "members")
	st.RankedByAge = rapid.Bool().Draw(t, "ranked by age")
	st.HasPreserved = rapid.Bool().Draw(t, "has preserved")
	return st
}

// populate writes one object for each of the most important keys.
func (w *world) populate() {
	for _, h := range hostnames {
		w.write(withOrigin(w.t, drawNode(w.t, h)))
		w.write(drawNodeStatus(w.t, h))
	}
	for _, id := range networks {
		w.write(withOrigin(w.t, drawNetwork(w.t, id)))
		w.write(drawNetworkStatus(w.t, id))
	}
	w.write(drawPolicy(w.t))
	for _, id := range securityGroups {
		w.write(withOrigin(w.t, drawSecurityGroup(w.t, id)))
	}
	for _, name := range some(w.t, "policies", firewallPolicies) {
		w.write(withOrigin(w.t, drawFirewallPolicy(w.t, name)))
	}
	for _, name := range routers {
		w.write(withOrigin(w.t, drawRouter(w.t, name)))
		w.write(drawStatus(w.t, name))
	}
	for _, name := range balancers {
		w.write(drawBalancer(w.t, name))
		w.write(drawBalancerStatus(w.t, name))
	}
	for i := range 4 {
		p := drawPort(w.t, model.MAC{2, 0, 0, 0, 0, byte(i + 1)})
		w.write(p)
		if usually(w.t, "has a status", true, false) {
			w.write(drawPortStatus(w.t, p.MAC, w.db.Snapshot().Network(p.NetworkID)))
		}
		if i < 2 {
			w.write(&model.FloatingIP{
				ID: fmt.Sprint("f", i+1), RouterName: pick(w.t, "router", routers), VMName: new(p.VMName),
				FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, byte(150 + i)}), FixedIP: p.IP,
				UseGatewayMAC: rapid.Bool().Draw(w.t, "uses the gateway's MAC"),
			})
		}
	}
	w.write(drawSharingFloatingIP(w.t, "f3"))
	w.write(withOrigin(w.t, drawSharingFloatingIP(w.t, "f4")))
	if rapid.IntRange(0, 3).Draw(w.t, "workers balance") == 3 {
		w.balanceOnWorkers()
	}
	if rapid.IntRange(0, 3).Draw(w.t, "routers peer") == 3 {
		w.peerRouters()
	}
	if rapid.IntRange(0, 3).Draw(w.t, "a floating IP is distributed") == 3 {
		w.distributeFloatingIP()
	}
	if rapid.IntRange(0, 3).Draw(w.t, "there is a fabric") == 3 {
		w.joinFabric()
	}
}

// balanceOnWorkers rewrites the objects that workers need to balance, which chance rarely brings together.
func (w *world) balanceOnWorkers() {
	for i, id := range networks[1:3] {
		n := drawNetwork(w.t, id)
		n.Type, n.SegmentID, n.CIDR, n.MTU = model.NetworkVXLAN, fmt.Sprint(200+i), cidrs[i], 1450
		n.CIDR6, n.IPv6Mode, n.GatewayIP = usually(w.t, "cidr6", cidrs6[i], netip.Prefix{}), "", n.Prefix().Addr().Next().Next()
		w.write(n)
		p := drawPort(w.t, model.MAC{2, 0, 0, 0, 0, byte(i + 1)})
		p.NetworkID, p.IP = id, addresses[1+i]
		w.write(p)
		w.write(drawPortStatus(w.t, p.MAC, n))
	}
	r, lb := drawRouter(w.t, routers[2]), drawBalancer(w.t, balancers[0]) // that router's name comes first
	r.Internal, lb.NetworkID, lb.VIP, lb.Members = networks[1:3], networks[1], vips[0], addresses[1:2]
	w.write(r)
	w.write(lb)
}

// observe connects or disconnects a switch, or changes one of its ports.
func (w *world) observe() {
	d, _ := pick(w.t, "switch", devices[2:]).DPID()
	port := func() model.SwitchPort {
		return model.SwitchPort{DPID: d, Name: pick(w.t, "port", []string{"int-to-ext", "int-to-tun", "int-to-flt", "tap1"}), Number: uint32(rapid.IntRange(1, 3).Draw(w.t, "number"))}
	}
	sw := w.db.Snapshot().Switch(d)
	switch fate := rapid.IntRange(0, 3).Draw(w.t, "observed"); {
	case sw == nil || !sw.Connected:
		w.db.SwitchConnected(model.Switch{DPID: d}, []model.SwitchPort{port()})
	case fate == 0:
		w.db.SwitchDisconnected(d, "test")
	case fate == 1:
		p := port()
		w.db.SwitchPortRemoved(d, p.Name, p.Number)
	default:
		w.db.SwitchPortChanged(port())
	}
}

// step writes, deletes, or deletes and writes one object, or observes a switch.
func (w *world) step() {
	if rapid.IntRange(0, 7).Draw(w.t, "observes") == 7 {
		w.observe()
		return
	}
	o := withOrigin(w.t, drawObject(w.t))
	if st, ok := o.(*model.PortStatus); ok && usually(w.t, "is about the port's network", true, false) {
		if p := w.db.Snapshot().Port(st.MAC); p != nil && w.db.Snapshot().Network(p.NetworkID) != nil {
			o = drawPortStatus(w.t, p.MAC, w.db.Snapshot().Network(p.NetworkID))
		}
	}
	fate := rapid.IntRange(0, 7).Draw(w.t, "fate")
	if old := w.db.Snapshot().Get(o.Kind(), o.Key()); old != nil && fate >= 5 {
		o = withOneField(w.t, old, o)
	}
	if fate <= 1 {
		w.apply(state.Event{Kind: o.Kind(), Key: o.Key()})
	}
	if fate != 0 {
		w.write(o) // after a deletion it is another life of the object
	}
}

func withOrigin(t *rapid.T, o model.Object) model.Object {
	if written, ok := o.(interface{ WrittenBy() *model.Origin }); ok {
		*written.WrittenBy() = drawOrigin(t, o.Kind())
	}
	return o
}

// withOneField returns a copy of old with one field of next. A change of several fields would hide that
// changes of one of them are not tracked.
func withOneField(t *rapid.T, old, next model.Object) model.Object {
	from := reflect.ValueOf(next).Elem()
	o := copyOf(old)
	i := rapid.IntRange(0, from.NumField()-1).Draw(t, "field")
	reflect.ValueOf(o).Elem().Field(i).Set(from.Field(i))
	return o
}

func copyOf(old model.Object) model.Object {
	o := reflect.New(reflect.TypeOf(old).Elem())
	o.Elem().Set(reflect.ValueOf(old).Elem())
	return o.Interface().(model.Object)
}

// write stores o under its next revision.
func (w *world) write(o model.Object) {
	*o.Revisions() = model.Meta{Created: w.revision + 1, Modified: w.revision + 1}
	if old := w.db.Snapshot().Get(o.Kind(), o.Key()); old != nil {
		o.Revisions().Created = old.Revisions().Created
	}
	if st, ok := o.(*model.RouterStatus); ok {
		if r := w.db.Snapshot().Router(st.Name); r != nil {
			st.Life = usually(w.t, "life", r.Created, 0)
		}
	}
	if h, ok := o.(*model.HoldDown); ok {
		if r := w.db.Snapshot().Router(h.Router); r != nil {
			h.RouterLife = usually(w.t, "life", r.Created, 0)
		}
	}
	if st, ok := o.(*model.NodeStatus); ok {
		if n := w.db.Snapshot().Node(st.Hostname); n != nil {
			st.Life = usually(w.t, "life", n.Created, 0)
		}
	}
	if st, ok := o.(*model.LoadBalancerStatus); ok {
		if lb := w.db.Snapshot().LoadBalancer(st.Name); lb != nil {
			st.Life = usually(w.t, "life", lb.Created, 0)
		}
	}
	if st, ok := o.(*model.NetworkStatus); ok {
		if n := w.db.Snapshot().Network(st.ID); n != nil {
			st.Life = usually(w.t, "life", n.Created, 0)
		}
	}
	if st, ok := o.(*model.PortStatus); ok {
		if p := w.db.Snapshot().Port(st.MAC); p != nil {
			st.Life = usually(w.t, "life", p.Created, 0)
		}
	}
	w.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
}

func (w *world) apply(e state.Event) {
	w.revision++
	if err := w.db.Apply(w.revision, []state.Event{e}); err != nil {
		w.t.Fatal(err)
	}
}

func TestRulesFollowAnyOrderOfChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		defer w.follower.Close()
		w.populate()
		w.follower.Update()
		for range rapid.IntRange(1, 60).Draw(t, "rounds") {
			for range rapid.IntRange(1, 3).Draw(t, "changes at once") {
				w.step()
			}
			w.follower.Update()
			if want := handlertest.FromScratch(w.db.Snapshot().View, all.Handlers()...); !maps.Equal(w.follower.Sets, want) {
				t.Fatal(difference(w.follower.Sets, want))
			}
		}
	})
}

func difference(got, want map[flow.Owner]string) string {
	var b strings.Builder
	for _, o := range slices.Sorted(maps.Keys(want)) {
		if got[o] != want[o] {
			fmt.Fprintf(&b, "%s has\n%s\nbut computed from the final state\n%s\n", o, got[o], want[o])
		}
	}
	for _, o := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[o]; !ok {
			fmt.Fprintf(&b, "%s exists no longer but has\n%s\n", o, got[o])
		}
	}
	return b.String()
}

func TestEveryRuleOfARandomStateIsValidAndSaidOnceByItsOwner(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		defer w.follower.Close()
		w.populate()
		for range 20 {
			w.step()
		}
		given := map[flow.Owner]bool{}
		desired.Compute(w.db.Snapshot().View, func(o flow.Owner, set flow.Set) {
			if given[o] {
				t.Fatalf("two objects give rules to %s", o)
			}
			given[o] = true
			seen := map[string]bool{}
			for _, r := range set.Rules {
				if err := r.Validate(); err != nil || r.Switch == 0 {
					t.Fatalf("%s: switch %s: %v", o, r.Switch, err)
				}
				if m := r.Match; (m.NDTarget.IsValid() || m.NDLinkAddress != flow.OptMAC{}) && !m.ICMPCode.Set {
					t.Fatalf("%s: without an ICMP code, the kernel datapath ignores the neighbour discovery fields of %s", o, r)
				}
				key := fmt.Sprint(r.Switch, r.Key())
				if seen[key] {
					t.Fatalf("%s says %s twice", o, r)
				}
				seen[key] = true
			}
			for _, g := range set.Groups {
				if err := g.Validate(); err != nil || g.Switch == 0 {
					t.Fatalf("%s: switch %s: %v", o, g.Switch, err)
				}
			}
		}, all.Handlers()...)
	})
}

// What kvnet describe shows of all objects together is all rules.
func TestEveryOwnerExistsForAnObject(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		defer w.follower.Close()
		w.populate()
		w.write(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
		w.write(&model.SecurityGroup{ID: "a/b"})
		db := w.db.Snapshot().View
		desired.Compute(db, func(o flow.Owner, _ flow.Set) {
			for _, kind := range model.WantedKinds {
				if slices.ContainsFunc(db.Keys(kind), func(key string) bool { return all.OwnersOf(kind, key)(o) }) {
					return
				}
			}
			t.Fatalf("no object has %s", o)
		}, all.Handlers()...)
	})
}
