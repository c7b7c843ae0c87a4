package lint

import (
	"net/netip"

	"go4.org/netipx"

	"kvnet/model"
	"kvnet/model/state"
)

// pointToPoint is the length from which a prefix has no network or broadcast address (RFC 3021).
const pointToPoint = 31

// unusableAddresses warns of each address of an object that no host of its network can have.
func unusableAddresses(db state.Snapshot, o model.Object) (out Findings) {
	check := func(field string, ip netip.Addr, n *model.Network) {
		if n == nil || !ip.Is4() {
			return
		}
		switch p := n.Prefix(); {
		case !p.IsValid() || p.Bits() >= pointToPoint:
		case ip == p.Addr():
			out.Add(field+" %s is the network address of %s, which no host can have", ip, p)
		case ip == netipx.PrefixLastIP(p):
			out.Add(field+" %s is the broadcast address of %s, which no host can have", ip, p)
		}
	}
	switch x := o.(type) {
	case *model.Network:
		check("{gatewayIp}", x.GatewayIP, x)
		for _, r := range x.HostRoutes {
			check("{hostRoutes}: {nexthop}", r.Nexthop, x)
		}
		if x.IPPool.End.Less(x.IPPool.Start) {
			out.Add("{ipPool.start} %s is after {ipPool.end} %s: the pool is read the other way round", x.IPPool.Start, x.IPPool.End)
		}
	case *model.Port:
		check("{ipAddress}", x.IP, db.Network(x.NetworkID))
	case *model.Router:
		if x.External != nil {
			n := db.Network(x.External.NetworkID)
			check("{external.ip}", x.SNATIP(), n)
			if x.Peer != nil {
				check("{peerRouter.ip}", x.Peer.IP, n)
			}
		}
	case *model.FloatingIP:
		check("{floatingIp}", x.FloatingIP, db.Network(x.NetworkName))
	case *model.LoadBalancer:
		n := db.Network(x.NetworkID)
		check("{vip}", x.VIP, n)
		for _, ip := range x.Members {
			check("{members}:", ip, n)
		}
	}
	return out
}

// portOutsideNetwork warns if a port's address is not in the prefix of its network.
func portOutsideNetwork(db state.Snapshot, p *model.Port) Findings {
	if n := db.Network(p.NetworkID); n != nil && p.IP.IsValid() && n.Prefix().IsValid() && !n.Prefix().Contains(p.IP) {
		return Found("{ipAddress} %s is outside of network %s, %s", p.IP, model.Shown(n.ID), n.Prefix())
	}
	return nil
}
