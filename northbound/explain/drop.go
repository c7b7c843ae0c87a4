package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// whyNotSwitched says why a bridge with VMs drops a packet.
func (f *fabric) whyNotSwitched(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	switch stage := f.stageOf(l.path.Steps); stage {
	case stageClassify:
		return f.whyNotClassified(last)
	case stagePortSecurity:
		return f.whyForged(p)
	case stageServices:
		if handlers.IsProtected(f.DB.View, last.Bridge.Node, p.Src) {
			return fmt.Sprintf("%s is the address of a node, and %s shares an uplink with its host", p.Src, last.Bridge.Node)
		}
	case stageEgress, stageIngress:
		return f.whyRefused(l, stage)
	}
	return f.whyNotDelivered(l)
}

// plugTrouble says what is wrong with the interface of the port with a MAC; empty: nothing.
func (f *fabric) plugTrouble(mac model.MAC) string {
	p := f.DB.Port(mac)
	if p == nil {
		return ""
	}
	x := f.plugOf(p)
	return cmp.Or(x.trouble, x.unbound)
}

func (f *fabric) whyNotClassified(s trace.Step) string {
	switch {
	case s.In.Name == flow.PortIntToTun || strings.HasPrefix(s.In.Name, model.TenantPatchPrefix):
		return fmt.Sprintf("%s has no port of this tunnel network", bridgeName(s.Bridge))
	case strings.HasPrefix(s.In.Name, model.PatchPortPrefix):
		return fmt.Sprintf("%s is not among the first %d in phyIntfs of %s", physicalName(s.In.Name), handlers.MaxUplinks, s.Bridge.Node)
	case s.Table == flow.TableClassifyMAC:
		return cmp.Or(f.plugTrouble(s.Packet.EthSrc), fmt.Sprintf("no unbound port with MAC %s may send on interface %s", s.Packet.EthSrc, portName(s.In)))
	}
	return cmp.Or(f.plugTrouble(s.Packet.EthSrc), fmt.Sprintf("interface %s is bound to no port", portName(s.In)))
}

// whyForged says why port security drops a packet.
func (f *fabric) whyForged(p trace.Packet) string {
	vm := f.DB.Port(p.EthSrc)
	if vm == nil {
		return fmt.Sprintf("MAC %s is not that of the interface's port", p.EthSrc)
	}
	if conflict := handlers.CheckAddress(f.DB.View, vm); conflict != nil && vm.IP == p.Src {
		return fmt.Sprintf("%s may not send from %s: it needs %s", vmName(vm), p.Src, conflict.Message)
	}
	return fmt.Sprintf("%s may not send from %s, which is neither its ipAddress nor in its allowedAddresses", vmName(vm), p.Src)
}

// whyRefused says which security groups have refused a packet.
func (f *fabric) whyRefused(l leg, stage string) string {
	p := l.path.Packet
	vm, way, far := f.DB.Port(p.EthDst), "in", "from "+p.Src.String()
	if stage == stageEgress {
		vm, way, far = f.DB.Port(p.EthSrc), "out", "to "+p.Dst.String()
	}
	switch {
	case vm == nil:
		return ""
	case handlers.ZoneOf(f.DB.View, vm.NetworkID) == 0:
		return fmt.Sprintf("network %s has no conntrack zone yet", vm.NetworkID)
	case len(vm.SecurityGroups) == 0:
		return fmt.Sprintf("%s has no security group, so nothing goes %s", vmName(vm), way)
	}
	return fmt.Sprintf("no rule of security group %s lets %s %s (%s, %s)", strings.Join(vm.SecurityGroups, " or "), p.Service(), way, vmName(vm), far)
}

