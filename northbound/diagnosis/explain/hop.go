package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// stray returns a hop to a physical network or an interface where the receiver is not.
func stray(mac model.MAC, where string) trace.Hop {
	return trace.Hop{Lost: true, Stray: true, Text: fmt.Sprintf("no host has MAC %s %s", mac, where)}
}

func lost(format string, args ...any) trace.Hop {
	return trace.Hop{Lost: true, Text: fmt.Sprintf(format, args...)}
}

// enter returns the hop to a port of a bridge.
func enter(b *trace.Bridge, port string, p trace.Packet, by string) trace.Hop {
	in, ok := b.Port(flow.NamedPort(port))
	if !ok {
		return lost("%s has no port %s", bridgeName(b), port)
	}
	p.TunDst = netip.Addr{}
	if !slices.Contains(tunnelPorts, port) {
		p.TunID, p.TunSrc = 0, netip.Addr{}
	}
	return trace.Hop{Bridge: b, In: in, Packet: p, Via: strings.TrimSuffix(by, ","), Text: fmt.Sprintf("goes via %s to %s", by, bridgeName(b))}
}

// Follow implements trace.Network. Ports are known by their names.
func (f *fabric) Follow(b *trace.Bridge, out trace.Port, p trace.Packet) trace.Hop {
	n, patch := f.DB.Node(b.Node), "patch port "+out.Name
	number, _ := strconv.ParseUint(out.Name[strings.LastIndex(out.Name, "-")+1:], 16, 32)
	switch segment := uint32(number); {
	case !out.MAC.IsZero():
		return f.deliver(b, out, p)
	case f.podBehind(b, out.Name) != nil:
		return trace.Hop{Text: "arrives at the pod of " + vmName(f.podBehind(b, out.Name))}
	case out.Name == flow.PortIntToTun:
		return enter(f.tunnel(n), flow.PortTunToInt, p, patch)
	case out.Name == flow.PortTunToInt:
		return enter(f.integration(n), flow.PortIntToTun, p, patch)
	case out.Name == n.GatewayTunnelPort():
		return enter(f.tunnel(n), n.GatewayTunnelPortPeer(), p, patch)
	case out.Name == n.GatewayTunnelPortPeer():
		return enter(f.gateway(n), n.GatewayTunnelPort(), p, patch)
	case out.Name == model.TenantPatchPort(segment):
		return enter(f.tunnel(n), model.TunnelPatchPort(segment), p, patch)
	case out.Name == model.TunnelPatchPort(segment):
		return enter(f.tenant(n, segment), model.TenantPatchPort(segment), p, patch)
	case slices.Contains(tunnelPorts, out.Name):
		for to := range f.DB.Nodes() {
			if to.DataIP == p.TunDst {
				p.TunSrc, p.PktMark = n.DataIP, 0
				tunnel := fmt.Sprintf("%s tunnel %d", strings.ToUpper(out.Name), p.TunID)
				hop := enter(f.tunnel(to), out.Name, p, fmt.Sprintf("%s (%s)", tunnel, p.TunDst))
				hop.Via = tunnel
				return hop
			}
		}
		return f.toVTEP(p)
	case !isLink(out):
		return f.deliver(b, out, p)
	}
	// Internal networks may share the external uplink. Only there do frames come from a router's own MAC.
	onExternalUplink := out.Name == n.ExternalPatchPort() && f.DB.RouterByMAC(p.EthSrc) == nil
	external := f.routes(b) && (onExternalUplink || p.EthSrc == handlers.ExternalMAC(f.DB.View, n))
	hop := f.cross(wire{from: b, patch: asIntegrationPort(out.Name), external: external}, p)
	if down := f.uplinkDown(n, out.Name); down != "" && !sameNode(b, hop.Bridge) {
		return lost("%s", down)
	}
	return hop
}

// sameNode reports whether two bridges are br-int and br-gw of one node. Its physical bridges join them, also
// while their interfaces are down. Either may be nil.
func sameNode(a, b *trace.Bridge) bool {
	return a != nil && b != nil && a != b && a.Node == b.Node
}

// behind returns the port with a MAC if its VM is behind an interface, or nil.
func (f *fabric) behind(b *trace.Bridge, out trace.Port, mac model.MAC) *model.Port {
	if vm := f.portWith(mac); vm != nil && f.plugOf(vm).at(b, out) {
		return vm
	}
	return nil
}

// atTarget reports whether a bridge is on a worker that the VM with a MAC may be migrating to.
func (f *fabric) atTarget(b *trace.Bridge, mac model.MAC) bool {
	vm := f.portWith(mac)
	return vm != nil && slices.ContainsFunc(handlers.PlacesOf(f.DB.View, vm)[1:], func(x handlers.Place) bool { return x.Worker == b.Node })
}

// deliver follows a packet through the interface of a VM.
func (f *fabric) deliver(b *trace.Bridge, out trace.Port, p trace.Packet) trace.Hop {
	to := f.behind(b, out, p.EthDst)
	if to == nil {
		return stray(p.EthDst, "behind "+f.interfaceName(b, out))
	}
	switch trouble := f.plugOf(to).trouble; {
	case trouble != "":
		return lost("%s", trouble)
	case p.VLAN != 0:
		return lost("%s gets the packet with VLAN tag %d and ignores it: its port has %s", vmName(to), p.VLAN, tagName(out.Tag))
	}
	return trace.Hop{Text: fmt.Sprintf("arrives at %s on %s", vmName(to), b.Node)}
}

