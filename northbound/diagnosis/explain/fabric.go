package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// fabric is the bridges of all nodes, and what joins them. It makes a bridge when a packet comes
// there.
type fabric struct {
	Sources
	ctx     context.Context
	rules   func(*trace.Bridge) // gives a bridge its rules and groups
	bridges map[model.DPID]*trace.Bridge
	notes   []string
	// sender is the port that begins the exchange being traced, or nil.
	sender *model.Port
	// reachable are the networks that the packet can be in, and addresses are its two ends. They tell apart the users of an allowed MAC.
	reachable []string
	addresses []netip.Addr
	// assumedPorts are the interfaces that the trace has picked for unbound ports. They may be those of other VMs.
	assumedPorts map[bridgePort]bool
	// pods has the port of the VM for each switch port by which a pod forwards to one.
	pods map[bridgePort]*model.Port
	// readsSwitches says that the rules are those that the switches hold, with what they have learned.
	readsSwitches bool
}

type bridgePort struct {
	bridge *trace.Bridge
	name   string
}

func newFabric(ctx context.Context, s Sources) *fabric {
	f := &fabric{Sources: s, ctx: ctx, bridges: map[model.DPID]*trace.Bridge{}, assumedPorts: map[bridgePort]bool{}}
	f.pods = map[bridgePort]*model.Port{}
	f.rules = func(b *trace.Bridge) {
		b.Groups = s.Engine.WantedShared(b.DPID, func(r flow.Rule, o flow.Owner, others []flow.Owner) {
			b.Rules = append(b.Rules, trace.Rule{Rule: r, Owner: o, SharedWith: others})
		})
		if f.routes(b) {
			b.Rules = append(b.Rules, anyNeighbour)
		}
	}
	return f
}

func (f *fabric) note(format string, args ...any) { f.notes = appendNew(f.notes, format, args...) }

// appendNew appends a sentence unless the list has it.
func appendNew(list []string, format string, args ...any) []string {
	if text := fmt.Sprintf(format, args...); !slices.Contains(list, text) {
		return append(list, text)
	}
	return list
}

// tunnelPorts are the ports of br-tun that lead to other nodes.
var tunnelPorts = []string{"vxlan", "gre", "geneve", "stt"}

func (f *fabric) integration(n *model.Node) *trace.Bridge {
	links := n.PhysicalPorts()
	// Only the switch knows the ports that its node doesn't name.
	if !slices.ContainsFunc(links, func(l string) bool { return l != n.ExternalPatchPort() }) {
		links = append(links, model.PatchPortPrefix+"(unknown)")
	}
	links = append(links, flow.PortIntToTun)
	if n.IsDedicatedGateway() {
		links = append(links, n.ExternalPatchPort())
	}
	for p := range f.DB.SwitchPorts(n.IntegrationDPID()) {
		if strings.HasPrefix(p.Name, model.PatchPortPrefix) {
			links = append(links, p.Name)
		}
	}
	return f.bridge(n, model.BridgeIntegration, n.IntegrationDPID(), links)
}

// gateway returns the bridge that runs a node's routers.
func (f *fabric) gateway(n *model.Node) *trace.Bridge {
	if !n.IsCombined() {
		return f.integration(n)
	}
	links := []string{n.GatewayTunnelPort(), n.ExternalPatchPort()}
	for _, p := range n.PhysIntfs {
		links = append(links, n.GatewayPatchPort(p.Network))
	}
	for p := range f.DB.SwitchPorts(n.GatewayDPID()) {
		if strings.HasPrefix(p.Name, model.GatewayPatchPrefix) {
			links = append(links, p.Name)
		}
	}
	return f.bridge(n, model.BridgeGateway, n.GatewayDPID(), links)
}

// asIntegrationPort returns the name that a patch port of br-gw has on br-int, by which the trace knows a
// physical network. Other names stay.
func asIntegrationPort(port string) string {
	if network, ok := strings.CutPrefix(port, model.GatewayPatchPrefix); ok {
		return model.PatchPort(network)
	}
	return port
}

