package explain

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
)

// peeredSite is a site whose VM b is in network m of a second router, hub. Both routers have SNAT, and list each other.
type peeredSite struct {
	*site
	hub       *model.Router
	hubStatus *model.RouterStatus
	m         *model.Network
}

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func newPeeredSite() *peeredSite {
	s := &peeredSite{site: routedSite()}
	s.router.Internal = []string{"n"}
	s.hub = &model.Router{Name: "hub", MAC: model.MAC{0xfa, 0, 0, 0, 0, 2}, Internal: []string{"m"}}
	s.hubStatus = &model.RouterStatus{Name: "hub", Life: 1, Gateway: "gw", Zone: 2}
	connect(s.hub, s.hubStatus, "172.16.0.101")
	s.add(s.hub, s.hubStatus)
	for _, o := range s.objects {
		switch o := o.(type) {
		case *model.Network:
			if o.ID == "m" {
				s.m = o
			}
		case *model.SecurityGroup:
			for _, rule := range o.Rules {
				rule.EtherType = new("IPv6")
				o.Rules = append(o.Rules, rule)
			}
		}
	}
	s.network.CIDR6 = cidr6Of(s.network.Prefix())
	s.m.CIDR6 = cidr6Of(s.m.Prefix())
	s.router.Peerings = []model.Peering{{Router: "hub", Key: "secret-key", CIDRs: prefixes("10.0.2.0/23", "fd00:a:2::/64")}}
	s.hub.Peerings = []model.Peering{{Router: "r", Key: "secret-key", CIDRs: prefixes("10.0.0.0/23", "fd00:a:1::/64")}}
	return s
}

// attach gives a router another tunnel network.
func (s *peeredSite) attach(r *model.Router, cidr string) {
	gateway := netip.MustParsePrefix(cidr).Addr().Next()
	s.add(&model.Network{ID: "x", Type: model.NetworkVXLAN, SegmentID: "103", CIDR: cidr, GatewayIP: gateway}, &model.NetworkStatus{ID: "x", Life: 1, Zone: 50003})
	r.Internal = append(r.Internal, "x")
}

