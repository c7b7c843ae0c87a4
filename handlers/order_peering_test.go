package handlers_test

import (
	"fmt"
	"net/netip"
	"slices"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// peeringCIDRs are lists for two entries that do not overlap: around both networks, equal to one, and narrower.
var peeringCIDRs = [][2][]string{
	{{"10.0.0.0/15", "fd00::/47"}, {"192.0.2.0/26"}},
	{{"10.0.0.0/24", "fd00::/64"}, {"10.0.1.0/25", "fd00:0:0:1::/96"}},
}

func listing(peer, key string, cidrs []string) model.Peering {
	p := model.Peering{Router: peer, Key: key}
	for _, text := range cidrs {
		p.CIDRs = append(p.CIDRs, netip.MustParsePrefix(text))
	}
	return p
}

func drawPeerings(t *rapid.T, router string) (out []model.Peering) {
	others := slices.DeleteFunc(slices.Clone(routers), func(name string) bool { return name == router })
	lists := pick(t, "peering cidrs", peeringCIDRs)
	for i, other := range some(t, "peers", others) {
		entry := listing(other, usually(t, "key", "4f9c27d1", "another key"), lists[i])
		entry.Discoverable = rapid.Bool().Draw(t, "discoverable")
		out = append(out, entry)
	}
	return out
}

// peerRouters gives two routers a tunnel network each and consent, which chance rarely brings together.
func (w *world) peerRouters() {
	for i, id := range networks[1:3] {
		n := drawNetwork(w.t, id)
		n.Type = pick(w.t, "tunnel", []model.NetworkType{model.NetworkVXLAN, model.NetworkGENEVE})
		n.SegmentID = fmt.Sprint(200 + i)
		n.CIDR = cidrs[i]
		n.GatewayIP = n.Prefix().Addr().Next().Next()
		n.CIDR6 = usually(w.t, "cidr6", cidrs6[i], netip.Prefix{})
		n.GatewayIP6 = netip.Addr{}
		n.IPv6Mode = ""
		w.write(n)

		p := drawPort(w.t, model.MAC{2, 0, 0, 0, 0, byte(i + 1)})
		p.NetworkID = id
		p.IP = addresses[1+i]
		w.write(p)
		w.write(drawPortStatus(w.t, p.MAC, n))

		r := drawRouter(w.t, routers[i])
		r.Internal = []string{id}
		r.Routes = usually(w.t, "routes", nil, r.Routes)
		r.Peerings = []model.Peering{listing(routers[1-i], "4f9c27d1", peeringCIDRs[0][0])}
		w.write(r)
	}
	third := drawRouter(w.t, routers[2]) // its name comes first, so it would take their networks
	third.Internal = usually(w.t, "the third router's networks", nil, third.Internal)
	w.write(third)
	if usually(w.t, "load balancer for the peer", true, false) {
		lb := drawBalancer(w.t, balancers[0])
		lb.NetworkID, lb.VIP, lb.Members = networks[1], vips[0], addresses[1:2]
		lb.Rules = append(lb.Rules, model.LoadBalancerRule{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))})
		w.write(lb)
		w.write(&model.LoadBalancerStatus{Name: lb.Name, GroupID: flow.GroupIDMin + 1})
	}
}