func (f *fabric) tunnel(n *model.Node) *trace.Bridge {
	links := append([]string{flow.PortTunToInt, n.GatewayTunnelPortPeer()}, tunnelPorts...)
	for network := range f.DB.Networks() {
		if segment, _ := network.Segment(); network.Type.IsTunnel() {
			links = append(links, model.TunnelPatchPort(segment))
		}
	}
	return f.bridge(n, model.BridgeTunnel, n.TunnelDPID(), links)
}

func (f *fabric) tenant(n *model.Node, segment uint32) *trace.Bridge {
	return f.bridge(n, model.TenantBridge(segment), model.TenantDPID(n.Hostname, segment), []string{model.TenantPatchPort(segment)})
}

func (f *fabric) bridgeOf(s handlers.Switch) *trace.Bridge {
	if s.Tenant != 0 {
		return f.tenant(f.DB.Node(s.Worker), s.Tenant)
	}
	return f.integration(f.DB.Node(s.Worker))
}

// isLink reports whether a port leads to another bridge.
func isLink(p trace.Port) bool {
	return p.MAC.IsZero() && (strings.HasPrefix(asIntegrationPort(p.Name), model.PatchPortPrefix) || strings.HasPrefix(p.Name, model.TenantPatchPrefix))
}

// bridge returns a bridge with its VMs and its links to other bridges. A switch that is not connected
// is taken to have all links.
func (f *fabric) bridge(n *model.Node, name string, d model.DPID, links []string) *trace.Bridge {
	if b := f.bridges[d]; b != nil {
		return b
	}
	b := &trace.Bridge{Node: n.Hostname, Name: name, DPID: d}
	sw := f.DB.Switch(d)
	slices.Sort(links)
	for _, link := range slices.Compact(links) {
		if p := f.DB.SwitchPort(d, link); p != nil {
			b.Ports = append(b.Ports, trace.Port{Name: link, Number: p.Number})
		} else if link != "" && (sw == nil || !sw.Connected) {
			b.Ports = append(b.Ports, trace.Port{Name: link})
		}
	}
	if name != model.BridgeTunnel {
		f.addInterfaces(b)
	}
	f.rules(b)
	f.bridges[d] = b
	return b
}

// addInterfaces gives a bridge the interfaces of VMs. A bound one has the MAC of its port, and an unbound one
// has none. If kvnet doesn't know the interfaces, each port gets one without a name.
func (f *fabric) addInterfaces(b *trace.Bridge) {
	add := func(port trace.Port) {
		if p := f.DB.SwitchPort(b.DPID, port.Name); p != nil {
			port.Number = p.Number
		}
		if _, has := b.Port(flow.NamedPort(port.Name)); port.Name == "" || !has {
			b.Ports = append(b.Ports, port)
		}
	}
	for _, id := range handlers.NetworksOn(f.DB.View, b.Node) {
		for p := range f.DB.PortsByNetwork(id) {
			if !f.mayBeOn(p, b.Node) {
				continue
			}
			attachments, _ := handlers.AllAttachments(f.DB.View, p)
			blind, _ := f.blind(attachments)
			for _, a := range attachments {
				if a.DPID == b.DPID && (a.Interface != "" || a == blind) {
					add(trace.Port{Name: a.Interface, Tag: a.Segment.Tag(), MAC: p.MAC})
				}
				if a.DPID == b.DPID && a.ClusterIngress != "" {
					add(trace.Port{Name: a.ClusterIngress})
					f.pods[bridgePort{b, a.ClusterIngress}] = p
				}
			}
		}
	}
	if st := f.DB.NodeStatus(b.Node); st != nil {
		for _, i := range st.Unbound {
			if i.Bridge == b.Name {
				add(trace.Port{Name: i.Name, Tag: i.Tag})
			}
		}
	}
}

func (f *fabric) mayBeOn(p *model.Port, worker string) bool {
	return handlers.MayBeAnywhere(f.DB.View, p) || slices.ContainsFunc(handlers.PlacesOf(f.DB.View, p), func(x handlers.Place) bool { return x.Worker == worker })
}

func bridgeName(b *trace.Bridge) string { return b.Name + " of " + b.Node }
