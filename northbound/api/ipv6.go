package api

import (
	"net/netip"

	"kvnet/model"
)

// Responses show the IPv6 address that an object has. If kvnet derived it, derivedIp6 repeats it. A request that
// returns both has not chosen that address, so it still follows the IPv4 address and the network's cidr6.

// isDerived reports whether a request repeats the derived address of a response.
func isDerived(ip, derived *string) bool {
	return ip != nil && derived != nil && address(ip) == address(derived)
}

// chosen6 returns the IPv6 address that a client chose, which is invalid if it chose none.
func chosen6(ip, derived *string) netip.Addr {
	if isDerived(ip, derived) {
		return netip.Addr{}
	}
	return address(ip)
}

// shown6 returns the address field and derivedIp6 of an object that has an effective address.
func shown6(effective, stored netip.Addr) (ip, derived *string) {
	if ip = addressText(effective); effective != stored {
		derived = ip
	}
	return ip, derived
}

// PortIn is PortOf with the IPv6 address that the port has in its network.
func PortIn(a model.Addressing6, p *model.Port) *Port {
	out := PortOf(p)
	if ip := a.OfPort(p); ip.IsValid() {
		out.IP6, out.DerivedIP6 = shown6(ip, p.IP6)
	}
	return out
}

// LoadBalancerIn is LoadBalancerOf with the IPv6 VIP that the load balancer has in its network.
func LoadBalancerIn(a model.Addressing6, l *model.LoadBalancer) *LoadBalancer {
	out := LoadBalancerOf(l)
	if ip := a.OfLoadBalancer(l); ip.IsValid() {
		out.VIP6, out.DerivedIP6 = shown6(ip, l.VIP6)
	}
	return out
}

// RouterIn is RouterOf with the IPv6 address that the router has in its external network, and with learnedMacHash.
func RouterIn(external model.Addressing6, r *model.Router, gateway string, peerMAC model.MAC) *Router {
	out := RouterOf(r, gateway, peerMAC)
	if ip := external.OfRouter(r); ip.IsValid() {
		out.External[0].IP6, out.External[0].DerivedIP6 = shown6(ip, r.External.IP6)
	}
	if r.Peer != nil && !peerMAC.IsZero() && peerMAC != r.Peer.MAC {
		out.Peer.LearnedMACHash = new(statusHash(peerMAC.String()))
	}
	return out
}

// cidr6 keeps host bits, so that Validate refuses them.
func (n *Network) cidr6() netip.Prefix {
	if text(n.CIDR6) == autoAddress {
		return model.UniqueLocalPrefix(*n.NetworkID)
	}
	p, _ := netip.ParsePrefix(text(n.CIDR6))
	return p
}

// keepCIDR6 gives next the stored prefix if the client asks for any, and with that prefix its source.
func (n *Network) keepCIDR6(stored, next *model.Network) {
	if stored != nil && stored.CIDR6.IsValid() && (text(n.CIDR6) == autoAddress || next.CIDR6 == stored.CIDR6) {
		next.CIDR6, next.CIDR6From = stored.CIDR6, stored.CIDR6From
	}
}

func (l *LoadBalancer) vip6() netip.Addr {
	if text(l.VIP6) == autoAddress || isDerived(l.VIP6, l.DerivedIP6) {
		return model.DerivedVIP6
	}
	return address(l.VIP6)
}
