package handlers_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// withRouting adds what a router does besides translation: a second tunnel network with a smaller MTU, static
// routes through a VM and through a host of the external network, and an external network with a smaller MTU.
func withRouting(l *handlertest.Lab) {
	vx2 := handlertest.Network(model.NetworkGENEVE, "vx2", "5002", "192.168.22.0/24")
	vx2.MTU = 1400
	l.Put(vx2, handlertest.Port(0x71, "vx2", "192.168.22.71", "cc"))
	vx3 := handlertest.Network(model.NetworkVXLAN, "vx3", "5003", "192.168.32.0/24") // its clients are balanced on workers
	l.Put(vx3, handlertest.Port(0x81, "vx3", "192.168.32.81", "cc"))
	for id, mtu := range map[string]int32{"vx1": 1450, "vx3": 1450, "ext": 1500, "vlan1": 9000, "ext-vlan": 1500} {
		put(l, l.DB.Snapshot().Network(id), func(n *model.Network) { n.MTU = mtu })
	}
	l.Edit("r3", func(r *model.Router) {
		r.Internal = []string{"vx1", "vx2", "vx3"}
		r.Routes = []model.Route{
			{Destination: netip.MustParsePrefix("10.8.0.0/16"), Nexthop: netip.MustParseAddr("192.168.12.53")},
			{Destination: netip.MustParsePrefix("198.51.100.0/24"), Nexthop: netip.MustParseAddr("172.16.0.2")},
		}
	})
}

// pageState is the example of docs/develop/pipeline.md without a policy, and with learning bridges.
func pageState(t *testing.T) *handlertest.Lab {
	l := handlertest.New(t)
	gw1 := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw1.PhysIntfs = []model.PhysicalIntf{{Network: "external", PhysBridge: model.DeviceID(model.DPID(0xe1).String())}, {Network: "flt"}}
	w1 := handlertest.Node(model.NodeWorker, "w1", 11)
	w1.PhysIntfs = []model.PhysicalIntf{{Network: "flt"}}
	w2 := handlertest.Node(model.NodeWorker, "w2", 12)
	w2.PhysIntfs = w1.PhysIntfs
	l.Put(gw1, handlertest.Node(model.NodeGateway, "gw2", 2), w1, w2)
	l.Put(&model.NodeStatus{Hostname: "gw2", ExternalMAC: model.MAC{0xfe, 0, 0, 0, 0, 3}, Life: 1})
	l.Put(
		handlertest.Network(model.NetworkFLAT, "ext", "", "172.16.0.0/24"),
		handlertest.Network(model.NetworkVLAN, "ext-vlan", "100", "172.17.0.0/24"),
		handlertest.Network(model.NetworkFLAT, "flat1", "", "192.168.10.0/24"),
		handlertest.Network(model.NetworkFLAT, "flat2", "", "192.168.20.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan1", "101", "192.168.11.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan2", "102", "192.168.21.0/24"),
		handlertest.Network("VXLAN", "vx1", "5001", "192.168.12.0/24"),
		handlertest.Port(0x31, "flat1", "192.168.10.31", "cb"), handlertest.Port(0x32, "flat1", "192.168.10.32", "cc"),
		handlertest.Port(0x41, "vlan1", "192.168.11.41", "cb"), handlertest.Port(0x42, "vlan1", "192.168.11.42", "cc"),
		handlertest.Port(0x51, "vx1", "192.168.12.51", "cb"), handlertest.Port(0x53, "vx1", "192.168.12.53", "cc"), handlertest.Port(0x61, "flat2", "192.168.20.61", "cb"),
	)
	vm1 := handlertest.Port(0x31, "flat1", "192.168.10.31", "cb")
	vm1.VMName = "vm1"
	l.Put(vm1)
	for i, r := range []struct {
		gateway, network, ip, peer string
		mac                        model.MAC
		internal                   []string
	}{
		{"gw1", "ext", "172.16.0.100", "172.16.0.1", handlertest.PeerMAC, []string{"flat1"}},
		{"gw1", "ext-vlan", "172.17.0.100", "172.17.0.1", model.MAC{0x52, 0x54, 0, 0xaa, 0xbb, 0x64}, []string{"vlan1"}},
		{"gw2", "ext", "172.16.0.102", "172.16.0.1", handlertest.PeerMAC, []string{"vx1"}},
		{"gw1", "ext", "172.16.0.104", "172.16.0.1", handlertest.PeerMAC, []string{"flat2", "vlan2"}},
	} {
		router := handlertest.Router(fmt.Sprintf("r%d", i+1), r.internal...)
		router.MAC[5] = byte(0x0a + i)
		router.External = &model.External{IPText: r.ip, NetworkID: r.network}
		router.Peer = &model.PeerRouter{IP: netip.MustParseAddr(r.peer)}
		l.Put(router)
		l.Decide(router.Name, func(s *model.RouterStatus) {
			s.Gateway, s.PeerIP, s.PeerMAC, s.Zone = r.gateway, router.Peer.IP, r.mac, uint16(i+1)
		})
	}
	for i, b := range []struct {
		name, vip, network string
		members            []string
		rules              []model.LoadBalancerRule
	}{
		{"web", "192.168.10.200", "flat1", []string{"192.168.10.31", "192.168.10.32"},
			[]model.LoadBalancerRule{pageRule("TCP", 80, 80), pageRule("UDP", 5000, 5003), {Protocol: "ICMP"}}},
		{"vweb", "192.168.11.200", "vlan1", []string{"192.168.11.41", "192.168.11.42"}, []model.LoadBalancerRule{pageRule("TCP", 80, 80)}},
		{"xweb", "192.168.12.200", "vx1", []string{"192.168.12.51"}, []model.LoadBalancerRule{pageRule("TCP", 80, 80)}},
		{"twin", "192.168.10.200", "flat2", []string{"192.168.20.61"}, []model.LoadBalancerRule{pageRule("TCP", 80, 80)}},
	} {
		lb := &model.LoadBalancer{Name: b.name, VIP: netip.MustParseAddr(b.vip), NetworkID: b.network, Rules: b.rules}
		for _, m := range b.members {
			lb.Members = append(lb.Members, netip.MustParseAddr(m))
		}
		l.Put(lb)
		l.Put(&model.LoadBalancerStatus{Name: b.name, Life: lb.Created, GroupID: flow.GroupIDMin + uint32(i), Members: lb.Members})
	}
	l.Put(
		&model.FloatingIP{ID: "f1", RouterName: "r1", NetworkName: "ext", FloatingIP: netip.MustParseAddr("172.16.0.150"), FixedIP: netip.MustParseAddr("192.168.10.200")},
		&model.FloatingIP{ID: "f2", RouterName: "r2", NetworkName: "ext-vlan", FloatingIP: netip.MustParseAddr("172.17.0.150"), FixedIP: netip.MustParseAddr("192.168.11.200")},
		&model.FloatingIP{ID: "f3", RouterName: "r1", NetworkName: "ext", FloatingIP: netip.MustParseAddr("172.16.0.151"), FixedIP: vm1.IP, VMName: &vm1.VMName},
	)
	return l
}

