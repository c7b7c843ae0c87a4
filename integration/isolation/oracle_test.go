package isolation

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// The oracle states kvnet's promise in terms of the topology alone. It knows nothing of bridges,
// tables or tunnels, and imports nothing of kvnet.

// expect returns the ports and uplinks that receive a frame, sorted, and the source that each port sees.
// Each receives it once.
func (t *topology) expect(f frame) []string {
	var places []string
	f = t.withSafeSource(f)
	switch p := f.vm; {
	case f.pod != nil:
		places = t.fromPod(f)
	case f.vtep.vni != 0:
		places = t.fromVTEP(f)
	case p == nil:
		places = t.onLAN(f, f.lan, role{})
	case f.etherType == typeIPv4 && p.isClosed(f.dstIP), t.isQuarantinedClaim(p, f):
	case t.works(p.network) && t.passesPortSecurity(p, f) && !f.isOnlyForKvnet() && t.admits(p, egress, f, f.dstIP):
		places = t.fromVM(p, f)
	}
	slices.Sort(places)
	return places
}

// sameSegment reports whether two networks are one broadcast domain.
func sameSegment(a, b *network) bool { return a.physical == b.physical && a.segment == b.segment }

// works reports whether no older network has the VLAN id or tunnel id. FLAT networks share.
func (t *topology) works(n *network) bool {
	return n.kind == "FLAT" || n == where(t.networks, func(o *network) bool { return sameSegment(n, o) })[0]
}

// owner returns the oldest port of a network with an address, or nil.
func (t *topology) owner(n *network, ip netip.Addr) *port {
	for _, p := range t.ports {
		if p.network == n && p.ip == ip && t.works(n) {
			return p
		}
	}
	return nil
}

func (p *port) allows(ip netip.Addr) bool {
	return slices.ContainsFunc(p.allowed, func(a netip.Prefix) bool { return a.Contains(ip) })
}

func (t *topology) passesPortSecurity(p *port, f frame) bool {
	owner := t.owner(p.network, f.srcIP)
	isOwn := owner == p && f.src == p.mac
	switch {
	case !slices.Contains(p.macs(), f.src) || len(f.tags) > 0:
		return false
	case f.etherType == typeIPv6:
		return t.passesPortSecurity6(p, f)
	case f.etherType == typeIPv4:
		return isOwn || p.allows(f.srcIP)
	case f.etherType == typeARP:
		isGateway := p.network.router != nil && f.srcIP == p.network.address(gatewayHost)
		return f.senderMAC == f.src && (isOwn || f.srcIP.IsUnspecified() || p.allows(f.srcIP) && owner == nil && !isGateway)
	}
	return true
}

// admits reports whether a port's policies and groups pass a frame whose other end has the address remote.
func (t *topology) admits(p *port, direction string, f frame, remote netip.Addr) bool {
	switch {
	case !f.isIP() || p.network.lacksFamily():
		return f.etherType == typeARP || f.etherType == typeRARP
	case f.needsNoRule(p.network, direction):
		return true
	case !f.opensConnection():
		return p.allowsEverything() && !t.hasDeny(p)
	}
	if result, _ := t.verdict(p, direction, f, remote); result == allow || result == deny {
		return result == allow
	}
	for _, g := range p.groups {
		for _, r := range g.rules {
			if r.direction == direction && !r.cluster && (r.udpPort == 0 || r.udpPort == f.udpPort) &&
				(!r.prefix.IsValid() || r.prefix.Contains(remote)) && (r.remote == nil || t.isMember(r.remote, remote, p.network)) &&
				(r.peer == nil || t.matchesPeer(asker{selector: r.peer, port: p}, remote)) {
				return true
			}
		}
	}
	return false
}

// isMember reports whether an address, as seen from a network, can be that of a member of a group.
// The allowed addresses of a member count as its own.
func (t *topology) isMember(g *group, ip netip.Addr, from *network) bool {
	near := func(n *network) bool { return n == from || n.router != nil && n.router == from.router }
	isNear := slices.ContainsFunc(t.networks, func(n *network) bool { return near(n) && n.cidr.Contains(ip) })
	return slices.ContainsFunc(t.ports, func(p *port) bool {
		n := p.network
		if n.lacksFamily() || !slices.Contains(p.groups, g) {
			return false
		} else if ip == p.linkLocal() {
			return n == from
		}
		// FLAT networks share a wire, and physical routers may serve a provider network without a router of
		// its own. But an address of the tenant's own networks is not a stranger's.
		far := sameSegment(n, from) && t.works(n) || !n.isTunnel() && n.router == nil || t.isRouted(n) && n.cidr.Contains(ip)
		first := where(t.ports, func(o *port) bool { return o.network == n && o.ip == p.ip })[0] // even if n does not work
		return (p.ip == ip && p == first || p.allows(ip)) && (near(n) || far && !isNear)
	})
}

