package explain

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
)

// dualSite is a routedSite with IPv6 in all networks and groups, and with a load balancer in m.
type dualSite struct {
	*site
	networks map[string]*model.Network
	group    *model.SecurityGroup
	lb       *model.LoadBalancer
}

func newDualSite() dualSite {
	s := dualSite{site: routedSite(), networks: map[string]*model.Network{}}
	for _, o := range s.objects {
		switch o := o.(type) {
		case *model.Network:
			o.CIDR6, o.MTU, s.networks[o.ID] = cidr6Of(o.Prefix()), 1400, o
		case *model.SecurityGroup:
			if o.ID == "all" {
				o.Rules, s.group = append(o.Rules, model.SecurityGroupRule{Direction: "egress", EtherType: new("IPv6")}, model.SecurityGroupRule{Direction: "ingress", EtherType: new("IPv6")}), o
			}
		}
	}
	s.networks["ext"].RoutedPrefixes = []netip.Prefix{netip.MustParsePrefix("fd00:a::/32")}
	connect6(s.router, s.status, s.networks["n"].CIDR6, s.networks["m"].CIDR6)
	s.lb = &model.LoadBalancer{Name: "lb", NetworkID: "m", VIP: ip(10, 0, 2, 100), VIP6: model.DerivedVIP6, Members: []netip.Addr{s.b.IP},
		Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80)), TargetPort: new(int32(8080))}}}
	s.add(s.lb, &model.LoadBalancerStatus{Name: "lb", Life: 1, GroupID: flow.GroupIDMin},
		&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: ip(172, 16, 0, 12), VMName: new("b"), FixedIP: s.b.IP})
	return s
}

// cidr6Of returns fd00:a:1::/64 for 10.0.1.0/24.
func cidr6Of(p netip.Prefix) netip.Prefix {
	b := p.Addr().As4()
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, 0, 0, b[0], b[1], b[2]}), model.Prefix6Bits)
}

// connect6 lets a router route IPv6 prefixes to the external network.
func connect6(r *model.Router, st *model.RouterStatus, routed ...netip.Prefix) {
	r.RouteExternal6, st.Routed = true, append(st.Routed, routed...)
}

