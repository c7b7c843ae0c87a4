package state

import (
	"iter"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/relation"
)

// This file feeds the address index, and answers from it who holds an address.

// addressKinds are the kinds of the objects that hold addresses, by role.
var addressKinds = [...]model.Kind{
	ipam.Port: model.KindPort, ipam.Allowed: model.KindPort, ipam.SNAT: model.KindRouter, ipam.NextHop: model.KindRouter,
	ipam.VIP: model.KindLoadBalancer, ipam.Floating: model.KindFloatingIP, ipam.Gateway: model.KindNetwork, ipam.Node: model.KindNode,
}

// addressFields are the fields of REST that set an address, by role: that of IPv4, and that of IPv6.
var addressFields = map[ipam.Role][2]string{
	ipam.Port: {"ipAddress", "ipAddress6"}, ipam.Allowed: {"allowedAddresses", "allowedAddresses"}, ipam.VIP: {"vip", "vip6"},
	ipam.SNAT: {"external.ip", "external.ip6"}, ipam.NextHop: {"peerRouter.ip", "peerRouter.ip"},
	ipam.Floating: {"floatingIp", "floatingIp"}, ipam.Gateway: {"gatewayIp", "gatewayIp6"},
}

// AddressField returns the field that sets the address of a holder. It is empty for a node.
func AddressField(h ipam.Holder) string {
	if h.Addr.Is6() {
		return addressFields[h.Role][1]
	}
	return addressFields[h.Role][0]
}

// AddressesOf returns the addresses that an object holds if it is stored. o may be nil.
func (v View) AddressesOf(o model.Object) (out []ipam.Holder) {
	if o == nil {
		return nil
	}
	key := o.Key()
	add := func(network string, ip netip.Addr, role ipam.Role) {
		if network != "" && ip.IsValid() && ip.Zone() == "" {
			out = append(out, ipam.Holder{Network: network, Addr: ip, Role: role, Key: key})
		}
	}
	switch o := o.(type) {
	case *model.Node:
		add(ipam.Underlay, o.ManagementIP, ipam.Node)
		if o.DataIP != o.ManagementIP {
			add(ipam.Underlay, o.DataIP, ipam.Node)
		}
	case *model.Network:
		add(o.ID, o.GatewayIP, ipam.Gateway)
		add(o.ID, o.Gateway6(), ipam.Gateway)
	case *model.Port:
		add(o.NetworkID, o.IP, ipam.Port)
		add(o.NetworkID, o.IP6, ipam.Port)
		for _, a := range o.AllowedAddresses {
			if a.IsSingleIP() { // a VM that routes may be allowed a whole network, which reserves nothing
				add(o.NetworkID, a.Addr(), ipam.Allowed)
			}
		}
	case *model.LoadBalancer:
		add(o.NetworkID, o.VIP, ipam.VIP)
		if o.VIP6 != model.DerivedVIP6 {
			add(o.NetworkID, o.VIP6, ipam.VIP)
		}
	case *model.Router:
		add(externalOf(o), o.SNATIP(), ipam.SNAT)
		if o.External != nil {
			add(externalOf(o), o.External.IP6, ipam.SNAT)
		}
		if o.External != nil && o.Peer != nil {
			add(externalOf(o), o.Peer.IP, ipam.NextHop)
		}
	case *model.FloatingIP:
		add(o.NetworkName, o.FloatingIP, ipam.Floating)
		// ONOS ignores networkName, so the address may be in use in another network.
		if external := externalOf(v.Router(o.RouterName)); external != "" && external != o.NetworkName {
			add(external, o.FloatingIP, ipam.Floating)
		}
	}
	return out
}

// AddressesGained returns the addresses that next holds and old does not. Either may be nil.
func (v View) AddressesGained(old, next model.Object) []ipam.Holder {
	had := map[ipam.Holder]bool{}
	for _, h := range v.AddressesOf(old) {
		had[h] = true
	}
	return slices.DeleteFunc(v.AddressesOf(next), func(h ipam.Holder) bool { return had[h] })
}

func externalOf(r *model.Router) string {
	if r == nil || r.External == nil {
		return ""
	}
	return r.External.NetworkID
}

// addressChanges returns how the holders differ between two views, whose tables differ by changes.
func addressChanges(before, after View, changes ...model.Change) (released, added []ipam.Holder) {
	compare := func(kind model.Kind, key string) {
		was, is := Changed(before.AddressesOf(before.Get(kind, key)), after.AddressesOf(after.Get(kind, key)))
		released, added = append(released, was...), append(added, is...)
	}
	for _, c := range changes {
		if !slices.Contains(addressKinds[:], c.Kind) {
			continue
		}
		compare(c.Kind, c.Key)
		was, is := Changed(namedAddresses(before.Get(c.Kind, c.Key)), namedAddresses(after.Get(c.Kind, c.Key)))
		released, added = append(released, was...), append(added, is...)
		if old, next := model.OldNew[*model.Router](c); externalOf(old) != externalOf(next) {
			for f := range after.FloatingIPsByRouter(c.Key) {
				compare(f.Kind(), f.ID)
			}
		}
	}
	return released, added
}

