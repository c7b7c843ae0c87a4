package lint

import (
	"fmt"
	"slices"

	"kvnet/model"
)

// routerSlips warns of the fields of a router that cannot work together.
func routerSlips(r *model.Router, network func(id string) *model.Network) (out []string) {
	if r.External == nil && r.EnableSNAT {
		out = append(out, "enableSnat has no effect without external: name the external network")
	}
	if r.External == nil && r.RouteExternal {
		out = append(out, "routeExternal has no effect without external: name the external network")
	}
	if r.External == nil && r.Peer != nil {
		out = append(out, "peerRouter has no effect without external: name the external network")
	}
	var internal []*model.Network
	for _, id := range r.Internal {
		if n := network(id); n != nil && n.Prefix().IsValid() {
			internal = append(internal, n)
		}
	}
	// In this order, a prefix is followed by those that it contains.
	slices.SortStableFunc(internal, func(a, b *model.Network) int { return a.Prefix().Compare(b.Prefix()) })
	var outer *model.Network
	for _, n := range internal {
		if outer != nil && outer.Prefix().Overlaps(n.Prefix()) {
			out = append(out, overlap("internal", outer, n))
		} else {
			outer = n
		}
	}
	if r.External == nil {
		return out
	}
	if external := network(r.External.NetworkID); external != nil {
		if external.Type.IsTunnel() {
			out = append(out, fmt.Sprintf("external.network has no effect: %s is a %s network; name a FLAT or VLAN network", model.Shown(external.ID), external.Type))
		}
		out = append(out, externalAddressSlips(r, external)...)
		i := slices.IndexFunc(internal, func(n *model.Network) bool { return n.ID != external.ID && n.Prefix().Overlaps(external.Prefix()) })
		if i >= 0 {
			out = append(out, overlap("external.network", external, internal[i]))
		}
	}
	return out
}

// externalAddressSlips warns of an external address that is the upstream router's, or that is not on its link.
func externalAddressSlips(r *model.Router, external *model.Network) []string {
	ip := r.SNATIP()
	if !ip.Is4() || r.Peer == nil || !r.Peer.IP.IsValid() {
		return nil
	}
	switch prefix := external.Prefix(); {
	case ip == r.Peer.IP:
		return []string{fmt.Sprintf("external.ip %s is also peerRouter.ip, the address of the upstream router: give this router a free address", ip)}
	case ip == external.GatewayIP && !slices.Contains(r.Internal, external.ID):
		return []string{fmt.Sprintf("external.ip %s is the gateway of network %s, so the router can take the traffic of its hosts: "+
			"give it a free address, and the gateway's to peerRouter.ip", ip, model.Shown(external.ID))}
	case prefix.Contains(r.Peer.IP) && !prefix.Contains(ip):
		return []string{fmt.Sprintf("external.ip %s is outside of network %s, %s: replies arrive only if the upstream router has that address on this link too",
			ip, model.Shown(external.ID), prefix)}
	}
	return nil
}

func overlap(field string, a, b *model.Network) string {
	return fmt.Sprintf("%s: networks %s (%s) and %s (%s) overlap, so the router cannot tell them apart: give one another cidr, or remove it from the router",
		field, model.Shown(a.ID), a.Prefix(), model.Shown(b.ID), b.Prefix())
}