// wire is a physical network, as its sender knows it.
type wire struct {
	from     *trace.Bridge // nil: the sender is a machine in the physical network
	patch    string        // as on br-int
	external bool
	network  *model.Network // of a sender that is no node
}

// cross follows a packet through a physical network. That is taken to be an ordinary switch that knows all
// MACs and carries all VLANs.
func (f *fabric) cross(w wire, p trace.Packet) trace.Hop {
	name := physicalName(w.patch)
	for n := range f.DB.Nodes() { // a patch port has only the start of a long name
		if i := slices.IndexFunc(n.PhysIntfs, func(p model.PhysicalIntf) bool { return model.PatchPort(p.Network) == asIntegrationPort(w.patch) }); i >= 0 {
			name = physicalName(n.PhysIntfs[i].Network)
			break
		}
	}
	if p.VLAN != 0 {
		name += fmt.Sprintf(", VLAN %d,", p.VLAN)
	}
	p.PktMark = 0
	if r := routerOutside(f.DB, p.Dst); w.external && r != nil && p.EthDst != strangerMAC && !f.isUpstream(p) {
		return f.toGateway(r, p, name) // a floating IP has the MAC of its VM
	}
	var to *trace.Bridge
	switch r, vm := f.DB.RouterByMAC(p.EthDst), f.portWith(p.EthDst); {
	case r != nil:
		if n := f.DB.Node(handlers.SiteOf(f.DB.View, r.Name).Hostname); n != nil {
			to = f.gateway(n)
		}
	case vm == nil:
		return f.leave(name, w.external, p)
	default:
		switch x := f.plugOf(vm); {
		case x.bridge != nil:
			to = f.integration(f.DB.Node(x.bridge.Node))
		case x.trouble != "":
			return lost("%s", x.trouble)
		case !w.external:
			return trace.Hop{Text: fmt.Sprintf("leaves via %s for %s", name, vmName(vm))}
		}
	}
	where := "in " + strings.TrimSuffix(name, ",")
	if to == nil || to == w.from {
		return stray(p.EthDst, where)
	}
	in := f.uplink(to, w, p)
	if in == "" {
		return stray(p.EthDst, where+": "+to.Node+" has no uplink to it")
	}
	if down := f.uplinkDown(f.DB.Node(to.Node), in); down != "" && !sameNode(w.from, to) {
		return lost("%s", down)
	}
	return enter(to, in, p, name)
}

// leave follows a packet to a machine that has no port.
func (f *fabric) leave(name string, external bool, p trace.Packet) trace.Hop {
	switch {
	case external && !f.isUpstream(p):
		return trace.Hop{Text: fmt.Sprintf("leaves via %s for a host in the external network", name)}
	case external && routerOutside(f.DB, p.Dst) != nil:
		f.note("The trace assumes that the upstream router sends the packet back into the external network.")
		return f.fromOutside(p)
	case external && p.Dst.Is6():
		return trace.Hop{Text: fmt.Sprintf("leaves via %s for the next hop", name)}
	case p.EthDst == strangerMAC:
		return trace.Hop{Text: fmt.Sprintf("leaves via %s for a host that kvnet does not manage", name)}
	}
	return trace.Hop{Text: fmt.Sprintf("leaves via %s for the upstream router %s", name, p.EthDst)}
}

// uplink returns the port of a br-int or br-gw that is in a physical network, or "". Nodes may have different
// names for one, unless a network names it as its physicalNetwork. Two uplinks of the sender are never one.
func (f *fabric) uplink(b *trace.Bridge, w wire, p trace.Packet) string {
	n := f.DB.Node(b.Node)
	for _, port := range b.Ports {
		if asIntegrationPort(port.Name) == w.patch {
			return port.Name
		}
	}
	network := w.network
	for _, mac := range []model.MAC{p.EthSrc, p.EthDst} {
		if vm := f.portWith(mac); vm != nil {
			network = f.DB.Network(vm.NetworkID)
		}
	}
	if w.external || network != nil && network.PhysicalNetwork != "" && len(n.PhysIntfs) > 0 {
		return ""
	}
	var patches []string
	if network != nil {
		for _, name := range handlers.UplinksOf(f.DB.View, n.Hostname, network.ID).Names {
			if f.routes(b) {
				patches = append(patches, n.GatewayPatchPort(name))
			} else {
				patches = append(patches, model.PatchPort(name))
			}
		}
	}
	for _, port := range b.Ports {
		if name := asIntegrationPort(port.Name); isLink(port) && name != flow.PortIntToTun && name != asIntegrationPort(n.ExternalPatchPort()) {
			patches = append(patches, port.Name)
		}
	}
	for _, patch := range patches {
		if w.from == nil || !slices.Contains(f.DB.Node(w.from.Node).PhysicalPorts(), asIntegrationPort(patch)) {
			return patch
		}
	}
	return ""
}

// uplinkDown says that the interface behind a patch port is down, if it is.
func (f *fabric) uplinkDown(n *model.Node, patch string) string {
	for _, p := range n.PhysIntfs {
		for i := range f.DB.InterfacesByHost(n.Hostname) {
			if model.PatchPort(p.Network) == asIntegrationPort(patch) && i.Name == p.Intf && !i.Up {
				return fmt.Sprintf("interface %s of %s, the uplink to physical network %s, is down", i.Name, n.Hostname, p.Network)
			}
		}
	}
	return ""
}

func tagName(tag uint16) string {
	if tag == 0 {
		return "no VLAN tag"
	}
	return fmt.Sprintf("VLAN tag %d", tag)
}
