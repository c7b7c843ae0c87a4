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
	if why := cmp.Or(f.whyDenied(l), f.whyNotFromCluster(l)); why != "" {
		return why
	}
	switch stage := f.stageOf(l.path.Steps); stage {
	case stageClassify:
		return f.whyNotClassified(last)
	case stagePortSecurity:
		if last.Table == flow.TableMessages {
			return fmt.Sprintf("a VM may not act as a DHCPv6 server: UDP from port %d and to port %d is dropped", dhcpv6ServerPort, dhcpv6ClientPort)
		}
		return f.whyForged(p)
	case stageServices:
		if n := l.sender.network; n != nil && p.EthDst == model.ResponderMAC {
			return fmt.Sprintf("no router has network %s among its internal networks", n.ID)
		}
		if handlers.IsProtected(f.DB.View, last.Bridge.Node, p.Src) {
			return fmt.Sprintf("%s is a node's address, which VMs may not use: %s shares an uplink between the host and its VMs", p.Src, last.Bridge.Node)
		}
	case stageEgress, stageIngress:
		return f.whyRefused(l, stage)
	}
	return f.whyNotDelivered(l)
}

// whyNotAtTarget says that a migration target drops a packet because its VM does not run there; empty: that is not why.
func (f *fabric) whyNotAtTarget(l leg) string {
	last := l.path.Last()
	to := f.portWith(l.path.Packet.EthDst)
	waits := last.Table == flow.TableMigrated || last.Rule != nil && last.Rule.Match.Registers == flow.Register(handlers.RegMigrated, handlers.NotMigrated)
	if to == nil || !waits {
		return ""
	}
	return fmt.Sprintf("%s is migrating to %s, but does not run there yet", vmName(to), last.Bridge.Node)
}

// plugTrouble says what is wrong with the interface of the port with a MAC; empty: nothing.
func (f *fabric) plugTrouble(mac model.MAC) string {
	p := f.portWith(mac)
	if p == nil {
		return ""
	}
	x := f.plugOf(p)
	return cmp.Or(x.trouble, x.unbound)
}

func (f *fabric) whyNotClassified(s trace.Step) string {
	switch {
	case s.In.Name == flow.PortIntToTun || strings.HasPrefix(s.In.Name, model.TenantPatchPrefix):
		return fmt.Sprintf("%s has no port in this tunnel network", bridgeName(s.Bridge))
	case strings.HasPrefix(s.In.Name, model.PatchPortPrefix):
		return fmt.Sprintf("%s is unused: only the first %d phyIntfs of node %s are used", physicalName(s.In.Name), handlers.MaxUplinks, s.Bridge.Node)
	case s.Table == flow.TableClassifyMAC:
		return cmp.Or(f.plugTrouble(s.Packet.EthSrc), fmt.Sprintf("no unbound port with MAC %s may send on %s", s.Packet.EthSrc, f.interfaceName(s.Bridge, s.In)))
	}
	return cmp.Or(f.plugTrouble(s.Packet.EthSrc), f.interfaceName(s.Bridge, s.In)+" is not bound to a port")
}

// whyForged says why port security drops a packet.
func (f *fabric) whyForged(p trace.Packet) string {
	vm := f.portWith(p.EthSrc)
	if vm == nil {
		return fmt.Sprintf("the source MAC %s does not belong to the interface's port", p.EthSrc)
	}
	if why := f.whyNoIPv6(p, vm); why != "" {
		return why
	}
	db := viewOf(f.DB, p.Dst)
	if own := db.Port(vm.MAC); own.IP == p.Src {
		if conflict := handlers.CheckAddress(db, own); conflict != nil {
			return fmt.Sprintf("%s may not send from %s: it needs %s", vmName(vm), p.Src, conflict.Message)
		}
	}
	return fmt.Sprintf("%s may not send from %s, which is neither its %s nor in its allowedAddresses", vmName(vm), p.Src, p.Family().Field("ipAddress"))
}