// Reads of the index are recorded by network, with or without an address. The empty network stands for all.
var (
	holderReads     = sourceOf("address", "holders")
	nonRoutingReads = sourceOf("address", "non-routing holders")
)

// touchAddresses tells a graph of the reads of the index that a change may have altered.
func (g *graph) touchAddresses(c model.Change) {
	for _, h := range slices.Concat(addressChanges(g.previous, g.view, c)) {
		if h.Role == ipam.Named {
			g.changed(holderReads, h.Network)
			continue
		}
		for _, network := range []string{h.Network, ""} {
			g.changed(holderReads, network)
			g.changed(holderReads, addressKey(network, h.Addr))
			if !h.Role.IsRouting() {
				g.changed(nonRoutingReads, addressKey(network, h.Addr))
			}
		}
	}
}

// spaceAt returns a network, which need not exist, and the others of its address space in which an address
// may have a holder with a role up to last.
func (v View) spaceAt(networkID string, ip netip.Addr, last ipam.Role, reads source) []string {
	n, space := v.Network(networkID), []string{networkID}
	if n == nil || !isPhysical(n) {
		v.record.read(reads, addressKey(networkID, ip))
		return space
	}
	v.record.read(reads, addressKey("", ip))
	for _, id := range ipam.NetworksAt(v.addresses, ip, last) {
		if other := v.Network(id); id != n.ID && v.ShareWire(n, other) {
			space = append(space, id)
		}
	}
	return append(space, ipam.Underlay)
}

// AddressHolders iterates over the holders of an address in the address space of a network, beginning
// with those in the network itself, which need not exist.
func (v View) AddressHolders(networkID string, ip netip.Addr) iter.Seq[ipam.Holder] {
	return v.addresses.Holders(v.spaceAt(networkID, ip, ipam.Node, holderReads), ip)
}

// AddressHoldersIn iterates over the holders of all addresses in one network.
func (v View) AddressHoldersIn(networkID string) iter.Seq[ipam.Holder] {
	v.record.read(holderReads, networkID)
	return ipam.HoldersIn(v.addresses, networkID)
}

// AddressConflicts iterates over the holders that exclude h, which need not be stored.
func (v View) AddressConflicts(h ipam.Holder) iter.Seq[ipam.Holder] {
	return func(yield func(ipam.Holder) bool) {
		last, reads := ipam.Node, holderReads
		if h.Role.IsRouting() { // thousands of routers may have one next hop, and do not concern each other
			last, reads = ipam.Floating, nonRoutingReads
		}
		space := v.spaceAt(h.Network, h.Addr, last, reads)
		if h.Role == ipam.Allowed {
			space = space[1:] // any number of ports of its own network may share it
		}
		for other := range ipam.HoldersUpTo(v.addresses, space, h.Addr, last) {
			if h.Conflicts(other) && !yield(other) {
				return
			}
		}
	}
}

// HolderObject returns the object of a holder, or nil if it is not stored.
func (v View) HolderObject(h ipam.Holder) model.Object { return v.Get(addressKinds[h.Role], h.Key) }

// FreeIn returns a pool of a network without the addresses that an object holds or names in its address space. An address
// is also left out if that is true of the IPv6 address which would follow from it.
func (v View) FreeIn(n *model.Network, pool ipam.Pool) ipam.Pool {
	pool = pool.WithIPv6(n.CIDR6)
	used := func(networks ...string) bool {
		return slices.ContainsFunc(networks, func(network string) bool { return pool.IsUsedIn(v.addresses, network) })
	}
	var space []string
	for _, id := range v.AddressSpace(n, func(other *model.Network) bool { return used(v.withScopes(other, pool)...) }) {
		other := n // which need not be stored
		if id != n.ID {
			other = v.Network(id)
		}
		space = append(space, v.withScopes(other, pool)...)
	}
	if isPhysical(n) {
		v.record.read(holderReads, "")
		space = append(space, ipam.Underlay)
	}
	return pool.In(v.addresses, slices.DeleteFunc(space, func(network string) bool { return !used(network) }))
}

// withScopes returns the networks under which the index has the held and the named addresses of a network. Outside its prefix
// only its own servers count. Otherwise a tenant's next hops could use up the pools of its external network's wire.
func (v View) withScopes(n *model.Network, pool ipam.Pool) []string {
	scopes := []relation.Scope{{Reach: relation.RoutedFrom, Key: n.ID}}
	if pool.Range().Overlaps(netipx.RangeOfPrefix(n.Prefix())) {
		scopes = relation.ScopesOf(v, n.ID)
	}
	networks := []string{n.ID}
	for _, scope := range scopes {
		networks = append(networks, scopeNetwork(scope))
	}
	for _, network := range networks {
		v.record.read(holderReads, network)
	}
	return networks
}