func TestTraceFollowsAPeeringAndSaysWhyItRefuses(t *testing.T) {
	healthy := func(*peeredSite) {}
	balanced := func(s *peeredSite) {
		s.add(&model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 100), VIP6: model.DerivedVIP6, Members: []netip.Addr{s.b.IP},
			Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}}},
			&model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin})
	}
	balancedWith := func(change func(*model.LoadBalancer)) func(*peeredSite) {
		return func(s *peeredSite) {
			balanced(s)
			lb, _ := s.objects[len(s.objects)-2].(*model.LoadBalancer)
			change(lb)
		}
	}
	behindA := func(s *peeredSite) {
		s.router.Routes = []model.Route{route("10.0.0.0/24", s.a.IP)}
		s.a.AllowedAddresses = prefixes("10.0.0.0/24")
	}
	routedToFloatingIP := func(s *peeredSite) {
		s.router.RouteExternal = true
		s.status.Routed = prefixes("10.0.1.0/24")
		s.add(&model.FloatingIP{ID: "f", RouterName: "hub", FloatingIP: ip(172, 16, 0, 12), VMName: new("b"), FixedIP: s.b.IP})
	}
	type traceCase struct {
		name     string
		change   func(*peeredSite)
		from, to string
		works    bool
		want     string
		// ipv6 runs the case in both families, and gateway only with gateways.
		ipv6, gateway bool
	}
	cases := []traceCase{
		{name: "healthy", change: healthy, to: "b", works: true, ipv6: true, want: "router r passes it to router hub by their peering\nroute: router hub accepts the source"},
		{name: "no such router", change: func(s *peeredSite) { s.router.Peerings[0].Router = "hubb" }, to: "b", ipv6: true,
			want: "the peering of router r with hubb is Waiting: router hubb does not exist"},
		{name: "no consent", change: func(s *peeredSite) { s.hub.Peerings = nil }, to: "b", ipv6: true,
			want: "is Waiting: router hub has no entry for r in its peerings"},
		{name: "another key", change: func(s *peeredSite) { s.hub.Peerings[0].Key = "secret-other" }, to: "b", ipv6: true,
			want: "is Waiting: the entry of router hub has another key"},
		{name: "no own entry", change: func(s *peeredSite) { s.router.Peerings = nil }, to: "b", ipv6: true, want: "but router r has no entry for it in its peerings"},
		{name: "no entries", change: func(s *peeredSite) {
			s.router.Peerings = nil
			s.hub.Peerings = nil
		}, to: "b", ipv6: true, want: " is in network m, to which router r has neither an interface nor a peering"},
		{name: "not listed", change: func(s *peeredSite) { s.router.Peerings[0].CIDRs = prefixes("10.0.3.0/24") }, to: "b", ipv6: true,
			want: "the peering of router r with hub does not list"},
		{name: "an unlisted address leaves by SNAT", change: func(s *peeredSite) { s.router.Peerings[0].CIDRs = prefixes("10.0.3.0/24") }, to: "10.0.2.12", works: true, gateway: true,
			want: "The packet does not go to a peer: the peering of router r with hub does not list 10.0.2.12"},
		{name: "overlap beside the address", change: func(s *peeredSite) { s.attach(s.router, "10.0.2.128/25") }, to: "b",
			want: "the peering of router r with hub does not lead to 10.0.2.12: 10.0.2.0/24 overlaps a network or a static route of router r"},
		{name: "overlap at the address", change: func(s *peeredSite) { s.attach(s.router, "10.0.2.0/25") }, to: "b", want: "no peering can lead to 10.0.2.12 behind router hub"},
		{name: "overlap at an unlisted address", change: func(s *peeredSite) {
			s.attach(s.router, "10.0.2.0/25")
			s.router.Peerings[0].CIDRs = prefixes("10.0.3.0/24")
		}, to: "b", want: "no peering can lead to 10.0.2.12 behind router hub"},
		{name: "overlap in the peer", change: func(s *peeredSite) { s.attach(s.hub, "10.0.2.128/25") }, to: "b", want: "network m overlaps another network of router hub"},
		{name: "to a VLAN network", change: func(s *peeredSite) { s.m.Type = model.NetworkVLAN }, to: "b", ipv6: true, want: "network m of router hub is not a tunnel network"},
		{name: "from a VLAN network", change: func(s *peeredSite) { s.network.Type = model.NetworkVLAN }, to: "b", ipv6: true, gateway: true,
			want: "the peering of router r with hub does not carry it: network n of router r is not a tunnel network"},
		{name: "source not listed", change: func(s *peeredSite) { s.hub.Peerings[0].CIDRs = prefixes("10.0.1.128/25", "fd00:b::/48") }, to: "b", ipv6: true,
			want: "its cidrs do not list it"},
		{name: "no source of the family listed", change: func(s *peeredSite) { s.hub.Peerings[0].CIDRs = prefixes("fd00:a:1::/64") }, to: "b", want: "cidrs"},
		{name: "source overlaps", change: func(s *peeredSite) { s.attach(s.hub, "10.0.1.128/25") }, to: "b",
			want: "table 55 (route): the peering of router hub with r does not accept the source 10.0.1.11: 10.0.1.0/24 overlaps a network or a static route of router hub"},
		{name: "transit from behind a route", change: behindA, from: "10.0.0.5", to: "b",
			want: "does not accept the source 10.0.0.5: no working internal network of router r has 10.0.0.5, and a peering gives no transit"},
		{name: "transit to behind a route", change: func(s *peeredSite) { s.hub.Routes = []model.Route{route("10.0.3.0/24", s.b.IP)} }, to: "10.0.3.5", want: "a peering gives no transit"},
		{name: "the peer's floating IP", change: routedToFloatingIP, to: "f", works: true, gateway: true, want: "or across a peering, so SNAT applies"},
		{name: "a smaller MTU", change: func(s *peeredSite) { s.network.MTU, s.m.MTU = 1450, 1390 }, to: "b", works: true, ipv6: true, want: "MTU of 1390"},
		{name: "an allowed address without a holder", change: func(s *peeredSite) { s.b.AllowedAddresses = prefixes("10.0.2.128/26") }, to: "10.0.2.158",
			want: "VM b has it in allowedAddresses, but has not announced it"},
		{name: "the peer's address from outside", change: func(s *peeredSite) {
			routedToFloatingIP(s)
			s.router.Peerings = nil
		}, to: "f", gateway: true, want: "it comes from the external network, but 10.0.1.11 is in an internal network of the router, or in the cidrs of its peerings"},
		{name: "VIP", change: balanced, to: "lb", ipv6: true, works: true, want: "balance: routes it to member VM b, still with the VIP"},
		{name: "VIP with other source ranges", change: balancedWith(func(lb *model.LoadBalancer) { lb.SourceRanges = prefixes("10.9.0.0/16") }),
			to: "lb", ipv6: true, want: "is in none of the sourceRanges of load balancer lb"},
		{name: "VIP with another protocol", change: balancedWith(func(lb *model.LoadBalancer) { lb.Rules[0].Protocol = "UDP" }),
			to: "10.0.2.100", want: "load balancer lb has no rule for TCP"},
		{name: "gateway address", change: healthy, to: "10.0.2.1", want: "10.0.2.1 is the gateway address of network m, which does not respond through a peering"},
		{name: "IPv6 gateway address", change: healthy, to: "fd00:a:2::1", want: "fd00:a:2::1 is the gateway address of network m"},
		{name: "unused address", change: healthy, to: "10.0.2.99", want: "the peering leads to router hub, but no port of network m has address 10.0.2.99"},
		{name: "security group", change: func(s *peeredSite) { s.b.SecurityGroups = []string{"none"} }, to: "b", ipv6: true, want: "security group none"},
	}
	layouts := map[string]func(*peeredSite){
		"two workers": healthy,
		"one worker":  func(s *peeredSite) { s.bound[1].DeviceID = s.bound[0].DeviceID },
		"no gateway": func(s *peeredSite) {
			s.status.Gateway = ""
			s.hubStatus.Gateway = ""
		},
	}
	for layout, arrange := range layouts {
		for _, c := range cases {
			if c.gateway && layout == "no gateway" {
				continue
			}
			t.Run(layout+"/"+c.name, func(t *testing.T) {
				s := newPeeredSite()
				arrange(s)
				c.change(s)
				sources := s.sources(t)
				q := api.TraceQuery{From: "a", To: c.to, Protocol: model.ProtocolTCP, Port: 80}
				if c.from != "" {
					q.From = c.from
				}
				for _, q.Family = range model.Families {
					if q.Family == model.IPv6 && !c.ipv6 {
						continue
					}
					got, err := Trace(t.Context(), sources, q)
					text := traceText(got)
					if len(s.router.Peerings) > 0 && strings.Contains(text, "nor a peering") {
						t.Errorf("%s: the trace denies the router's peering:\n%s", q.Family, text)
					}
					if err != nil || got.Works != c.works || !strings.Contains(text, c.want) || !strings.Contains(text, "peering") || strings.Contains(text, "secret") {
						t.Errorf("%s: works %t, error %v, want %t and %q in\n%s", q.Family, got.Works, err, c.works, c.want, text)
					}
				}
			})
		}
	}
}