// deliver returns the port, unless it is nil, is the sender, or refuses the frame.
func (t *topology) deliver(p *port, f frame) []string {
	if p == nil || p == f.vm || f.etherType == typeIPv4 && p.isClosed(f.srcIP) || !t.admits(p, ingress, f, f.srcIP) {
		return nil
	}
	return []string{reception(p.name, f.src, f.srcIP)}
}

// switched delivers a frame by its destination MAC to the ports of a segment on some workers. It
// also reports whether the MAC is that of one of them.
func (t *topology) switched(f frame, segment *network, on ...string) (places []string, known bool) {
	for _, p := range t.ports {
		isFor := f.dst == p.mac || slices.Contains(p.nested, f.dst)
		if sameSegment(p.network, segment) && t.works(p.network) && slices.Contains(on, p.worker) && (f.dst.isGroup() || isFor) {
			places, known = append(places, t.deliver(p, f)...), isFor
		}
	}
	return places, known
}

func (t *topology) fromVM(p *port, f frame) []string {
	n := p.network
	if !n.isTunnel() {
		places, known := t.switched(f, n, p.worker)
		if !known {
			places = append(places, t.viaUplink(f, role{worker: p.worker}, n)...)
		}
		return places
	}
	switch target := t.owner(n, cmp.Or(f.target, f.dstIP)); {
	case n.router != nil && f.asksForRouter(n):
		return []string{reception(p.name, n.router.mac, f.target)} // the reply
	case n.router != nil && f.dst == n.router.mac:
		return t.routed(f, n)
	case n.router == nil && (n.names || n.cluster) && f.etherType == typeARP && f.asksForRouter(n):
		return t.withoutRouter(p, f)
	case target != nil && target != p && f.asksFor(target.ip):
		return t.deliver(target, f)
	}
	places, known := t.switched(f, n, workers...)
	if !known {
		places = append(places, n.toVTEP()...)
	}
	return places
}

// withoutRouter follows an ARP request for a gateway address that the switch answers for. A VM may become the gateway,
// so probes and announcements get no reply, and all VMs get the request if one may have that address.
func (t *topology) withoutRouter(p *port, f frame) []string {
	flooded, _ := t.switched(f, p.network, workers...)
	flooded = append(flooded, p.network.toVTEP()...)
	reply := reception(p.name, responderMAC, f.target)
	switch {
	case f.srcIP.IsUnspecified() || f.srcIP == f.dstIP:
		return flooded
	case p.network.vni != 0, slices.ContainsFunc(t.ports, func(o *port) bool { return o.network == p.network && o.allows(f.dstIP) }):
		return append(flooded, reply)
	}
	return []string{reply}
}

// role names a node as a worker or as a gateway. The roles of a combined node share its uplinks, and each
// gets what the other sends there.
type role struct{ worker, gateway string }

// viaUplink follows a frame that a node sends to the physical network of n.
func (t *topology) viaUplink(f frame, sender role, n *network) []string {
	f.tags = nil
	if n.segment != 0 {
		f.tags = []int{n.segment}
	}
	return append(t.onLAN(f, n.physical, sender), place(uplinkName(cmp.Or(sender.worker, sender.gateway), n.physical), f.tags))
}

// onLAN follows a frame that a physical network gives to all roles but its sender.
func (t *topology) onLAN(f frame, lan string, sender role) []string {
	segment := &network{physical: lan}
	if len(f.tags) > 1 {
		return nil
	} else if len(f.tags) == 1 {
		segment.segment = f.tags[0]
	}
	places, _ := t.switched(f, segment, where(workers, func(w string) bool { return w != sender.worker })...)
	if sender.gateway != "" {
		return places
	}
	if gateway := t.gatewayOf(f.dstIP); gateway != "" && sameSegment(segment, outside) && f.etherType == typeIPv4 && !f.expires() {
		// A gateway accepts the MACs of its routers only from inside.
		if slices.ContainsFunc(t.routers, func(r *router) bool { return r.mac == f.dst && t.hasExternalSide(r, gateway) }) {
			return nil
		}
		return append(t.toExternalAddress(f), t.viaOtherGateway(f)...)
	}
	for _, n := range t.networks {
		switch {
		case sameSegment(segment, outside) && t.isRouted(n) && f.dst == n.router.externalMAC && n.cidr.Contains(f.dstIP):
			return t.toRoutedNetwork(f, n)
		case !sameSegment(n, segment) || !t.works(n) || n.router == nil:
		case f.asksForRouter(n):
			return append(places, t.viaUplink(f.response(n.router), role{gateway: n.router.gateway}, n)...)
		case f.dst == n.router.mac && t.routed(f, n) != nil:
			return append(places, t.routed(f, n)...)
		}
	}
	return places
}