// whyRefused says which security groups have refused a packet.
func (f *fabric) whyRefused(l leg, stage string) string {
	p := l.path.Packet
	vm, direction, way, far := f.portWith(p.EthDst), "ingress", "in", "from "+p.Src.String()
	if stage == stageEgress {
		vm, direction, way, far = f.portWith(p.EthSrc), "egress", "out", "to "+p.Dst.String()
	}
	switch {
	case vm == nil:
		return ""
	case handlers.ZoneOf(f.DB.View, vm.NetworkID) == 0:
		return fmt.Sprintf("network %s has no conntrack zone yet", vm.NetworkID)
	case len(vm.SecurityGroups) == 0:
		return fmt.Sprintf("%s has no security group, so no traffic is allowed %s", vmName(vm), way)
	}
	rule := "rule"
	if p.Family() == model.IPv6 {
		rule = "IPv6 rule"
	}
	return cmp.Or(f.whyNoIPv6(p, vm), f.whyNoIPv6Rule(p, vm, direction),
		fmt.Sprintf("no %s of security group %s lets %s %s (%s, %s)", rule, f.groupNames(vm.SecurityGroups...), p.Service(), way, vmName(vm), far))
}

// whyNotDelivered says why a bridge with VMs has neither an interface nor an uplink for a packet.
func (f *fabric) whyNotDelivered(l leg) string {
	last, p := l.path.Last(), l.path.Packet
	to, node := f.portWith(p.EthDst), last.Bridge.Node
	if why := cmp.Or(f.plugTrouble(p.EthDst), f.plugTrouble(p.EthSrc)); why != "" {
		return why
	}
	fromVM := !isLink(last.In)
	switch n := l.sender.network; {
	case fromVM && n != nil && !n.Type.IsTunnel() && len(handlers.UplinksOf(f.DB.View, node, n.ID).Names) == 0:
		return fmt.Sprintf("network %s has no uplink on %s: %s is not in the node's phyIntfs", n.ID, node, physicalName(n.PhysicalNetwork))
	case to == nil || f.plugOf(to).bridge != last.Bridge:
		return fmt.Sprintf("no port on %s has MAC %s", bridgeName(last.Bridge), p.EthDst)
	case fromVM || !strings.HasPrefix(last.In.Name, model.PatchPortPrefix) || last.In.Name == flow.PortIntToTun:
		return fmt.Sprintf("MAC %s belongs to %s, which is in another network, %s", p.EthDst, vmName(to), to.NetworkID)
	}
	return f.otherNetwork(last, to.NetworkID)
}

// otherNetwork says how a frame from an uplink differs from those of a network.
func (f *fabric) otherNetwork(s trace.Step, network string) string {
	u := handlers.UplinksOf(f.DB.View, s.Bridge.Node, network)
	switch tag, _ := handlers.VLANTag(f.DB.View, network); {
	case u.Problem != nil:
		return fmt.Sprintf("network %s is not set up on %s: it waits for %s", network, s.Bridge.Node, u.Problem.Message)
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
	db, arriving := viewOf(f.DB, p.Dst), slices.Contains(tunnelPorts, last.In.Name)
	switch r := f.DB.RouterByMAC(p.EthDst); {
	case last.Table == flow.TableTunnelSource:
		return fmt.Sprintf("the tunnel's source %s is neither the dataIp nor the managementIp of another node", p.TunSrc)
	case arriving && r != nil:
		return fmt.Sprintf("router %s accepts frames only from its own networks, and on %[3]s none of them has segment id %[2]d", r.Name, p.TunID, last.Bridge.Node)
	case last.Table == flow.TableOutput && r != nil:
		return fmt.Sprintf("router %s does not accept the source address %s from this network", r.Name, p.Src)
	case arriving:
		return fmt.Sprintf("%s has no port in a %s network with segment id %d", last.Bridge.Node, strings.ToUpper(last.In.Name), p.TunID)
	case r != nil && handlers.SiteOf(f.DB.View, r.Name).Hostname == "":
		if to, ok := handlers.RoutingTableOf(db, r.Name).SubnetWith(p.Dst); ok && to.Tunnel && p.Dst != to.Gateway &&
			db.HolderOfAddress(to.ID, p.Dst) == nil && !slices.Contains(handlers.VIPsOf(db, to.ID), p.Dst) {
			return f.unowned(to.ID, p.Dst)
		}
		if lb := f.balancer(p); lb != nil {
			return fmt.Sprintf("router %s has no gateway, and load balancer %s needs one for this packet", r.Name, lb.Name)
		}
		return fmt.Sprintf("router %s has no gateway, and workers route only between the ports of its tunnel networks", r.Name)
	}
	return cmp.Or(f.plugTrouble(p.EthDst), fmt.Sprintf("br-tun has no path to %s", p.Dst))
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
