package store

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/held"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// This file has the keys by which concurrent writes notice each other. See "Claims" in the package's description.

// sharedMark begins the claims of next hops and allowed MACs. Thousands of objects may share one, so their claims
// sort after the others, and do not watch each other.
const sharedMark = "~"

// claimant names an object in its claims. Ports are named by their MAC alone, as earlier releases did.
func claimant(kind model.Kind, key string) string {
	if kind == model.KindPort {
		return key
	}
	return string(kind) + "/" + key
}

// claimedAs returns the MAC, or else the address, under which a holding is claimed. An IPv6 address that could be derived from a MAC or
// an IPv4 address is claimed as that. So it needs no key of its own, and no key changes with a network's cidr6.
func claimedAs(h held.Holding) (model.MAC, netip.Addr) {
	if h.Kind != held.Address && h.Kind != held.VIPPorts || !h.Addr.Is6() {
		return h.MAC, h.Addr
	}
	prefix := netip.PrefixFrom(h.Addr, model.Prefix6Bits).Masked()
	if mac := model.EmbeddedMAC(h.Addr); model.WithMAC(prefix, mac) == h.Addr && !mac.IsZero() {
		return mac, netip.Addr{}
	}
	if ip := model.EmbeddedIPv4(h.Addr); model.WithIPv4(prefix, ip) == h.Addr {
		return model.MAC{}, ip
	}
	return model.MAC{}, h.Addr
}

// claimPrefix returns the prefix of all claims of a holding's value, in its own network.
func claimPrefix(h held.Holding) string {
	mac, ip := claimedAs(h)
	switch h.Kind {
	case held.Address, held.VIPPorts:
		if ip.IsValid() {
			return addressRefs(h.Network, ip)
		}
	case held.ForwardedPorts:
		return refPrefix + "forwarded/" + escape(h.Router) + "/" + escape(ip.String()) + "/"
	case held.Segment:
		return fmt.Sprintf("%ssegment/%d/", refPrefix, h.ID)
	case held.VLAN:
		return vlanRefs(uint16(h.ID))
	case held.Prefix:
		return refPrefix + "cidr6/" + ip.String() + "/"
	case held.Attachment:
		return attachmentRefs(h.Network)
	case held.Target:
		return targetRefs(h.Router, ip)
	case held.MAC:
	}
	return macRefs(mac)
}

// spaceOf names the widest address space that a network can have: itself, or its VLAN on all wires.
func spaceOf(n *model.Network, id string) string {
	if n == nil || n.Type.IsTunnel() {
		return id
	}
	return fmt.Sprint("\x00vlan ", n.VLAN())
}

// contains reports whether writers in the other networks of a wire look for the claims of an address in a network.
func contains(n *model.Network, ip netip.Addr) bool {
	return n.InPrefixOrFloatingPool(ip) || n.CIDR6.Contains(ip)
}

// isOwnMAC reports whether a holding is claimed as the MAC of its holder. The key of that port serves as the claim.
func isOwnMAC(h held.Holding, mac model.MAC) bool {
	return h.Holder.Kind == model.KindPort && !mac.IsZero() && h.Holder.Key == mac.String()
}

