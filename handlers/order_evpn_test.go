package handlers_test

import (
	"net/netip"
	"slices"

	"pgregory.net/rapid"

	"kvnet/model"
)

var (
	vnis = []uint32{10100, 15000}
	// The last VTEP is a node.
	vteps = []netip.Addr{netip.MustParseAddr("10.2.0.1"), netip.MustParseAddr("10.2.0.2"), netip.MustParseAddr("10.1.0.3")}
	// Of a VRF: a default route, around the networks, a host of each, and elsewhere.
	vrfPrefixes = []string{"0.0.0.0/0", "10.0.0.0/15", "10.0.0.77/32", "10.0.1.1/32", "198.51.100.0/24", "fd00::77/128", "2001:db8:77::/48"}
)

func drawVRFPrefixes(t *rapid.T, label string) (out []netip.Prefix) {
	for _, text := range some(t, label, vrfPrefixes) {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func drawEVPN(t *rapid.T, vni uint32) *model.EVPN {
	return &model.EVPN{
		VNI: usually(t, "vni", vni, 0, vnis[0], vnis[1]), RouteTargets: usually(t, "route targets", nil, []string{"64500:1"}),
		CIDRs: drawVRFPrefixes(t, "cidrs"), RoutedPrefixes: usually(t, "granted prefixes", nil, routedBy["r1"], routedBy["r2"]),
	}
}

func drawEVPNRoute(t *rapid.T) *model.EVPNRoute {
	r := &model.EVPNRoute{NextHop: usually(t, "next hop", vteps[0], vteps...)}
	switch pick(t, "type of route", []model.EVPNRouteType{model.RouteToVTEP, model.RouteToMAC, model.RouteToPrefix}) {
	case model.RouteToVTEP:
		r.To, r.Flood = model.EVPNDestination{VNI: pick(t, "vni", vnis), VTEP: r.NextHop}, usually(t, "flood", true, false)
	case model.RouteToMAC:
		r.To = model.EVPNDestination{VNI: usually(t, "vni", vnis[0], vnis[1]), MAC: usually(t, "mac", mac(t, "mac"), nestedMACs[0], model.MAC{2, 0, 0, 0, 1, 1})}
		r.Local, r.Arrived = rapid.Bool().Draw(t, "local"), rapid.Bool().Draw(t, "arrived")
		r.Addresses = usually(t, "addresses", nil, addresses[1:2], slices.Concat(vips[:1], addresses6[1:2]))
	case model.RouteToPrefix:
		r.To = model.EVPNDestination{VNI: usually(t, "vni", vnis[1], vnis[0]), Prefix: netip.MustParsePrefix(pick(t, "prefix", vrfPrefixes))}
		r.RouterMAC = model.MAC{2, 0, 0, 0, 9, 1}
	}
	return r
}

// joinFabric stretches a network with a port, puts its router into a VRF, and learns some routes.
func (w *world) joinFabric() {
	w.balanceOnWorkers()
	db := w.db.Snapshot()
	n, r := *db.Network(networks[1]), *db.Router(routers[2])
	n.EVPN, r.EVPN = drawEVPN(w.t, vnis[0]), drawEVPN(w.t, vnis[1])
	w.write(&n)
	w.write(&r)
	for range 8 {
		w.write(drawEVPNRoute(w.t))
	}
}
