package explain

import (
	"cmp"
	"fmt"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/packet"
	"kvnet/southbound/trace"
)

// strangerMAC stands for the MAC of a machine that kvnet doesn't know.
var strangerMAC = model.MAC{0x02, 0x6b, 0x76, 0, 0, 1}

// start gives the packet of a machine its Ethernet header, and returns the hop to the first bridge.
func (f *fabric) start(from machine, p trace.Packet) trace.Hop {
	switch {
	case from == machine{}:
		return f.fromOutside(p)
	case from.network == nil:
		return lost("there is no network %s, which the port of %s names", from.port.NetworkID, from)
	}
	var trouble string
	if p.Dst == limitedBroadcast {
		p.EthDst = packet.Broadcast
	} else if p.EthDst, trouble = f.neighbour(from.network, nextHop(from.network, p.Dst)); trouble != "" {
		return lost("%s", trouble)
	}
	if p.EthSrc = strangerMAC; from.port != nil {
		p.EthSrc = from.port.MAC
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
	return lost("neither %s nor %s is on a known worker, so the packet passes no rules of kvnet", p.Src, p.Dst)
}

// nextHop returns whom a machine sends a packet to, by the routes that DHCP gives.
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

// neighbour returns the MAC that ARP finds for an address of a network, or why it finds none.
func (f *fabric) neighbour(n *model.Network, ip netip.Addr) (mac model.MAC, trouble string) {
	r := routerOf(f.DB, n.ID)
	balanced, preserved := false, false
	for lb := range f.DB.LoadBalancersByNetwork(n.ID) {
		if lb.VIP == ip {
			balanced, preserved = true, lb.PreserveClientAddress && loadbalancer.WhyNotPreserved(f.DB.View, lb) == ""
		}
	}
	if r != nil && (balanced || ip == n.GatewayIP) {
		if onWorkers := n.Type.IsTunnel() && (!balanced || preserved); !onWorkers && handlers.SiteOf(f.DB.View, r.Name).Hostname == "" {
			return mac, fmt.Sprintf("nobody answers ARP for %s: router %s has no gateway", ip, r.Name)
		}
		return f.DB.RouterMAC(r), ""
	}
	if p := f.DB.HolderOfAddress(n.ID, ip); p != nil {
		return p.MAC, ""
	}
	trouble = f.unowned(n.ID, ip)
	if balanced || ip == n.GatewayIP {
		trouble = fmt.Sprintf("no router has network %s among its internal networks", n.ID)
	}
	if balanced || n.Type.IsTunnel() {
		return mac, fmt.Sprintf("nobody answers ARP for %s: %s", ip, trouble)
	}
	f.note("A machine in the physical network has to answer for %s, because %s.", ip, trouble)
	return strangerMAC, ""
}

// unowned says that no port holds an address of a network.
func (f *fabric) unowned(network string, ip netip.Addr) string {
	text := fmt.Sprintf("no port of network %s has address %s", network, ip)
	for p := range f.DB.PortsWithOtherAddresses(network) {
		if p.Allows(ip) && !p.Addressless() {
			return fmt.Sprintf("%s: %s is allowed it, but has not announced it by ARP", text, vmName(p))
		}
	}
	return text
}

// fromOutside returns the hop to the gateway that has the destination. The packet comes from the upstream
// router, unless its source is another host of the external network.
func (f *fabric) fromOutside(p trace.Packet) trace.Hop {
	r := routerOutside(f.DB, p.Dst)
	if r == nil {
		return lost("%s is no floating IP, SNAT address or routed address of a router, so no gateway takes it from outside", p.Dst)
	}
	if routerRouting(f.DB, p.Dst) == r {
		f.note("The trace assumes that %s is routed to %s in the external network.", p.Dst, r.SNATIP())
	}
	site, by := handlers.SiteOf(f.DB.View, r.Name), "the upstream router"
	p.EthSrc, p.EthDst, p.VLAN = site.PeerMAC, site.ExternalMAC, site.ExternalTag
	if p.Src != site.PeerIP && handlers.RoutingTableOf(f.DB.View, r.Name).External.Prefix.Contains(p.Src) && routerOutside(f.DB, p.Src) == nil {
		p.EthSrc, by = strangerMAC, "the external network"
	}
	return f.toGateway(r, p, by)
}

// toGateway returns the hop from the external network to the gateway of a router.
func (f *fabric) toGateway(r *model.Router, p trace.Packet, by string) trace.Hop {
	site := handlers.SiteOf(f.DB.View, r.Name)
	if missing := site.Check(handlers.RequireGateway, handlers.RequirePatch, handlers.RequirePeer); len(missing) > 0 {
		return lost("nobody answers ARP for %s: router %s waits for %s", p.Dst, r.Name, missing[0].Message)
	}
	n := f.DB.Node(site.Hostname)
	if down := f.uplinkDown(n, site.Patch); down != "" {
		return lost("%s", down)
	}
	return enter(f.gateway(n), site.Patch, p, by)
}

// receiver returns the machine at the end of a path.
func (f *fabric) receiver(p trace.Path) machine {
	if vm := f.DB.Port(p.Packet.EthDst); vm != nil {
		return machine{vm, f.DB.Network(vm.NetworkID)}
	}
	if from := f.DB.Port(p.Packet.EthSrc); from != nil && p.Packet.EthDst == strangerMAC && !f.routes(p.Last().Bridge) {
		return machine{network: f.DB.Network(from.NetworkID)}
	}
	return machine{}
}
