package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/network"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/packet"
	"kvnet/southbound/trace"
)

// strangerMAC stands for the MAC of a machine that kvnet doesn't know.
var strangerMAC = model.MAC{0x02, 0x6b, 0x76, 0, 0, 1}

// start gives the packet of a machine its Ethernet header, and returns the hop to the first bridge.
func (f *fabric) start(from machine, p trace.Packet) trace.Hop {
	f.scope(from, p)
	switch {
	case from == machine{}:
		return f.fromOutside(p)
	case from.remote != nil:
		return f.fromVTEP(from.remote, p)
	case from.podOf != nil:
		return f.fromPod(from.podOf, p)
	case from.network == nil:
		return lost("network %s of %s does not exist", from.port.NetworkID, from)
	}
	var trouble string
	if p.EthDst, trouble = f.destinationMAC(from.network, p.Dst); trouble != "" {
		return lost("%s", trouble)
	}
	if p.EthSrc = strangerMAC; from.port != nil {
		p.EthSrc = macFor(f.DB, from.port, p.Src)
	}
	var x plug
	if from.port != nil {
		x = f.plugOf(from.port)
	}
	switch {
	case x.trouble != "":
		return lost("%s", x.trouble)
	case x.bridge != nil:
		return trace.Hop{Bridge: x.bridge, In: x.port, Packet: p}
	}
	p.VLAN, _ = handlers.VLANTag(f.DB.View, from.network.ID)
	w := wire{patch: model.PatchPort(cmp.Or(from.network.PhysicalNetwork, from.network.ID)), network: from.network}
	if hop := f.cross(w, p); hop.Bridge != nil || hop.Lost {
		return hop
	}
	return lost("neither %s nor %s is on a known worker, so the packet does not pass through kvnet", p.Src, p.Dst)
}

// macFor returns the one of a port's MACs from which an address was announced.
func macFor(db state.Snapshot, p *model.Port, ip netip.Addr) model.MAC {
	return handlers.LinkAddress(viewOf(db, ip), handlers.WithAddress(p, ip))
}

// destinationMAC returns the MAC to which a machine in a network sends a packet, or why it finds none.
func (f *fabric) destinationMAC(stored *model.Network, dst netip.Addr) (mac model.MAC, trouble string) {
	n := viewOf(f.DB, dst).Network(stored.ID)
	switch vm := vmname.WithLinkLocal(f.DB, dst); {
	case dst == limitedBroadcast:
		return packet.Broadcast, ""
	case dst == model.ClusterIngressSource && stored.ClusterIngress:
		return model.ResponderMAC, ""
	case dst.IsMulticast():
		return packet.MulticastMAC(dst), ""
	case vm != nil && (vm.NetworkID == stored.ID || handlers.PortAt(f.DB.View, stored.ID, model.EmbeddedMAC(dst)) != nil):
		return model.EmbeddedMAC(dst), ""
	case n == nil:
		return mac, fmt.Sprintf("network %s has no cidr6", stored.ID)
	case dst == stored.LinkLocalGateway():
		return f.neighbour(n, n.GatewayIP)
	case isLinkLocal6(dst):
		return f.neighbour(n, dst)
	}
	return f.neighbour(n, nextHop(n, dst))
}

// nextHop returns whom a machine sends a packet to, by the routes that DHCP or router advertisements give.
func nextHop(n *model.Network, dst netip.Addr) netip.Addr {
	next, bits := n.GatewayIP, -1
	for _, r := range append([]model.HostRoute{{Destination: n.Prefix()}}, n.HostRoutes...) {
		if r.Destination.Contains(dst) && r.Destination.Bits() > bits {
			if next, bits = r.Nexthop, r.Destination.Bits(); !next.IsValid() {
				next = dst
			}
		}
	}
	return next
}

