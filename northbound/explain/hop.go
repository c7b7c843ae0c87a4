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

// stray begins the text of a hop into a physical network where the receiver is not.
const stray = "nobody has MAC "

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
		p.TunID = 0
	}
	return trace.Hop{Bridge: b, In: in, Packet: p, Text: fmt.Sprintf("goes by %s to %s", by, bridgeName(b))}
}

// Follow implements trace.Network. Ports are known by their names.
func (f *fabric) Follow(b *trace.Bridge, out trace.Port, p trace.Packet) trace.Hop {
	n, patch := f.DB.Node(b.Node), "patch port "+out.Name
	number, _ := strconv.ParseUint(out.Name[strings.LastIndex(out.Name, "-")+1:], 16, 32)
	switch segment := uint32(number); {
	case !out.MAC.IsZero():
		return f.deliver(b, f.DB.Port(out.MAC), p)
	case out.Name == flow.PortIntToTun:
		return enter(f.tunnel(n), flow.PortTunToInt, p, patch)
	case out.Name == flow.PortTunToInt:
		return enter(f.integration(n), flow.PortIntToTun, p, patch)
	case out.Name == model.TenantPatchPort(segment):
		return enter(f.tunnel(n), model.TunnelPatchPort(segment), p, patch)
	case out.Name == model.TunnelPatchPort(segment):
		return enter(f.tenant(n, segment), model.TenantPatchPort(segment), p, patch)
	case slices.Contains(tunnelPorts, out.Name):
		for to := range f.DB.Nodes() {
			if to.DataIP == p.TunDst {
				return enter(f.tunnel(to), out.Name, p, fmt.Sprintf("%s tunnel %d (%s)", strings.ToUpper(out.Name), p.TunID, p.TunDst))
			}
		}
		return lost("no node has the dataIp %s", p.TunDst)
	}
	if down := f.uplinkDown(n, out.Name); down != "" {
		return lost("%s", down)
	}
	return f.cross(out.Name, out.Name == n.ExternalPatchPort(), p)
}

func (f *fabric) deliver(b *trace.Bridge, to *model.Port, p trace.Packet) trace.Hop {
	switch port, trouble := f.plug(b, to); {
	case trouble != "":
		return lost("%s", trouble)
	case p.VLAN != 0:
		return lost("%s gets the packet with VLAN tag %d and ignores it: its port has %s", vmName(to), p.VLAN, tagName(port.Tag))
	}
	return trace.Hop{Text: fmt.Sprintf("arrives at %s on %s", vmName(to), b.Node)}
}

// cross follows a packet through the physical network behind a patch port. That is taken to be an
// ordinary switch that knows all MACs and carries all VLANs.
func (f *fabric) cross(patch string, external bool, p trace.Packet) trace.Hop {
	wire := strings.TrimSpace("physical network " + strings.TrimPrefix(patch, model.PatchPortPrefix))
	if p.VLAN != 0 {
		wire += fmt.Sprintf(", VLAN %d,", p.VLAN)
	}
	var host string
	switch r, vm := f.DB.RouterByMAC(p.EthDst), f.DB.Port(p.EthDst); {
	case r != nil:
		host = handlers.SiteOf(f.DB.View, r.Name).Hostname
	case vm == nil:
		return f.leave(wire, external, p)
	case !f.offWorkers(vm):
		if host = handlers.PlaceOf(f.DB.View, vm).Worker; host == "" {
			return lost("%s", unplaced(vm))
		}
	case !external:
		return trace.Hop{Text: fmt.Sprintf("leaves by %s for %s", wire, vmName(vm))}
	}
	if n := f.DB.Node(host); n != nil {
		if in := f.uplink(n, patch, external); in != "" {
			if down := f.uplinkDown(n, in); down != "" {
				return lost("%s", down)
			}
			return enter(f.integration(n), in, p, wire)
		}
	}
	return lost("%s%s in %s", stray, p.EthDst, strings.TrimSuffix(wire, ","))
}

// leave follows a packet to a machine that has no port.
func (f *fabric) leave(wire string, external bool, p trace.Packet) trace.Hop {
	switch {
	case external && routerOutside(f.DB, p.Dst) != nil:
		f.note("The upstream router has to send the packet back into the network that it came from.")
		return f.fromOutside(p)
	case p.EthDst == strangerMAC:
		return trace.Hop{Text: fmt.Sprintf("leaves by %s for a machine that kvnet doesn't know", wire)}
	}
	return trace.Hop{Text: fmt.Sprintf("leaves by %s for the upstream router %s", wire, p.EthDst)}
}

// uplink returns the port of a node's br-int in the same physical network as another node's patch port.
// Nodes may have different names for a network inside.
func (f *fabric) uplink(n *model.Node, patch string, external bool) (port string) {
	for _, p := range slices.Backward(f.integration(n).Ports) {
		switch {
		case !p.MAC.IsZero() || p.Name == flow.PortIntToTun:
		case p.Name == patch:
			return patch
		case !external && p.Name != n.ExternalPatchPort():
			port = p.Name
		}
	}
	return port
}

// uplinkDown says that the interface behind a patch port is down, if it is.
func (f *fabric) uplinkDown(n *model.Node, patch string) string {
	for _, p := range n.PhysIntfs {
		for i := range f.DB.InterfacesByHost(n.Hostname) {
			if model.PatchPort(p.Network) == patch && i.Name == p.Intf && !i.Up {
				return fmt.Sprintf("interface %s of %s to physical network %s is down", i.Name, n.Hostname, p.Network)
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
