package lint

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// IPv6 warns of the IPv6 values of an object that have no effect in its networks.
func IPv6(db state.Snapshot, o model.Object) Findings {
	switch x := o.(type) {
	case *model.Network:
		if i := slices.IndexFunc(x.DNSes, netip.Addr.Is6); i >= 0 && x.Prefix().Addr().Is4() && !x.CIDR6.IsValid() {
			return Found("the DNS server %s has no effect without {cidr6}", x.DNSes[i]).At("dnses")
		}
	case *model.Port:
		if n := db.Network(x.NetworkID); n != nil {
			return portIPv6(x, n)
		}
	case *model.LoadBalancer:
		if n := db.Network(x.NetworkID); n != nil {
			return loadBalancerIPv6(x, n)
		}
	case *model.Router:
		return append(externalIPv6(db, x), overlappingIPv6(db, x)...)
	case *model.FloatingIP:
		if x.FloatingIP.Is6() || x.FixedIP.Is6() {
			return Found("the floating IP has no effect: IPv6 has no NAT, and a router with {routeExternal6} makes VMs reachable at their own addresses").At("floatingIp")
		}
	}
	return nil
}

// misplacedIPv6 warns of IPv6 addresses in the fields that are for IPv4.
func misplacedIPv6(o model.Object) (out Findings) {
	check := func(field string, ip netip.Addr) {
		if ip.Is6() {
			out.Add("{%s} %s has no effect: write an IPv4 address there, and this one as %[1]s6", field, ip)
		}
	}
	switch x := o.(type) {
	case *model.LoadBalancer:
		check("vip", x.VIP)
	case *model.Router:
		external, _ := netip.ParseAddr(cmp.Or(x.External, &model.External{}).IPText) // it is empty until it is allocated
		check("external.ip", external.Unmap())
		check("peerRouter.ip", cmp.Or(x.Peer, &model.PeerRouter{}).IP)
	case *model.Network:
		for i, r := range x.HostRoutes {
			if isIPv6(r.Destination) && !x.CIDR6.IsValid() || !isIPv6(r.Destination) && r.Nexthop.Is6() {
				return Found("{hostRoutes[%d]} has no effect: an IPv6 route needs {cidr6}, and an IPv4 route an IPv4 {nexthop}", i)
			}
		}
	}
	return out
}

// notInNetwork warns of an address that is set, and is not in a network's cidr6.
func notInNetwork(field string, ip netip.Addr, n *model.Network) Findings {
	switch {
	case !ip.IsValid():
	case !n.CIDR6.IsValid():
		return Found("{%s} has no effect: network %s has no {cidr6}", field, model.Shown(n.ID))
	case ip != model.DerivedVIP6 && !n.CIDR6.Contains(ip):
		return Found("{%s} has no effect: %s is outside of network %s, %s", field, ip, model.Shown(n.ID), n.CIDR6)
	}
	return nil
}

func portIPv6(p *model.Port, n *model.Network) Findings {
	out := notInNetwork("ipAddress6", p.IP6, n)
	if a := n.Addressing6(); a.Prefix.Contains(p.IP6) && a.Mode != model.ModeDHCPv6 && p.IP6 != model.WithMAC(a.Prefix, p.MAC) {
		out.Add("{ipAddress6} %s must be configured in the guest: network %s has {ipv6Mode} %s, so kvnet leases no IPv6 address", p.IP6, model.Shown(n.ID), a.Mode)
	}
	if i := slices.IndexFunc(p.AllowedAddresses, isIPv6); i >= 0 && !n.CIDR6.IsValid() {
		out = append(out, notInNetwork(fmt.Sprintf("allowedAddresses[%d]", i), p.AllowedAddresses[i].Addr(), n)...)
	}
	return out
}

func isIPv6(p netip.Prefix) bool { return p.Addr().Is6() }

func loadBalancerIPv6(l *model.LoadBalancer, n *model.Network) Findings {
	if !l.VIP6.IsValid() {
		if i := slices.IndexFunc(l.Members, netip.Addr.Is6); i >= 0 && l.VIP.Is4() {
			return Found("{members}: %s has no effect without {vip6}", l.Members[i])
		}
		return nil
	}
	out := notInNetwork("vip6", l.VIP6, n)
	if out != nil {
		return out
	}
	if n.IPv6Mode == model.ModeExternal {
		return Found("{vip6} has no effect: network %s has {ipv6Mode} %s, so no router of kvnet serves its IPv6", model.Shown(n.ID), n.IPv6Mode)
	}
	if i := slices.IndexFunc(l.Members, func(ip netip.Addr) bool { return ip.Is6() && !n.CIDR6.Contains(ip) }); i >= 0 {
		out = Found("a member has no effect: %s is outside of network %s, %s", l.Members[i], model.Shown(n.ID), n.CIDR6).At("members")
	}
	for _, f := range model.Families {
		if len(l.SourceRanges) > 0 && !slices.ContainsFunc(l.SourceRanges, func(p netip.Prefix) bool { return f.Has(p.Addr()) }) {
			out.Add("{sourceRanges} has no %s prefix, so no %s client may connect", f, f)
		}
	}
	return out
}

func externalIPv6(db state.Snapshot, r *model.Router) (out Findings) {
	if r.External == nil {
		return nil
	}
	n := db.Network(r.External.NetworkID)
	check := func(field string, ip netip.Addr) {
		switch {
		case !ip.IsValid():
		case !r.RouteExternal6:
			out.Add("{%s} has no effect without {routeExternal6}", field)
		case n != nil && n.CIDR6.IsValid() && !model.LinkLocal.Contains(ip):
			out = append(out, notInNetwork(field, ip, n)...)
		}
	}
	if check("external.ip6", r.External.IP6); r.Peer != nil {
		check("peerRouter.ip6", r.Peer.IP6)
	}
	return out
}

// overlappingIPv6 compares whole prefixes, because all have one length.
func overlappingIPv6(db state.Snapshot, r *model.Router) (out Findings) {
	ids := r.Internal
	if r.External != nil && r.RouteExternal6 {
		ids = append(slices.Clip(ids), r.External.NetworkID)
	}
	first := map[netip.Prefix]string{}
	for _, id := range ids {
		n := db.Network(id)
		if n == nil || !n.CIDR6.IsValid() {
			continue
		}
		if other, ok := first[n.CIDR6]; !ok {
			first[n.CIDR6] = id
		} else if other != id {
			out.Add("networks %s and %s both have %s, so the router cannot tell them apart: give one another {cidr6}, or remove it from the router",
				model.Shown(other), model.Shown(id), n.CIDR6)
		}
	}
	return out.At("internal")
}