// neighbour returns the MAC that ARP or neighbour discovery finds for an address, or why it finds none. n is in the
// view of the address's family.
func (f *fabric) neighbour(n *model.Network, ip netip.Addr) (mac model.MAC, trouble string) {
	db := viewOf(f.DB, ip)
	r := routerOf(db, n.ID)
	balanced, preserved := false, false
	for lb := range db.LoadBalancersByNetwork(n.ID) {
		if lb.VIP == ip {
			balanced, preserved = true, lb.PreserveClientAddress && loadbalancer.WhyNotPreserved(db, lb) == ""
		}
	}
	if r != nil && (balanced || ip == n.GatewayIP) {
		if onWorkers := n.Type.IsTunnel() && (!balanced || preserved); !onWorkers && handlers.SiteOf(db, r.Name).Hostname == "" {
			return mac, fmt.Sprintf("nothing responds to %s for %s: router %s has no gateway", resolution(ip), ip, r.Name)
		}
		return f.DB.ActiveRouterMAC(r), ""
	}
	if p := db.HolderOfAddress(n.ID, ip); p != nil {
		return macFor(f.DB, p, ip), ""
	}
	if mac, found := f.remoteNeighbour(n.ID, ip); found && !balanced {
		return mac, ""
	}
	if ip == n.GatewayIP && ip.Is4() && network.HasStandIn(db, n.ID) {
		return model.ResponderMAC, ""
	}
	if ip == n.GatewayIP && ip.Is4() {
		for p := range db.PortsWithOtherAddresses(n.ID) {
			if slices.Contains(p.AllowedAddresses, netip.PrefixFrom(ip, ip.BitLen())) {
				f.note("The trace assumes that %s is the gateway, because it has %s in allowedAddresses.", vmName(p), ip)
				return p.MAC, ""
			}
		}
	}
	trouble = f.unowned(n.ID, ip)
	if ip.Is6() && ip == n.GatewayIP && n.IPv6Mode == model.ModeExternal {
		trouble = fmt.Sprintf("network %s has ipv6Mode %s", n.ID, n.IPv6Mode)
	} else if balanced || ip == n.GatewayIP {
		trouble = fmt.Sprintf("no router has network %s among its internal networks", n.ID)
	}
	if balanced || n.Type.IsTunnel() {
		return mac, fmt.Sprintf("nothing responds to %s for %s: %s", resolution(ip), ip, trouble)
	}
	f.note("The trace assumes that a host in the physical network has %s, because %s.", ip, trouble)
	return strangerMAC, ""
}

// unowned says that no port holds an address of a network.
func (f *fabric) unowned(id string, ip netip.Addr) string {
	text := fmt.Sprintf("no port of network %s has address %s", id, ip)
	for p := range f.DB.PortsWithOtherAddresses(id) {
		if !p.Allows(ip) {
			continue
		}
		f.note("A guest may have %s without having announced it. Real traffic finds it by %s, so ping it from a VM, and trace again.", ip, resolution(ip))
		if !p.Addressless() {
			return fmt.Sprintf("%s: %s has it in allowedAddresses, but has not announced it", text, vmName(p))
		}
	}
	return text
}

// fromOutside returns the hop to the gateway that has the destination. The packet comes from the upstream
// router, unless its source is another host of the external network.
func (f *fabric) fromOutside(p trace.Packet) trace.Hop {
	r := routerOutside(f.DB, p.Dst)
	switch {
	case r == nil && p.Dst.Is6():
		return lost("%s", f.whyUnreachable6(p.Dst))
	case r == nil:
		return lost("%s is not a floating IP, SNAT address or routed address of any router, so no gateway accepts it from outside", p.Dst)
	}
	db := viewOf(f.DB, p.Dst)
	f.noteUpstreamRoute(r, p.Dst)
	site, by := f.answeringSite(r, p.Dst), "the upstream router"
	p.EthSrc, p.EthDst, p.VLAN = site.PeerMAC, site.ExternalMAC, site.ExternalTag
	if p.Src != site.PeerIP && handlers.RoutingTableOf(db, r.Name).External.Prefix.Contains(p.Src) && routerOutside(f.DB, p.Src) == nil {
		p.EthSrc, by = strangerMAC, "the external network"
	}
	return f.toGateway(r, p, by)
}

// toGateway returns the hop from the external network to the node that answers for an address of a router.
func (f *fabric) toGateway(r *model.Router, p trace.Packet, by string) trace.Hop {
	site := f.answeringSite(r, p.Dst)
	if missing := site.Check(handlers.RequireGateway, handlers.RequirePatch, handlers.RequirePeer); len(missing) > 0 {
		return lost("no gateway accepts packets for %s: router %s waits for %s", p.Dst, r.Name, missing[0].Message)
	}
	n := f.DB.Node(site.Hostname)
	if down := f.uplinkDown(n, site.Patch); down != "" {
		return lost("%s", down)
	}
	return enter(f.gateway(n), site.Patch, p, by)
}

// receiver returns the machine at the end of a path.
func (f *fabric) receiver(p trace.Path) machine {
	if h := f.remoteReceiver(p.Packet); h != nil {
		return machine{remote: h}
	}
	if vm := f.portWith(p.Packet.EthDst); vm != nil {
		return machine{port: vm, network: f.DB.Network(vm.NetworkID)}
	}
	if from := f.portWith(p.Packet.EthSrc); from != nil && p.Packet.EthDst == strangerMAC && !f.routes(p.Last().Bridge) {
		return machine{network: f.DB.Network(from.NetworkID)}
	}
	return machine{}
}
