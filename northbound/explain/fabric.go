package explain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
	"kvnet/southbound/vswitch"
)

// fabric is the bridges of all nodes, and what joins them. It makes a bridge when a packet comes
// there.
type fabric struct {
	Sources
	ctx     context.Context
	rules   func(*trace.Bridge) // gives a bridge its rules and groups
	bridges map[model.DPID]*trace.Bridge
	hosts   map[string]vswitch.Inventory
	notes   []string
}

func newFabric(ctx context.Context, s Sources) *fabric {
	f := &fabric{Sources: s, ctx: ctx, bridges: map[model.DPID]*trace.Bridge{}, hosts: map[string]vswitch.Inventory{}}
	f.rules = func(b *trace.Bridge) {
		b.Groups = s.Engine.Wanted(b.DPID, func(r flow.Rule, o flow.Owner) { b.Rules = append(b.Rules, trace.Rule{Rule: r, Owner: o}) })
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
	if n.Type == model.NodeGateway {
		links = append(links, flow.PortIntToTun, n.ExternalPatchPort())
	}
	for p := range f.DB.SwitchPorts(n.IntegrationDPID()) {
		if strings.HasPrefix(p.Name, model.PatchPortPrefix) {
			links = append(links, p.Name)
		}
	}
	return f.bridge(n, model.BridgeIntegration, n.IntegrationDPID(), links)
}

func (f *fabric) tunnel(n *model.Node) *trace.Bridge {
	links := append([]string{flow.PortTunToInt}, tunnelPorts...)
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
	ports := slices.Collect(f.DB.PortsByDevice(n.IntegrationDPID()))
	for key := range f.DB.PortStatusesByDevice(n.IntegrationDPID()) {
		if p := f.DB.PortByKey(key); p != nil && !slices.Contains(ports, p) {
			ports = append(ports, p)
		}
	}
	for _, p := range ports {
		if handlers.PlaceOf(f.DB.View, p).Bridge == d && !f.offWorkers(p) {
			port, _ := f.plug(b, p)
			b.Ports = append(b.Ports, port)
		}
	}
	f.rules(b)
	f.bridges[d] = b
	return b
}

// offWorkers reports whether the port of a provider network counts as a machine somewhere in the physical
// network: it is on no worker that is known, and packets may reach it all the same.
func (f *fabric) offWorkers(p *model.Port) bool {
	n := f.DB.Network(p.NetworkID)
	if n == nil || n.Type.IsTunnel() || len(handlers.BridgesOf(f.DB.View, p)) > 0 {
		return false
	}
	return handlers.PlaceOf(f.DB.View, p).Worker != "" || !f.DB.Policy().Closed()
}

// plug returns the port of a VM on its bridge. trouble says why no packet passes it. If no interface
// is marked as the VM's, the port has no name, and the tag of its network.
func (f *fabric) plug(b *trace.Bridge, p *model.Port) (port trace.Port, trouble string) {
	port.MAC = p.MAC
	port.Tag, _ = handlers.Tag(f.DB.View, p.NetworkID)
	for _, i := range f.inventory(b.Node).Ports {
		switch {
		case !i.Names(p):
		case i.Bridge != b.Name:
			trouble = fmt.Sprintf("interface %s of %s is plugged into %s, but network %s is on %s", i.Name, vmName(p), i.Bridge, p.NetworkID, b.Name)
		case !i.Up:
			trouble = fmt.Sprintf("interface %s of %s is down", i.Name, vmName(p))
		default:
			return trace.Port{Name: i.Name, Number: i.Number, Tag: i.Tag, MAC: p.MAC}, ""
		}
	}
	return port, trouble
}

func (f *fabric) inventory(hostname string) vswitch.Inventory {
	inventory, read := f.hosts[hostname]
	if h := f.DB.Host(hostname); !read && h != nil && h.Managed {
		var err error
		if inventory, err = f.Inventory(f.ctx, f.DB.Node(hostname)); err != nil {
			f.note("The interfaces of %s are not known: %v.", hostname, err)
		}
		f.hosts[hostname] = inventory
	}
	return inventory
}

func bridgeName(b *trace.Bridge) string { return b.Name + " of " + b.Node }
