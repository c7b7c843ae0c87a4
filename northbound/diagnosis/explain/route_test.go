package explain

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
)

// routedSite is a site whose VM b is in a second tunnel network m, and whose router has SNAT.
func routedSite() *site {
	s := newSite(model.NetworkVXLAN)
	s.b.NetworkID, s.bound[1].NetworkID, s.b.IP = "m", "m", ip(10, 0, 2, 12)
	s.router.Internal = []string{"n", "m"}
	s.add(&model.Network{ID: "m", Type: model.NetworkVXLAN, SegmentID: "102", Strict: true, DedicatedBridge: new(false), CIDR: "10.0.2.0/24", GatewayIP: ip(10, 0, 2, 1)},
		&model.NetworkStatus{ID: "m", Life: 1, Zone: 50002}, &model.Network{ID: "ext", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24", GatewayIP: ip(172, 16, 0, 1)})
	s.nodes["gw"].GatewayBridgeName = new("wan")
	connect(s.router, s.status, "172.16.0.100")
	return s
}

func connect(r *model.Router, st *model.RouterStatus, snat string) {
	st.PeerIP, st.PeerMAC = ip(172, 16, 0, 1), model.MAC{0x52, 0x54, 0, 0, 0, 1}
	r.EnableSNAT, r.External, r.Peer = true, &model.External{IPText: snat, NetworkID: "ext"}, &model.PeerRouter{IP: st.PeerIP}
}

func TestTraceFollowsARouter(t *testing.T) {
	floating := func(s *site, router string) {
		s.add(&model.FloatingIP{ID: "f", RouterName: router, FloatingIP: ip(172, 16, 0, 12), VMName: new("b"), FixedIP: s.b.IP})
	}
	via := func(hop netip.Addr) func(*site) {
		return func(s *site) {
			s.router.Routes = []model.Route{route("192.168.1.0/24", hop)}
			s.b.AllowedAddresses = []netip.Prefix{s.router.Routes[0].Destination}
		}
	}
	routed := func(s *site) {
		s.router.RouteExternal, s.router.EnableSNAT, s.status.Routed = true, false, []netip.Prefix{netip.MustParsePrefix("10.0.2.0/24")}
	}
	noGateway := func(s *site) { s.status.Gateway = "" }
	balanced := func(s *site) {
		noGateway(s)
		s.add(&model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 100), Members: []netip.Addr{s.b.IP},
			Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80)), TargetPort: new(int32(8080))}}},
			&model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin})
	}
	for _, c := range []struct {
		name     string
		change   func(*site)
		from, to string
		works    bool
		want     string
	}{
		{"without a gateway", noGateway, "a", "b", true, "route: routes it for router r to VM b, decrements the TTL"},
		{"an unused address without a gateway", noGateway, "a", "10.0.2.99", false, "no port of network m has address 10.0.2.99"},
		{"outside without a gateway", noGateway, "a", "203.0.113.5", false, "router r has no gateway"},
		{"the client's worker chooses", balanced, "a", "lb", true, "balance: routes it to member VM b, still with the VIP"},
		{"the member's worker translates", balanced, "a", "lb", true, "balance: translates the VIP of load balancer lb to 10.0.2.12:8080"},
		{"a member is its own client", func(s *site) {
			balanced(s)
			lb, _ := s.objects[len(s.objects)-2].(*model.LoadBalancer)
			lb.PreserveClientAddress = true
		}, "b", "lb", true, "the member connects to itself, so the source changes to 10.0.2.1:"},
		{"a load balancer with another MTU", func(s *site) { balanced(s); s.setMTU("m", 9000) }, "a", "lb", false, "load balancer lb needs one for this packet"},
		{"outside", func(*site) {}, "a", "203.0.113.5", true, "the next hop is the upstream router"},
		{"out without NAT", routed, "b", "203.0.113.5", true, "routes 10.0.2.0/24 to the external network without NAT"},
		{"in without NAT", routed, "outside", "b", true, "accepts it for the routed prefix 10.0.2.0/24"},
		{"a network that is not routed", routed, "a", "203.0.113.5", false, "router r does not route 10.0.1.11"},
		{"a routed VM to its router's floating IP", func(s *site) {
			routed(s)
			s.add(&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: ip(172, 16, 0, 12), VMName: new("a"), FixedIP: s.a.IP})
		}, "b", "f", true, "so SNAT applies"},
		{"smaller MTU", func(s *site) { s.network.MTU = 1400; s.setMTU("m", 9000) }, "b", "a", true, "fits the next network's MTU of 1400"},
		{"external host", func(s *site) { floating(s, "r") }, "b", "172.16.0.50", true, "for a host in the external network"},
		{"from an external host", func(s *site) { floating(s, "r") }, "172.16.0.50", "b", true, "arrives at VM b"},
		{"floating IP of the same gateway", func(s *site) { floating(s, "r") }, "a", "f", true, "loops it back"},
		{"floating IP of another gateway", func(s *site) {
			s.router.Internal = []string{"n"}
			r, st := &model.Router{Name: "s", MAC: model.MAC{0xfa, 0, 0, 0, 0, 2}, Internal: []string{"m"}}, &model.RouterStatus{Name: "s", Life: 1, Gateway: "gw2", Zone: 2}
			connect(r, st, "172.16.0.101")
			s.add(r, st, &model.Node{Hostname: "gw2", Type: model.NodeGateway, DataIP: ip(192, 0, 2, 9), IntegrationBridge: device(0xa9), TunnelBridge: device(0xb9), GatewayBridgeName: new("wan")})
			floating(s, "s")
		}, "a", "f", true, "goes via physical network wan to br-int of gw2"},
		{"outside the source ranges", func(s *site) {
			s.add(&model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 100), Members: []netip.Addr{s.b.IP},
				Rules:        []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}},
				SourceRanges: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}},
				&model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin})
		}, "a", "10.0.2.100", false, "10.0.1.11 is in none of the sourceRanges of load balancer lb"},
		{"route through a VM", via(ip(10, 0, 2, 12)), "a", "192.168.1.5", true, "to VM b by the static route to 192.168.1.0/24 via 10.0.2.12"},
		{"from behind a VM", via(ip(10, 0, 2, 12)), "192.168.1.5", "a", true, "interface tap-b is bound to VM b"},
		{"from behind a VM to the outside", via(ip(10, 0, 2, 12)), "192.168.1.5", "203.0.113.5", true, "changes the source to 172.16.0.100"},
		{"route through an external host", via(ip(172, 16, 0, 50)), "a", "192.168.1.5", true, "follows the static route to 192.168.1.0/24 via 172.16.0.50"},
		{"route without its next hop", via(ip(10, 0, 2, 99)), "a", "192.168.1.5", false, "via 10.0.2.99, but no port of network m has address 10.0.2.99"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := routedSite()
			c.change(s)
			got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: c.from, To: c.to, Protocol: model.ProtocolTCP, Port: 80})
			var text []string
			for _, step := range got.Request.Steps {
				if !step.Minor {
					text = append(text, step.Does)
				}
			}
			all := strings.Join(append(text, got.Request.End), "\n")
			if err != nil || got.Works != c.works || !strings.Contains(all, c.want) {
				t.Errorf("works %t, error %v, want %t and %q in\n%s\nthe answer: %s", got.Works, err, c.works, c.want, all, cmp.Or(got.Answer, &api.Way{}).End)
			}
		})
	}
}

