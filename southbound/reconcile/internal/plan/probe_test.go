package plan

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/trace"
)

// wiring connects the bridges of a fleet, and traces packets through the rules that a planner has published.
// Every worker has an interface for every VM.
type wiring struct {
	planner
	nodes   []*model.Node
	bridges map[model.DPID]*trace.Bridge
	loaded  map[model.DPID]uint64 // the numbers of the versions
}

var (
	toTunnels, fromTunnels = model.GatewayTunnelPatch(false)
	toOutside              = model.GatewayPatchPort(false, "external")
)

func newWiring(p planner) *wiring {
	db := p.db.Snapshot()
	w := &wiring{p, slices.Collect(db.Nodes()), map[model.DPID]*trace.Bridge{}, map[model.DPID]uint64{}}
	ports := []string{toTunnels, toOutside}
	for st := range db.PortStatuses() {
		ports = append(ports, st.Interface)
	}
	for _, n := range w.nodes {
		w.addBridge(&trace.Bridge{Node: n.Hostname, Name: model.BridgeIntegration, DPID: n.IntegrationDPID()}, ports...)
		w.addBridge(&trace.Bridge{Node: n.Hostname, Name: model.BridgeTunnel, DPID: n.TunnelDPID()}, fromTunnels, "vxlan")
	}
	return w
}

func (w *wiring) addBridge(b *trace.Bridge, ports ...string) {
	for i, name := range ports {
		b.Ports = append(b.Ports, trace.Port{Name: name, Number: uint32(i + 1)})
	}
	w.bridges[b.DPID] = b
}

// enter returns the hop to a port of a bridge, which gets its latest rules.
func (w *wiring) enter(d model.DPID, port string, p trace.Packet) trace.Hop {
	b := w.bridges[d]
	if v := w.versions[d]; v.Number != w.loaded[d] {
		w.loaded[d] = v.Number
		b.Rules = b.Rules[:0]
		for f := range w.flows(d) {
			for i, r := range f.Claims {
				if i == 0 || r.IsConjunction() {
					b.Rules = append(b.Rules, trace.Rule{Rule: r.Decode(), Owner: r.Owner()})
				}
			}
		}
		b.Groups = map[uint32]flow.Group{}
		for _, id := range v.GroupIDs() {
			b.Groups[id] = ruleset.Target{Version: v, Switch: d}.Group(id)[0].Group
		}
	}
	in, _ := b.Port(flow.NamedPort(port))
	return trace.Hop{Bridge: b, In: in, Packet: p}
}

// Follow implements trace.Network.
func (w *wiring) Follow(b *trace.Bridge, out trace.Port, p trace.Packet) trace.Hop {
	from := w.snap.Node(b.Node)
	to := slices.IndexFunc(w.nodes, func(n *model.Node) bool { return n.DataIP == p.TunDst })
	p.TunDst = netip.Addr{}
	if out.Name == "vxlan" {
		p.TunSrc = from.DataIP
		p.PktMark = 0
		return w.enter(w.nodes[to].TunnelDPID(), out.Name, p)
	}
	p.TunID = 0
	p.TunSrc = netip.Addr{}
	switch out.Name {
	case toTunnels:
		return w.enter(from.TunnelDPID(), fromTunnels, p)
	case fromTunnels:
		return w.enter(from.IntegrationDPID(), toTunnels, p)
	}
	return trace.Hop{Packet: p}
}

// probe is a SYN from a VM's interface, or from toOutside.
type probe struct {
	from string
	syn  trace.Packet
}

func newProbe(db state.View, from *model.Port, mac model.MAC, to netip.Addr, port uint16) probe {
	return probe{db.PortStatus(from).Interface, trace.Packet{
		EthSrc: from.MAC, EthDst: mac, Src: from.IP, Dst: to, Protocol: flow.ProtoTCP, SrcPort: 40000, DstPort: port, TCPFlags: flow.TCPSyn,
	}}
}

// newProbeFromOutside returns a SYN from outsideHost to a floating IP.
func newProbeFromOutside(db state.View, f *model.FloatingIP, port uint16) probe {
	return probe{toOutside, trace.Packet{
		EthSrc: db.RouterStatus(f.RouterName).PeerMAC, EthDst: db.PortOfFloatingIP(f).MAC, Src: outsideHost, Dst: f.FloatingIP,
		Protocol: flow.ProtoTCP, SrcPort: 40000, DstPort: port, TCPFlags: flow.TCPSyn,
	}}
}

func (p probe) String() string {
	return fmt.Sprint("the SYN from ", p.from, " to ", netip.AddrPortFrom(p.syn.Dst, p.syn.DstPort))
}

// paths sends a probe on each worker, because its VM may be migrating. Each gateway gets one from outside.
func (w *wiring) paths(p probe) (paths []trace.Path) {
	for _, n := range w.nodes {
		if n.IsGateway() == (p.from == toOutside) {
			hop := w.enter(n.IntegrationDPID(), p.from, p.syn)
			paths = append(paths, trace.New(w).Trace(hop.Bridge, hop.In, p.syn)...)
		}
	}
	return paths
}

// arrives reports whether a VM or the external network gets a probe.
func (w *wiring) arrives(p probe) bool {
	return slices.ContainsFunc(w.paths(p), func(path trace.Path) bool { return path.End == trace.Arrived })
}

// describe lists the tables that a probe passes, and the owners of their rules.
func (w *wiring) describe(p probe) string {
	var text strings.Builder
	for _, path := range w.paths(p) {
		for _, s := range path.Steps {
			if s.Rule != nil {
				fmt.Fprintf(&text, "%s/%d %s, ", s.Bridge.Node, s.Table, s.Rule.Owner)
			}
		}
		fmt.Fprintln(&text, "ends in table", path.Last().Table)
	}
	return text.String()
}