func pageRule(protocol string, min, max int32) model.LoadBalancerRule {
	return model.LoadBalancerRule{Protocol: protocol, PortRangeMin: &min, PortRangeMax: &max}
}

// guardedPageState is the whole example: with security groups, a firewall policy, port security, bound ports on w1, a virtual
// address, a health check, a live migration, routing on workers and static routes.
func guardedPageState(t *testing.T) *handlertest.Lab {
	l := pageState(t)
	withRouting(l)
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true, LeaseTimes: model.LeaseTimes{Lease: 30 * 24 * time.Hour, Renew: time.Hour}})
	snap, virtual := l.DB.Snapshot(), netip.MustParseAddr("192.168.10.100")
	for i, id := range []string{"flat1", "flat2", "vlan1", "vlan2", "vx1", "vx2", "vx3"} {
		l.Put(&model.NetworkStatus{ID: id, Life: snap.Network(id).Created, Zone: model.ZoneNetworks + uint16(i)})
	}
	l.Put(&model.SecurityGroup{ID: "web", Name: "web", Rules: []model.SecurityGroupRule{
		{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))},
		{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(22)), PortRangeMax: new(int32(22)), RemoteIPPrefix: netip.MustParsePrefix("203.0.113.0/24")},
		{Direction: "ingress", Protocol: new("112"), RemoteGroupID: new("web")},
		{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(443)), PortRangeMax: new(int32(443)), Cluster: true},
		{Direction: "egress"},
	}})
	l.Put(&model.FirewallPolicy{
		Name: "no-smtp", Priority: 100, Action: model.FirewallDeny, Networks: []string{"vlan1"}, Log: model.LogDenied,
		Rules: []model.FirewallRule{{Direction: "egress", Protocol: "TCP", PortRangeMin: new(int32(25))}},
	})
	for p := range snap.Ports() {
		with := *p
		if with.IP == netip.MustParseAddr("192.168.10.31") {
			with.SecurityGroups, with.AllowedAddresses = []string{"web"}, []netip.Prefix{flow.Host(virtual)}
		}
		l.Put(&with)
	}
	put(l, snap.LoadBalancer("web"), func(lb *model.LoadBalancer) {
		lb.HealthCheck = &model.HealthCheck{Type: model.CheckTCP, Port: new(int32(80))}
	})

	put(l, snap.LoadBalancer("xweb"), func(lb *model.LoadBalancer) { lb.PreserveClientAddress, lb.VIP6 = true, model.DerivedVIP6 })
	put(l, snap.Network("vx1"), func(n *model.Network) { n.CIDR6 = netip.MustParsePrefix("2001:db8:12::/64") })
	put(l, snap.Network("flat2"), func(n *model.Network) { n.CIDR6 = netip.MustParsePrefix("2001:db8:20::/64") })
	put(l, snap.Network("flat1"), func(n *model.Network) {
		n.ClusterIngress = true
		n.DNSDomain = "internal"
	})
	put(l, l.DB.Snapshot().NetworkStatus("flat1"), func(st *model.NetworkStatus) {
		st.DNS = &model.DNSStatus{Servers: []netip.Addr{netip.MustParseAddr("192.0.2.53")}}
	})

	l.Put(handlertest.Port(0x52, "vx1", "192.168.12.52", "cb"))
	l.KnowInterfaces("w1", model.UnboundInterface{Name: "veth61", Bridge: model.BridgeIntegration})
	for n, bridge := range map[string]string{"31": model.BridgeIntegration, "41": model.BridgeIntegration, "51": model.TenantBridge(5001), "52": model.BridgeIntegration} {
		l.Bind("fa:16:3e:00:00:"+n, "tap"+n, bridge)
	}
	l.EditStatus("fa:16:3e:00:00:31", func(st *model.PortStatus) {
		st.VirtualIPs = []netip.Addr{virtual}
		st.ClusterIngress = "pod31"
	})
	l.EditStatus("fa:16:3e:00:00:53", func(st *model.PortStatus) {
		st.Targets = []model.Plug{{DeviceID: snap.Node("w1").IntegrationBridge, Interface: "tap53", Bridge: model.TenantBridge(5001)}}
	})
	return l
}