func TestTraceFollowsIPv6AndNamesItsCauses(t *testing.T) {
	const internet = "2001:db8::5"
	same := func(dualSite) {}
	oneNetwork := func(s dualSite) { s.b.NetworkID, s.bound[1].NetworkID, s.b.IP = "n", "n", ip(10, 0, 1, 12) }
	noCIDR6 := func(id string) func(dualSite) { return func(s dualSite) { s.networks[id].CIDR6 = netip.Prefix{} } }
	notRouted := func(s dualSite) { s.router.RouteExternal6 = false }
	for _, c := range []struct {
		name     string
		change   func(dualSite)
		from, to string
		works    bool
		want     string
	}{
		{"one network", oneNetwork, "a", "b", true, "arrives at VM b on w2 as TCP [fd00:a:1::a00:10b]:40000 > [fd00:a:1::a00:10c]:80"},
		{"link-local", oneNetwork, "a", "fe80::ff:fe00:102", true, "arrives at VM b on w2 as TCP [fe80::ff:fe00:101]:40000"},
		{"routed", same, "fd00:a:1::a00:10b", "b", true, "to VM b, decrements the hop limit"},
		{"SLAAC", func(s dualSite) { s.networks["m"].IPv6Mode = model.ModeSLAAC }, "a", "b", true, "> [fd00:a:2::ff:fe00:102]:80"},
		{"load balancer", same, "a", "lb", true, "to [fd00:a:2::a00:20c]:8080"},
		{"outbound", same, "a", internet, true, "routes fd00:a:1::/64 to the external network without NAT"},
		{"default route", same, "a", internet, true, "the next hop is the upstream router"},
		{"external host", same, "a", "fd00:ac:1000::50", true, "for a host in the external network"},
		{"inbound", same, "outside", "b", true, "accepts it for the routed prefix fd00:a:2::/64"},
		{"no IPv6 egress rule", func(s dualSite) { s.group.Rules = s.group.Rules[:2] }, "a", "b", false, "VM a has no IPv6 egress rule in security group all"},
		{"no IPv6 ingress rule", func(s dualSite) { s.group.Rules = s.group.Rules[:3] }, "a", "b", false, "VM b has no IPv6 ingress rule in security group all"},
		{"another IPv6 rule", func(s dualSite) { s.group.Rules[3].Protocol = new("UDP") }, "a", "b", false, "no IPv6 rule of security group all lets TCP 80 in"},
		{"unused address", same, "a", "fd00:a:2::99", false, "no port of network m has address fd00:a:2::99"},
		{"unused neighbour", same, "a", "fd00:a:1::99", false, "nothing responds to neighbour solicitations for fd00:a:1::99"},
		{"outbound without routeExternal6", notRouted, "a", internet, false, "routeExternal6 is not set"},
		{"inbound without routeExternal6", notRouted, internet, "b", false, "routeExternal6 is not set"},
		{"external network without cidr6", noCIDR6("ext"), "a", internet, false, "the external network ext has no cidr6"},
		{"no grant", func(s dualSite) {
			s.networks["ext"].RoutedPrefixes, s.status.Routed = []netip.Prefix{netip.MustParsePrefix("fd00:b::/32")}, nil
		}, "a", internet, false, "it is not inside the routedPrefixes of network ext"},
		{"link-local without cidr6", func(s dualSite) { oneNetwork(s); noCIDR6("n")(s) }, "fe80::ff:fe00:101", "fe80::ff:fe00:102", false, "network n of VM a has no cidr6"},
		{"sender without cidr6", noCIDR6("n"), "a", "b", false, "from: VM a has no IPv6 address: network n has no cidr6"},
		{"receiver without cidr6", noCIDR6("m"), "a", "b", false, "to: VM b has no IPv6 address: network m has no cidr6"},
		{"no vip6", func(s dualSite) { s.lb.VIP6 = netip.Addr{} }, "a", "lb", false, "to: load balancer lb has no IPv6 address: it has no vip6"},
		{"floating IP", same, "a", "f", false, "to: floating IP f has no IPv6 address"},
		{"two families", same, "10.0.1.11", internet, false, "from: 10.0.1.11 is an IPv4 address"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newDualSite()
			c.change(s)
			q := api.TraceQuery{From: c.from, To: c.to, Protocol: model.ProtocolTCP, Port: 80}
			if !strings.Contains(c.from+c.to, ":") {
				q.Family = model.IPv6
			}
			got, err := Trace(t.Context(), s.sources(t), q)
			text := textOf(got)
			if err != nil {
				text = err.Error()
			}
			if got.Works != c.works || !strings.Contains(text, c.want) {
				t.Errorf("works %t, want %t and %q in\n%s", got.Works, c.works, c.want, text)
			}
		})
	}
}

func TestTraceShowsADHCPv6Lease(t *testing.T) {
	got, err := Trace(t.Context(), newDualSite().sources(t), api.TraceQuery{From: "a", To: "ff02::1:2", Protocol: model.ProtocolUDP, Port: 547})
	if err != nil || !got.Works || !strings.Contains(got.Request.End, "responds with IPv6 address fd00:a:1::a00:10b") {
		t.Errorf("works %t, %q, %v", got.Works, got.Request.End, err)
	}
}

func TestTraceSaysThatAVMMayNotServeDHCPv6(t *testing.T) {
	got, err := Trace(t.Context(), newDualSite().sources(t), api.TraceQuery{From: "a", To: "b", Family: model.IPv6, Protocol: model.ProtocolUDP, Port: 546})
	if err != nil || got.Works || !strings.Contains(got.Request.End, "(port security): a VM may not act as a DHCPv6 server") {
		t.Errorf("works %t, %q, %v", got.Works, got.Request.End, err)
	}
}

func TestTraceShowsThatTheGatewayRepliesToIPv6Pings(t *testing.T) {
	s := newDualSite()
	for _, to := range []string{"fd00:a:1::1", "fe80::a00:101"} {
		got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: to, Protocol: model.ProtocolICMP})
		if text := textOf(got); err != nil || !got.Works || !strings.Contains(text, "replies to the ping") {
			t.Errorf("%s: works %t, error %v:\n%s", to, got.Works, err, text)
		}
	}
}