// whyNotDelivered says why a bridge with VMs has neither an interface nor an uplink for a packet.
func (f *fabric) whyNotDelivered(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	to, node := f.DB.Port(p.EthDst), last.Bridge.Node
	if why := cmp.Or(f.plugTrouble(p.EthDst), f.plugTrouble(p.EthSrc)); why != "" {
		return why
	}
	fromVM := !isLink(last.In)
	switch n := l.sender.network; {
	case to != nil && last.Table == flow.TableMigrated:
		return fmt.Sprintf("%s is only the migration target of %s, which doesn't run there yet", node, vmName(to))
	case fromVM && n != nil && !n.Type.IsTunnel() && len(handlers.UplinksOf(f.DB.View, node, n.ID).Names) == 0:
		return fmt.Sprintf("network %s has no uplink on %s: %s is not in the node's phyIntfs", n.ID, node, physicalName(n.PhysicalNetwork))
	case to == nil || f.plugOf(to).bridge != last.Bridge:
		return fmt.Sprintf("no port on %s has MAC %s", bridgeName(last.Bridge), p.EthDst)
	case fromVM || !strings.HasPrefix(last.In.Name, model.PatchPortPrefix) || last.In.Name == flow.PortIntToTun:
		return fmt.Sprintf("MAC %s is that of %s in another network, %s", p.EthDst, vmName(to), to.NetworkID)
	}
	return f.otherNetwork(last, to.NetworkID)
}

// otherNetwork says how a frame from an uplink differs from those of a network.
func (f *fabric) otherNetwork(s trace.Step, network string) string {
	u := handlers.UplinksOf(f.DB.View, s.Bridge.Node, network)
	switch tag, _ := handlers.VLANTag(f.DB.View, network); {
	case u.Missing != "":
		return fmt.Sprintf("network %s has no effect on %s: it waits for %s", network, s.Bridge.Node, u.Missing)
	case tag != s.Packet.VLAN:
		return fmt.Sprintf("the packet has %s, but network %s has %s", tagName(s.Packet.VLAN), network, tagName(tag))
	case len(u.Names) == 0:
		return fmt.Sprintf("network %s has no uplink on %s", network, s.Bridge.Node)
	case !slices.ContainsFunc(u.Names, func(name string) bool { return model.PatchPort(name) == asIntegrationPort(s.In.Name) }):
		return fmt.Sprintf("the packet comes from %s, but on %s network %s uses %s", physicalName(s.In.Name), s.Bridge.Node, network, strings.Join(u.Names, " and "))
	}
	return ""
}

// whyNotTunneled says why br-tun drops a packet.
func (f *fabric) whyNotTunneled(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	arriving := slices.Contains(tunnelPorts, last.In.Name)
	switch r := f.DB.RouterByMAC(p.EthDst); {
	case last.Table == flow.TableTunnelSource:
		return fmt.Sprintf("the tunnel's source %s is neither the dataIp nor the managementIp of another node", p.TunSrc)
	case arriving && r != nil:
		return fmt.Sprintf("router %s accepts frames only from its own networks, and segment %d is none of them on %s", r.Name, p.TunID, last.Bridge.Node)
	case last.Table == flow.TableOutput && r != nil:
		return fmt.Sprintf("router %s accepts frames only from its own networks, and none with the source address %s from this one", r.Name, p.Src)
	case arriving:
		return fmt.Sprintf("%s has no port in a %s network with segment id %d", last.Bridge.Node, strings.ToUpper(last.In.Name), p.TunID)
	case r != nil && handlers.SiteOf(f.DB.View, r.Name).Hostname == "":
		if to, ok := handlers.RoutingTableOf(f.DB.View, r.Name).SubnetWith(p.Dst); ok && to.Tunnel && p.Dst != to.Gateway &&
			f.DB.HolderOfAddress(to.ID, p.Dst) == nil && !slices.Contains(handlers.VIPsOf(f.DB.View, to.ID), p.Dst) {
			return f.unowned(to.ID, p.Dst)
		}
		if lb := f.balancer(p); lb != nil {
			return fmt.Sprintf("router %s has no gateway, and workers do not balance this packet for load balancer %s", r.Name, lb.Name)
		}
		return fmt.Sprintf("router %s has no gateway, and workers route only between the ports of its tunnel networks", r.Name)
	}
	return cmp.Or(f.plugTrouble(p.EthDst), fmt.Sprintf("br-tun has no way to %s", p.Dst))
}

// whyNotAdmitted says why a gateway's first table drops a frame for a router.
func (f *fabric) whyNotAdmitted(l leg) string {
	last := l.path.Last()
	r := f.DB.RouterByMAC(last.Packet.EthDst)
	if r == nil {
		return ""
	}
	why := fmt.Sprintf("router %s accepts frames only from its own networks", r.Name)
	if n := l.sender.network; n != nil && !n.Type.IsTunnel() {
		if detail := f.otherNetwork(last, n.ID); detail != "" {
			why += ": " + detail
		}
	}
	return why
}
