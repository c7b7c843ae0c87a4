package effect

import (
	"fmt"
	"net/netip"

	"go4.org/netipx"

	"kvnet/model"
	"kvnet/model/state"
)

// pointToPoint is the length from which a prefix has no network or broadcast address (RFC 3021).
const pointToPoint = 31

// unusableAddresses warns of each address of an object that no host of its network can have.
func unusableAddresses(db state.Snapshot, o model.Object) (out []string) {
	check := func(field string, ip netip.Addr, n *model.Network) {
		if n == nil || !ip.Is4() {
			return
		}
		switch p := n.Prefix(); {
		case !p.IsValid() || p.Bits() >= pointToPoint:
		case ip == p.Addr():
			out = append(out, fmt.Sprintf("%s %s is the network address of %s, which no host can have", field, ip, p))
		case ip == netipx.PrefixLastIP(p):
			out = append(out, fmt.Sprintf("%s %s is the broadcast address of %s, which no host can have", field, ip, p))
		}
	}
	switch x := o.(type) {
	case *model.Network:
		check("gatewayIp", x.GatewayIP, x)
		for _, r := range x.HostRoutes {
			check("hostRoutes: nexthop", r.Nexthop, x)
		}
		if x.IPPool.End.Less(x.IPPool.Start) {
			out = append(out, fmt.Sprintf("ipPool.start %s is after ipPool.end %s: the pool is read the other way round", x.IPPool.Start, x.IPPool.End))
		}
	case *model.Port:
		check("ipAddress", x.IP, db.Network(x.NetworkID))
	case *model.Router:
		if x.External != nil {
			n := db.Network(x.External.NetworkID)
			check("external.ip", x.SNATIP(), n)
			if x.Peer != nil {
				check("peerRouter.ip", x.Peer.IP, n)
			}
		}
	case *model.FloatingIP:
		check("floatingIp", x.FloatingIP, db.Network(x.NetworkName))
	case *model.LoadBalancer:
		n := db.Network(x.NetworkID)
		check("vip", x.VIP, n)
		for _, ip := range x.Members {
			check("members:", ip, n)
		}
	}
	return out
}

// The MTUs that carry IPv4 (RFC 791).
const minMTU, maxMTU = 68, 65535

func mtuWarnings(n *model.Network) []string {
	if n.MTU > 0 && n.MTU < minMTU || n.MTU > maxMTU {
		return []string{fmt.Sprintf("mtu %d cannot work: IPv4 needs %d to %d", n.MTU, minMTU, maxMTU)}
	}
	return nil
}

// missingReferences warns of the networks and routers that an object names and that do not exist.
func missingReferences(db state.Snapshot, o model.Object) (out []string) {
	check := func(field string, kind model.Kind, key string) {
		if db.Get(kind, key) == nil {
			out = append(out, fmt.Sprintf("%s: there is no %s %s yet", field, kind, model.Shown(key)))
		}
	}
	switch x := o.(type) {
	case *model.Router:
		for _, id := range x.Internal {
			check("internal", model.KindNetwork, id)
		}
		if x.External != nil {
			check("external.network", model.KindNetwork, x.External.NetworkID)
		}
	case *model.FloatingIP:
		check("routerName", model.KindRouter, x.RouterName)
	case *model.LoadBalancer:
		check("networkId", model.KindNetwork, x.NetworkID)
	}
	return out
}
