package isolation

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// This file has the part of the oracle about EVPN.

const routedVNI = 15000

var (
	// vrfCIDR is the evpn.cidrs of one router. The leaf has a route only to vrfSubnet.
	vrfCIDR   = netip.MustParsePrefix("100.64.0.0/16")
	vrfSubnet = &network{cidr: netip.MustParsePrefix("100.64.0.0/24")}
)

// arrivalFromVTEP says how a frame from outside the cluster enters.
type arrivalFromVTEP struct {
	vni    int
	worker string
	// isStranger says that the VTEP is in the peer's vteps, but has announced nothing.
	isStranger bool
}

func inVNI(vni int) string { return fmt.Sprint("vni", vni) }

// toVTEP returns where a VM's frame leaves the cluster, if no port has its destination.
func (n *network) toVTEP() []string {
	if n.vni == 0 {
		return nil
	}
	return []string{inVNI(n.vni)}
}

func (t *topology) leadsIntoVRF(r *router, ip netip.Addr) bool {
	return r.name == t.vrf && t.prefix(vrfCIDR).Contains(ip)
}

// toVRF follows a frame that a router gets from one of its networks.
func (t *topology) toVRF(f frame, from *network) []string {
	if from.isTunnel() && from.cidr.Contains(f.srcIP) && t.prefix(vrfSubnet.cidr).Contains(f.dstIP) {
		return []string{inVNI(routedVNI)}
	}
	return nil
}

func (t *topology) fromVTEP(f frame) []string {
	if f.vtep.isStranger || len(f.tags) > 0 {
		return nil
	}
	if f.vtep.vni == routedVNI {
		return t.fromVRF(f)
	}
	for _, n := range t.networks {
		if n.vni == f.vtep.vni && !t.forgesMAC(n, f) && !t.forgesMessage(n, f) {
			places, _ := t.switched(f, n, f.vtep.worker)
			return places
		}
	}
	return nil
}

func (t *topology) fromVRF(f frame) []string {
	if t.vrf == "" || !f.isIP() || f.expires() {
		return nil
	}
	networks := where(t.networksOf(t.vrf), (*network).isTunnel)
	isStretchedHost := slices.ContainsFunc(networks, func(n *network) bool { return n.vni != 0 && n.cidr.Contains(f.srcIP) && !t.forgesMessage(n, f) })
	if !isStretchedHost && !t.prefix(vrfCIDR).Contains(f.srcIP) {
		return nil
	}
	for _, n := range networks {
		if n.cidr.Contains(f.dstIP) {
			return t.fromRouter(f, t.owner(n, f.dstIP))
		}
	}
	return nil
}

// forgesMAC reports whether a frame from outside is from a MAC of the cluster, or for its router.
func (t *topology) forgesMAC(n *network, f frame) bool {
	if r := cmp.Or(n.ipv4, n).router; r != nil && (f.src == r.mac || f.src == markerMAC(r.mac) || f.dst == r.mac) {
		return true
	}
	return slices.ContainsFunc(t.portsOf(n), func(p *port) bool { return slices.Contains(p.macs(), f.src) })
}

// forgesMessage reports whether a frame from outside has an address of the cluster, or says what only the cluster may.
func (t *topology) forgesMessage(n *network, f frame) bool {
	switch {
	case !f.isIP() && f.etherType != typeARP:
		return false
	case t.isProtected(n, f.srcIP), f.icmpType == neighbourAdvertisement && t.isProtected(n, f.target), f.sourcePort == dhcpServerPort:
		return true
	case n.router == nil || !f.isIP():
		return false
	}
	isOnLink := n.cidr.Contains(f.srcIP) || f.srcIP.IsUnspecified() || linkLocal.Contains(f.srcIP)
	return !isOnLink || f.icmpType == routerAdvertisement || f.icmpType == redirect
}

func (t *topology) isProtected(n *network, ip netip.Addr) bool {
	isGateway := ip == n.address(gatewayHost) || n.ipv4 != nil && slices.Contains(n.gatewayAddresses(), ip)
	if n.router != nil && (isGateway || t.isServedAt(n, ip)) || ip == n.address(foreignHost) {
		return true
	}
	return slices.ContainsFunc(t.portsOf(n), func(p *port) bool {
		return ip == p.ip || ip == p.linkLocal() || slices.Contains(p.allowed, netip.PrefixFrom(ip, ip.BitLen()))
	})
}

// isServedAt reports whether an address is that of a network's load balancer.
func (t *topology) isServedAt(n *network, ip netip.Addr) bool {
	for i, x := range t.forwards {
		if x.network == n && ip == n.address(vipHost+1+i) {
			return true
		}
	}
	return n.isVIP(ip)
}