func TestTraceSaysWhoAnnouncesTheRouteToAFloatingIP(t *testing.T) {
	for address, want := range map[netip.Addr]string{
		ip(198, 18, 0, 1): "The trace assumes that 198.18.0.1 is routed to 172.16.0.100 in the external network. " +
			"Server s1 announces that route to BGP peer 172.16.0.1. Server s1 cannot announce that route to BGP peer 172.16.0.2: it is connecting.",
		ip(198, 18, 0, 2): "The trace assumes that the upstream router reaches 198.18.0.2, although it gets no route: " +
			"198.18.0.2 is outside the cidr and the floatingPool of network ext.",
		ip(172, 16, 0, 12): "",
	} {
		s := routedSite()
		for _, o := range s.objects {
			if n, ok := o.(*model.Network); ok && n.ID == "ext" {
				n.FloatingPool = model.IPPool{Start: ip(198, 18, 0, 1), End: ip(198, 18, 0, 1)}
			}
		}
		s.add(&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: address, VMName: new("b"), FixedIP: s.b.IP})
		sources := s.sources(t)
		sources.BGPPeerings = []model.BGPPeering{
			{Server: "s1", Peer: ip(172, 16, 0, 1), Networks: model.BGPNetworks{"ext"}},
			{Server: "s1", Peer: ip(172, 16, 0, 2), Networks: model.BGPNetworks{"ext"}, Down: "it is connecting"},
			{Server: "s1", Peer: ip(172, 16, 0, 3), Networks: model.BGPNetworks{"other"}},
		}
		got, err := Trace(t.Context(), sources, api.TraceQuery{From: "outside", To: "f", Protocol: model.ProtocolICMP})
		notes := slices.DeleteFunc(got.Notes, func(note string) bool { return !strings.Contains(note, "route") })
		if err != nil || !got.Works || strings.Join(notes, " ") != want {
			t.Errorf("%s: works %t, error %v, notes %q", address, got.Works, err, notes)
		}
	}
}

func (s *site) setMTU(network string, mtu int32) {
	for _, o := range s.objects {
		if n, ok := o.(*model.Network); ok && n.ID == network {
			n.MTU = mtu
		}
	}
}

func TestASharedRuleIsShownWithThePacketsOwnRouter(t *testing.T) {
	s := routedSite()
	s.add(&model.Router{Name: "other", MAC: model.MAC{0xfa, 0, 0, 0, 0, 2}, Internal: []string{"x", "y"}}, &model.RouterStatus{Name: "other", Life: 1, Gateway: "gw", Zone: 2})
	for i, id := range []string{"x", "y"} {
		mac := model.MAC{2, 0, 0, 0, 2, byte(i)}
		s.add(&model.Network{ID: id, Type: model.NetworkVXLAN, SegmentID: []string{"201", "202"}[i], DedicatedBridge: new(false), CIDR: ip(10, 1, i, 0).String() + "/24", GatewayIP: ip(10, 1, i, 1)},
			&model.NetworkStatus{ID: id, Life: 1, Zone: uint16(50010 + i)}, &model.Port{VMName: id, NetworkID: id, MAC: mac, IP: ip(10, 1, i, 5)},
			&model.PortStatus{MAC: mac, Life: 1, NetworkID: id, DeviceID: device(0xa1 + i), Interface: "tap-" + id, Bridge: model.BridgeIntegration})
	}
	got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: "b", Protocol: model.ProtocolICMP})
	i := slices.IndexFunc(got.Request.Steps, func(s api.Step) bool { return s.Table != nil && *s.Table == flow.TableRouteMember })
	if err != nil || i < 0 || got.Request.Steps[i].Owner != "routing/r/workers" {
		t.Errorf("%+v, %v", got.Request, err)
	}
}