// plainPageState has a plain network with a port on each of two workers.
func plainPageState(t *testing.T) *handlertest.Lab {
	l := handlertest.New(t)
	n := model.PlainNetwork("lab", 1446)
	n.SegmentID = "4095"
	l.Put(n)
	for i, hostname := range []string{"w1", "w2"} {
		node := handlertest.Node(model.NodeWorker, hostname, byte(i+1))
		p := &model.Port{NetworkID: n.ID, MAC: model.MAC{0xfa, 0x16, 0x3e, 0, 0, byte(i + 1)}, DeviceID: node.IntegrationBridge}
		l.Put(node, p)
		l.KnowInterfaces(hostname)
		l.Bind(p.Key(), "tap1", model.BridgeIntegration)
	}
	return l
}

// evpnPageState has a stretched network whose router is in a VRF, with a VM on each of two workers.
func evpnPageState(t *testing.T) *handlertest.Lab {
	l := handlertest.New(t)
	n := handlertest.Network(model.NetworkVXLAN, "app", "5001", "192.168.12.0/24")
	n.EVPN = &model.EVPN{VNI: 10100}
	r := handlertest.Router("edge", "app")
	r.External, r.Peer, r.EVPN = nil, nil, &model.EVPN{VNI: 15000, CIDRs: []netip.Prefix{netip.MustParsePrefix("10.77.0.0/16")}}
	l.Put(handlertest.Node(model.NodeWorker, "w1", 11), handlertest.Node(model.NodeWorker, "w2", 12), n, r,
		handlertest.Port(0x51, "app", "192.168.12.51", "cb"), handlertest.Port(0x53, "app", "192.168.12.53", "cc"))
	vtep := netip.MustParseAddr("10.2.0.1")
	for _, to := range []model.EVPNDestination{
		{VNI: 10100, VTEP: vtep}, {VNI: 10100, MAC: model.MAC{0x52, 0x54, 0, 0, 0, 1}},
		{VNI: 15000, VTEP: vtep}, {VNI: 15000, Prefix: netip.MustParsePrefix("10.77.0.0/24")},
	} {
		l.Put(&model.EVPNRoute{To: to, NextHop: vtep, Flood: true, RouterMAC: model.MAC{0x52, 0x54, 0, 0, 0, 0xfe}})
	}
	return l
}
