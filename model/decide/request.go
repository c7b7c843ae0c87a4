package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

// MayRequest reports whether an object of a kind may ask for an address of a network, free or not.
func MayRequest(n *model.Network, kind model.Kind, ip netip.Addr) bool {
	return InPool(n, ip) || kind == model.KindFloatingIP && n.FloatingPool.Contains(ip) || OnlyOnRequest(n, kind, ip) && Usable(n, ip)
}

// OnlyOnRequest reports whether a network keeps an address for the routers and floating IPs that ask for it.
func OnlyOnRequest(n *model.Network, kind model.Kind, ip netip.Addr) bool {
	return (kind == model.KindRouter || kind == model.KindFloatingIP) &&
		slices.ContainsFunc(n.GrantedAddresses, func(p netip.Prefix) bool { return p.Contains(ip) })
}