// routed follows a frame that the router of a network gets from it.
func (t *topology) routed(f frame, from *network) []string {
	r := from.router
	connected := func(ip netip.Addr) *network {
		for _, n := range t.networks {
			if n.router == r && n.cidr.Contains(ip) {
				return n
			}
		}
		return nil
	}
	source, to := connected(f.srcIP), connected(f.dstIP)
	if !f.isIP() || f.expires() || f.staysOnLink() || source != nil && source != from {
		return nil
	}
	isBehind := r.nexthop != nil && r.nexthop.network == from && t.prefix(behindVM).Contains(f.srcIP)
	exit := t.exitOf(f, from)
	switch {
	case to != nil && to.member != nil && f.dstIP == to.address(vipHost):
		return t.balanced(f, to)
	case to != nil && source == nil && (to == from || !isBehind):
		return nil
	case to != nil:
		return t.fromRouter(f, t.owner(to, f.dstIP))
	case r.nexthop != nil && t.prefix(behindVM).Contains(f.dstIP):
		return t.fromRouter(f, r.nexthop)
	case t.leadsIntoVRF(r, f.dstIP):
		return t.toVRF(f, from)
	case t.lists(r, f.dstIP):
		return t.peered(f, r)
	case t.isIPv6 && (source == nil || !t.isRouted(source)): // there is no NAT
		return nil
	case floatingPool.cidr.Contains(f.dstIP) && t.gatewayOf(f.dstIP) == exit && t.withFloatingIP(f.dstIP).network.router != r:
	// Another router's is not on-link, so it goes to the upstream router. Another gateway would take it from the hub.
	case t.gatewayOf(f.dstIP) != "":
		if !t.keepsSource(f, source) {
			f.srcIP = r.snat // or a floating IP: no rule tells them apart
		}
		places := t.toExternalAddress(f)
		if !t.translates(exit, f.dstIP) {
			places = append(places, uplinkName(exit, external))
		}
		return places
	}
	for _, n := range t.networks {
		if n.router == from.router && n.cidr.Contains(f.srcIP) && !from.cidr.Contains(f.srcIP) {
			return nil // the source belongs to another network of the router
		}
	}
	return []string{uplinkName(exit, external)}
}

// balanced follows a frame for the load balancer of a network.
func (t *topology) balanced(f frame, n *network) []string {
	if f.udpPort != udpPorts[0] {
		return nil
	}
	if n.cidr.Contains(f.srcIP) && (!n.preserves || f.srcIP == n.member.ip) {
		f.srcIP = n.address(gatewayHost)
	}
	return t.fromRouter(f, n.member)
}

// gatewayOf returns the gateway that answers for a floating IP or SNAT address, or "".
func (t *topology) gatewayOf(ip netip.Addr) string {
	if p := t.withFloatingIP(ip); t.isDistributed(p) {
		return p.worker
	} else if p != nil {
		return p.network.router.gateway
	}
	if r := t.routerWith(ip); r != nil {
		return r.gateway
	}
	return ""
}

// toExternalAddress follows a frame that has reached the gateway of its destination.
func (t *topology) toExternalAddress(f frame) []string {
	if t.withFloatingIP(f.dstIP) != nil {
		return t.toFloatingIP(f)
	}
	return t.forwarded(f)
}

// withFloatingIP returns the port that has a floating IP, or nil.
func (t *topology) withFloatingIP(ip netip.Addr) *port {
	for _, p := range t.ports {
		if p.floating == ip {
			return p
		}
	}
	return nil
}

// mayGetError reports whether a port may get an ICMP error that quotes a frame. Errors are rate-limited, so
// none has to arrive.
func (t *topology) mayGetError(p *port, f frame) bool {
	r := p.network.router
	noRoute := f.srcIP.Is6() && !slices.ContainsFunc(t.expect(f), func(place string) bool { return strings.Contains(place, "<") }) // no router forwards it
	return (f.expires() || noRoute) && r != nil && f.dst == r.mac && (t.owner(p.network, f.srcIP) == p || p.allows(f.srcIP))
}

// fromRouter follows a frame that a router sends to a port, which may be nil.
func (t *topology) fromRouter(f frame, p *port) []string {
	if p == nil {
		return nil
	}
	r := p.network.router
	f = f.afterHop()
	f.src, f.dst = r.mac, p.mac
	switch {
	case !p.network.isTunnel():
		return t.viaUplink(f, role{gateway: r.gateway}, p.network)
	case t.isPeerAddress(r, f.srcIP):
		return nil
	}
	return t.deliver(p, f)
}

// afterHop returns a frame that a router has forwarded.
func (f frame) afterHop() frame {
	f.vm = nil
	f.ttl = cmp.Or(f.ttl, 64) - 1
	return f
}
