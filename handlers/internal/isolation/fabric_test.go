package isolation

import (
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// The receivers and senders that are no VMs.
const (
	lan      = "lan"      // a host on the physical network of that name
	external = "external" // the upstream router, and all behind it
	leader   = "leader"
)

// fabric is the bridges of a cluster with their rules, and what connects them. A physical network is a hub, so
// every node sees each frame on it.
type fabric struct {
	*cluster
	bridges    map[model.DPID]*trace.Bridge
	patches    map[socket]socket
	interfaces map[string]socket        // by the name of who is behind them
	dropRules  map[string][]*trace.Rule // by kind
}

// resolved stands for what gateways learn, which a trace does not: every next hop is known.
var resolved = trace.Rule{Table: flow.TableGwLearned, Actions: []flow.Action{reg.Resolved.Load()}}

// socket is a port of a bridge.
type socket struct {
	bridge *trace.Bridge
	port   trace.Port
}

var tunnelPorts = []string{"vxlan", "geneve"}

func addPort(b *trace.Bridge, name string) socket {
	b.Ports = append(b.Ports, trace.Port{Name: name, Number: uint32(len(b.Ports) + 1)})
	return socket{b, b.Ports[len(b.Ports)-1]}
}

func newFabric(c *cluster) *fabric {
	f := &fabric{c, map[model.DPID]*trace.Bridge{}, map[socket]socket{}, map[string]socket{}, map[string][]*trace.Rule{}}
	db := c.DB.Snapshot().View
	for _, name := range []string{lan, external} {
		flood := flow.Rule{Actions: []flow.Action{flow.Output{Port: flow.Flood}}}
		f.interfaces[name] = addPort(&trace.Bridge{Name: name, Rules: []trace.Rule{{Rule: flood}}}, name)
	}
	for n := range db.Nodes() {
		f.addBridges(n)
		for _, i := range db.NodeStatus(n.Hostname).Unbound {
			f.interfaces[i.Name] = addPort(f.bridges[n.IntegrationDPID()], i.Name)
		}
	}
	f.interfaces["stray"] = addPort(f.bridges[db.Node("w1").IntegrationDPID()], "stray") // kvnet does not know it
	for p := range db.Ports() {
		attachments, _ := handlers.Attachments(db, p)
		for _, a := range attachments {
			if a.Interface != "" {
				f.interfaces[a.Interface] = addPort(f.bridges[a.DPID], a.Interface)
			}
		}
	}
	if c.sharedRules {
		db = db.SharingRules()
	}
	desired.Compute(db.CacheFacts(), func(o flow.Owner, set flow.Set) {
		if slices.ContainsFunc(set.Problems, func(p *model.Problem) bool { return !strings.Contains(p.Message, missingPolicy) }) {
			c.T.Errorf("%s waits for %v", o, set.Problems)
		}
		for _, r := range set.Rules {
			for _, r.Switch = range switchesOf(db, r) {
				f.bridges[r.Switch].Rules = append(f.bridges[r.Switch].Rules, trace.Rule{Rule: r, Owner: o})
			}
		}
		for _, g := range set.Groups {
			switches := []model.DPID{g.Switch}
			if g.Scope != nil {
				switches = g.Scope.Switches(db)
			}
			for _, d := range switches {
				f.bridges[d].Groups[g.ID] = g
			}
		}
	}, all.Handlers()...)
	for _, b := range f.bridges {
		b.Rules = append(b.Rules, resolved)
		for i := range b.Rules {
			if r := &b.Rules[i]; drops(r) {
				kind := kindOf(r)
				f.dropRules[kind] = append(f.dropRules[kind], r)
			}
		}
		var ports []model.SwitchPort
		for _, p := range b.Ports {
			ports = append(ports, model.SwitchPort{DPID: b.DPID, Name: p.Name, Number: p.Number})
		}
		c.DB.SwitchConnected(model.Switch{DPID: b.DPID}, ports)
	}
	return f
}

func switchesOf(db state.View, r flow.Rule) []model.DPID {
	if r.Shared == nil {
		return []model.DPID{r.Switch}
	}
	return slices.DeleteFunc(slices.Clone(r.Shared.Scope.Switches(db)), func(d model.DPID) bool { return slices.Contains(r.Shared.Except, d) })
}

func (f *fabric) addBridges(n *model.Node) {
	add := func(name string, d model.DPID) *trace.Bridge {
		f.bridges[d] = &trace.Bridge{Node: n.Hostname, Name: name, DPID: d, Groups: map[uint32]flow.Group{}}
		return f.bridges[d]
	}
	connect := func(a, b socket) { f.patches[a], f.patches[b] = b, a }
	tunnel := add(model.BridgeTunnel, n.TunnelDPID())
	for _, name := range tunnelPorts {
		addPort(tunnel, name)
	}
	addWithUplinks := func(name string, d model.DPID, combined bool) {
		b := add(name, d)
		port, peer := model.GatewayTunnelPatch(combined)
		connect(addPort(b, port), addPort(tunnel, peer))
		for _, p := range n.PhysIntfs {
			connect(addPort(b, model.GatewayPatchPort(combined, p.Network)), addPort(f.interfaces[p.Network].bridge, d.String()))
		}
	}
	addWithUplinks(model.BridgeIntegration, n.IntegrationDPID(), false)
	if n.IsCombined() {
		addWithUplinks(model.BridgeGateway, n.GatewayDPID(), true)
	}
	for _, s := range handlers.SwitchesOn(f.DB.Snapshot().View, n.Hostname) {
		if s.Tenant != 0 {
			connect(addPort(add(s.Name, s.DPID), model.TenantPatchPort(s.Tenant)), addPort(tunnel, model.TunnelPatchPort(s.Tenant)))
		}
	}
}

// follow returns where a packet goes that leaves a bridge.
func (f *fabric) follow(from socket, p trace.Packet) trace.Hop {
	if to, ok := f.patches[from]; ok {
		p.TunID, p.TunSrc, p.TunDst = 0, netip.Addr{}, netip.Addr{}
		if to.bridge.Node == "" { // a physical network
			p.PktMark = 0
		}
		return trace.Hop{Bridge: to.bridge, In: to.port, Packet: p}
	}
	if !slices.Contains(tunnelPorts, from.port.Name) {
		return trace.Hop{}
	}
	db := f.DB.Snapshot()
	for n := range db.Nodes() {
		if n.DataIP == p.TunDst && db.Node(from.bridge.Node) != nil {
			p.TunSrc, p.TunDst, p.PktMark = db.Node(from.bridge.Node).DataIP, netip.Addr{}, 0
			to := f.tunnelPort(n.Hostname, from.port.Name)
			return trace.Hop{Bridge: to.bridge, In: to.port, Packet: p}
		}
	}
	return trace.Hop{Lost: true}
}

func (f *fabric) tunnelPort(node, kind string) socket {
	b := f.bridges[f.DB.Snapshot().Node(node).TunnelDPID()]
	port, _ := b.Port(flow.NamedPort(kind))
	return socket{b, port}
}
