package state

import (
	"iter"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/ipam"
)

// AddressSpace returns the ids of the networks in which an address of n must be unique: n first, then the
// FLAT or VLAN networks that have its VLAN on one of its physical networks. Of those it considers only the
// ones that pass a filter, because finding the physical network may take a pass over the nodes.
func (v View) AddressSpace(n *model.Network, filter func(*model.Network) bool) []string {
	space := []string{n.ID}
	if !isPhysical(n) {
		return space
	}
	for other := range list(v, typed(v.t).networks, networkByTag, segmentKey(uint32(n.VLAN()))) {
		if other.ID != n.ID && filter(other) && v.shareUplink(n, other) {
			space = append(space, other.ID)
		}
	}
	return space
}

// ShareWire reports whether two networks, which may be nil, are FLAT or VLAN networks of one address space.
func (v View) ShareWire(a, b *model.Network) bool {
	return a != nil && b != nil && isPhysical(a) && isPhysical(b) && a.VLAN() == b.VLAN() && v.shareUplink(a, b)
}

func isPhysical(n *model.Network) bool {
	return n.Type == model.NetworkFLAT || n.Type == model.NetworkVLAN
}

// shareUplink reports whether two networks may be on one physical network. One that no node has an uplink
// for may turn out to be on any.
func (v View) shareUplink(a, b *model.Network) bool {
	ours, theirs := v.physicalNetworksOf(a), v.physicalNetworksOf(b)
	return len(ours) == 0 || len(theirs) == 0 || slices.ContainsFunc(ours, func(name string) bool { return slices.Contains(theirs, name) })
}

// physicalNetworksOf returns the physical network that n names, else the one that has its id or name on
// any node, else all that the nodes may choose for it.
func (v View) physicalNetworksOf(n *model.Network) (names []string) {
	if n.PhysicalNetwork != "" {
		return []string{n.PhysicalNetwork}
	}
	for node := range v.Nodes() {
		chosen := node.UplinksFor(n)
		if len(chosen) == 1 && (chosen[0] == n.ID || chosen[0] == n.Name) {
			return chosen
		}
		if n.Strict {
			chosen = chosen[:min(len(chosen), 1)]
		}
		for _, p := range node.PhysIntfs {
			// Any router may come to use the network as its external one.
			external := node.IsExternalUplink(p.Network)
			if (external || slices.Contains(chosen, p.Network)) && !slices.Contains(names, p.Network) {
				names = append(names, p.Network)
			}
		}
	}
	return names
}

// NetworksNear iterates over the networks whose prefix may overlap p. Some come more than once.
func (v View) NetworksNear(p netip.Prefix) iter.Seq[*model.Network] {
	return near(v, typed(v.t).networks, networkByPrefix, p)
}

// RouterStatusesNear is NetworksNear for routed prefixes, also those of deleted routers.
func (v View) RouterStatusesNear(p netip.Prefix) iter.Seq[*model.RouterStatus] {
	return near(v, typed(v.t).routerStatuses, routerStatusByPrefix, p)
}

func near[T model.Object](v View, t table[T], by *secondary[T], p netip.Prefix) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, key := range ipam.OverlapKeys(p) {
			for o := range list(v, t, by, key) {
				if !yield(o) {
					return
				}
			}
		}
	}
}