func TestTraceNamesAMissedPeeringBeforeItsConsequence(t *testing.T) {
	const unlisted = "not routed to the destination: the peering of router r with hub does not list 10.0.2.200 in its cidrs; "
	cases := []struct {
		name, to     string
		snat, peered bool
		want         string
	}{
		{name: "by name", to: "lb", peered: true, want: unlisted},
		{name: "by address", to: "10.0.2.200", peered: true, want: unlisted},
		{name: "with SNAT", to: "lb", snat: true, peered: true, want: unlisted},
		{name: "no peering", to: "lb", want: "not routed to the destination: 10.0.2.200 is in network m, to which router r has neither"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newPeeredSite()
			s.router.EnableSNAT = c.snat
			s.router.Peerings[0].CIDRs = prefixes("10.0.2.0/25")
			if !c.peered {
				s.router.Peerings, s.hub.Peerings = nil, nil
			}
			s.add(&model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 200), Members: []netip.Addr{s.b.IP},
				Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}}},
				&model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin})
			got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: c.to, Protocol: model.ProtocolTCP, Port: 80})
			if err != nil || got.Works || !strings.HasPrefix(got.Request.End, c.want) {
				t.Errorf("works %t, error %v, want an end that begins with %q, got %q", got.Works, err, c.want, got.Request.End)
			}
		})
	}
}

// traceText returns the main steps of a request, its end and the notes.
func traceText(t api.Trace) string {
	var lines []string
	for _, step := range t.Request.Steps {
		if !step.Minor {
			lines = append(lines, step.Does)
		}
	}
	lines = append(lines, t.Request.End)
	return strings.Join(append(lines, t.Notes...), "\n")
}
