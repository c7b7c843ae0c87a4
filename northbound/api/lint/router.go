package lint

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// needsExternal warns of the fields that do nothing without an external network.
func needsExternal(r *model.Router) (out Findings) {
	if r.External == nil && r.EnableSNAT {
		out.Add("{enableSnat} has no effect without external: name the external network")
	}
	if r.External == nil && r.RouteExternal {
		out.Add("{routeExternal} has no effect without external: name the external network")
	}
	if r.External == nil && r.Peer != nil {
		out.Add("{peerRouter} has no effect without external: name the external network")
	}
	return out
}

// overlappingNetworks warns of networks that a router cannot tell apart.
func overlappingNetworks(db state.Snapshot, r *model.Router) (out Findings) {
	var internal []*model.Network
	for _, id := range r.Internal {
		if n := db.Network(id); n != nil && n.Prefix().IsValid() && !n.Plain {
			internal = append(internal, n)
		}
	}
	// In this order, a prefix is followed by those that it contains.
	slices.SortStableFunc(internal, func(a, b *model.Network) int { return a.Prefix().Compare(b.Prefix()) })
	var outer *model.Network
	for _, n := range internal {
		if outer != nil && outer.Prefix().Overlaps(n.Prefix()) {
			out = append(out, overlap("internal", outer, n)...)
		} else {
			outer = n
		}
	}
	if r.External == nil {
		return out
	}
	if external := db.Network(r.External.NetworkID); external != nil {
		i := slices.IndexFunc(internal, func(n *model.Network) bool { return n.ID != external.ID && n.Prefix().Overlaps(external.Prefix()) })
		if i >= 0 {
			out = append(out, overlap("external.network", external, internal[i])...)
		}
	}
	return out
}

// unusableExternal warns of an external network or address that leads nowhere.
func unusableExternal(db state.Snapshot, r *model.Router) (out Findings) {
	if r.External == nil {
		return nil
	}
	if slices.Contains(r.Internal, r.External.NetworkID) {
		out.Add("{external.network} %s is also in {internal}, so the router takes that network's gateway address: remove it from one of them", model.Shown(r.External.NetworkID))
	}
	if external := db.Network(r.External.NetworkID); external != nil {
		if external.Type.IsTunnel() {
			out.Add("{external.network} has no effect: %s is a %s network; name a FLAT or VLAN network", model.Shown(external.ID), external.Type)
		}
		out = append(out, misplacedExternalAddress(r, external)...)
	}
	return out
}

// misplacedExternalAddress warns of an external address that is the upstream router's, or that is not on its link.
func misplacedExternalAddress(r *model.Router, external *model.Network) Findings {
	ip := r.SNATIP()
	if !ip.Is4() || r.Peer == nil || !r.Peer.IP.IsValid() {
		return nil
	}
	switch prefix := external.Prefix(); {
	case ip == r.Peer.IP:
		return Found("{external.ip} %s is also {peerRouter.ip}, the address of the upstream router: give this router a free address", ip)
	case ip == external.GatewayIP && !slices.Contains(r.Internal, external.ID):
		return Found("{external.ip} %s is the gateway of network %s, so the router can take the traffic of its hosts: "+
			"give it a free address, and the gateway's to {peerRouter.ip}", ip, model.Shown(external.ID))
	case prefix.Contains(r.Peer.IP) && !prefix.Contains(ip):
		return Found("{external.ip} %s is outside of network %s, %s: replies arrive only if the upstream router has that address on this link too",
			ip, model.Shown(external.ID), prefix)
	}
	return nil
}

// externalOutsideNetwork warns of a router whose external address and upstream router are both outside of its external
// network. That works only if the link has a second subnet.
func externalOutsideNetwork(db state.Snapshot, r *model.Router) Findings {
	if r.External == nil || r.Peer == nil {
		return nil
	}
	external := db.Network(r.External.NetworkID)
	if external == nil || !r.SNATIP().Is4() || !r.Peer.IP.Is4() {
		return nil
	}
	if prefix := external.Prefix(); prefix.IsValid() && !prefix.Contains(r.SNATIP()) && !prefix.Contains(r.Peer.IP) {
		return Found("{external.ip} %s and {peerRouter.ip} %s are outside of network %s, %s: correct them, unless its link has a second subnet",
			r.SNATIP(), r.Peer.IP, model.Shown(external.ID), prefix)
	}
	return nil
}

func overlap(field string, a, b *model.Network) Findings {
	return Found("{%s}: networks %s (%s) and %s (%s) overlap, so the router cannot tell them apart: give one another {cidr}, or remove it from the router",
		field, model.Shown(a.ID), a.Prefix(), model.Shown(b.ID), b.Prefix())
}

// sharedNetworks warns of each network of a router that another router has too.
func sharedNetworks(db state.Snapshot, r *model.Router) (out Findings) {
	for _, id := range r.Internal {
		for other := range db.RoutersByInternal(id) {
			if other.Name != r.Name {
				out.Add("network %s is behind %s, too: both answer for its gateway, VMs use either, and each connects it to its other networks",
					model.Shown(id), Name(r, other))
				break
			}
		}
	}
	return out.CausedBy(model.RefOf(r), "internal")
}