// claimKeys returns the keys that claim some holdings of o, without repetitions.
func claimKeys(db state.View, o model.Object, holdings []held.Holding) (keys []string) {
	allowed := 0
	for _, h := range holdings {
		if h.Kind == held.Address && h.Role == ipam.Allowed {
			if allowed++; allowed > model.MaxAllowedAddresses { // an early release had no limit, and its ports must still fit into a transaction
				continue
			}
		}
		mac, ip := claimedAs(h)
		who := escape(claimant(h.Holder.Kind, h.Holder.Key))
		if h.Role == ipam.NextHop {
			who = sharedMark + who
		}
		switch {
		case h.Kind == held.VLAN:
			keys = append(keys, subnetRefs(o.(*model.Network))+who)
		case h.Kind == held.MAC && h.Role == ipam.Allowed:
			keys = append(keys, macRefs(mac)+sharedMark+escape(spaceOf(db.Network(h.Network), h.Network))+"/"+who)
		case h.Role == ipam.Node, isOwnMAC(h, mac):
		case h.Kind == held.Address && h.Holder.Kind == model.KindNetwork: // all writers watch the network itself
		default:
			keys = append(keys, claimPrefix(h)+who)
			if h.Kind != held.Address || !ip.IsValid() {
				continue
			}
			if n := db.Network(h.Network); n != nil && !n.Type.IsTunnel() && !contains(n, h.Addr) {
				keys = append(keys, addressRefs(spaceOf(n, n.ID), ip)+who)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// writeClaims deletes the claims that an object has lost, and puts those that it has gained. An object that is not written gets only
// new keys. So a network can take thousands of ports to another wire, and its own key tells of that.
func (c comparison) writeClaims(o affected, had, has, gained []held.Holding) {
	if n, ok := o.old.(*model.Network); ok && o.next == nil {
		c.delete(networkRefs(n.ID))
	}
	if len(gained) == 0 && len(had) == len(has) {
		return
	}
	before, after, put := claimKeys(c.before, o.old, had), claimKeys(c.after, o.next, has), claimKeys(c.after, o.next, gained)
	for _, key := range before {
		if !slices.Contains(after, key) {
			c.delete(key)
		}
	}
	for _, key := range put {
		if slices.Contains(after, key) && (o.written || !slices.Contains(before, key)) {
			c.put(key, []byte(claimant(o.next.Kind(), o.next.Key())))
		}
	}
	if !o.written || o.next == nil || o.next.Kind() == model.KindNetwork {
		return
	}
	for _, h := range gained { // a write of the network must notice each gain in it
		if h.Network == "" {
			continue
		}
		key := networkRefs(h.Network)
		if !slices.ContainsFunc(put, func(k string) bool { return strings.HasPrefix(k, key) }) && !c.objects[key] && c.after.Network(h.Network) != nil {
			c.objects[key] = true
			c.put(key, nil)
		}
	}
}

// watchRivals watches the claims of all that could exclude a holding.
func (c comparison) watchRivals(h held.Holding, cause Change) {
	mac, ip := claimedAs(h)
	var n *model.Network
	if h.Network != "" {
		n = c.after.Network(h.Network)
	}
	watch := func(s span) {
		if h.Role == ipam.NextHop {
			s.to = s.from + sharedMark
		}
		c.watch(s)
	}
	switch prefix := claimPrefix(h); {
	case h.Kind == held.MAC && h.Derived:
	case h.Kind == held.MAC && h.Role == ipam.SNAT && cause.Old == nil && !cause.Allocate: // it may have any other router's
		c.watch(under(prefix + sharedMark))
	case h.Kind == held.MAC && h.Role == ipam.Allowed:
		c.watch(span{prefix, prefix + sharedMark}, under(prefix+sharedMark+escape(spaceOf(n, h.Network))+"/"))
		c.watchObject(model.KindPort, mac.String())
	case !mac.IsZero():
		if watch(under(prefix)); !isOwnMAC(h, mac) {
			c.watchObject(model.KindPort, mac.String())
		}
	case h.Kind == held.Address && n != nil && !n.Type.IsTunnel():
		networks := c.after.AddressSpace(n, func(other *model.Network) bool { return contains(other, h.Addr) })
		if h.Role == ipam.Allowed { // which is shared within its network
			networks = networks[1:]
		}
		for _, id := range append(networks, spaceOf(n, n.ID)) {
			watch(under(addressRefs(id, ip)))
		}
	case h.Role != ipam.Allowed:
		watch(under(prefix))
	}
}

// watchSources watches the objects from which a holding, and those that come with it, follow.
func (c comparison) watchSources(h held.Holding) {
	if h.Network != "" {
		c.watchObject(model.KindNetwork, h.Network)
		if n := c.after.Network(h.Network); n != nil && !n.Type.IsTunnel() {
			c.watch(under(vlanRefs(n.VLAN())))
		}
	}
	if h.Kind == held.VIPPorts && h.Addr.Is4() {
		c.watch(under(attachmentRefs(h.Network)))
		for r := range c.after.RoutersByInternal(h.Network) {
			c.watch(under(targetRefs(r.Name, h.Addr)))
		}
	}
}

// watchDependents watches for objects that held.Dependents would return for a write if the plan's tables had them.
func (c comparison) watchDependents(w Write, gained []held.Holding) {
	if len(gained) == 0 && w.New.Kind() != model.KindNetwork {
		return
	}
	watchBalancers := func(r *model.Router, f *model.FloatingIP) {
		if r == nil || !f.ShareAddress || !f.FixedIP.IsValid() {
			return
		}
		for _, id := range r.Internal {
			if n := c.after.Network(id); n == nil || contains(n, f.FixedIP) {
				c.watch(under(addressRefs(id, f.FixedIP)))
			}
		}
	}
	switch next := w.New.(type) {
	case *model.Network:
		if old, _ := w.Old.(*model.Network); held.Readdresses(old, next) {
			c.watch(under(networkRefs(next.ID)))
		}
	case *model.Router:
		c.watch(under(routerRefs(next.Name)))
		for f := range c.after.FloatingIPsByRouter(next.Name) {
			watchBalancers(next, f)
		}
	case *model.FloatingIP:
		c.watchObject(model.KindRouter, next.RouterName) // which may take its address to another network
		watchBalancers(c.after.Router(next.RouterName), next)
	}
}

// watchObject watches an object, unless the plan requires its exact revision.
func (p *plan) watchObject(kind model.Kind, name string) {
	if key, _ := objectKey(kind, name); !p.objects[key] {
		p.watch(span{key, key + "\x00"})
	}
}
