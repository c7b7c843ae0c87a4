package switching

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// members are the ports of one network on one bridge.
type members struct {
	handlers.LocalPorts
	network string
	segment handlers.Segment
	zone    uint16
}

// bridge is a bridge with all that is attached to it.
type bridge struct {
	handlers.Switch
	uplinks  []string
	unbound  []model.UnboundInterface
	networks []members
	// open says that VMs need no port, so unbound interfaces get all floods of their segment.
	open bool
}

// node computes the flood lists of provider networks, the uplinks and the unbound interfaces of a worker's bridges.
func node(db state.View, n *model.Node, give handlers.Give) {
	switches := handlers.SwitchesOn(db, n.Hostname)
	if len(switches) == 0 {
		return
	}
	networks := map[uint32][]members{}
	for _, id := range handlers.NetworksOn(db, n.Hostname) {
		segment, _ := handlers.SegmentOn(db, n.Hostname, id)
		if segment.IsTunnel() { // only tunnelFloods needs to run again for each of its ports
			for _, tenant := range handlers.BridgesInUse(db, n.Hostname, id) {
				networks[tenant] = append(networks[tenant], members{network: id, segment: segment})
			}
			continue
		}
		for _, ports := range handlers.LocalPortsOf(db, n.Hostname, id) {
			networks[ports.Tenant] = append(networks[ports.Tenant], members{ports, id, segment, handlers.ZoneOf(db, id)})
		}
	}
	var shared []flow.Rule
	for _, s := range switches {
		b := bridge{s, handlers.PhysicalNetworksOf(db, n.Hostname), handlers.UnboundInterfacesOf(db, s), networks[s.Tenant], !db.Policy().Closed()}
		shared = append(shared, handlers.On(s.DPID, slices.Concat(b.providers(), b.tunnels(), b.unboundInterfaces())...)...)
	}
	give(handlers.OwnerOf(name, "node", n.Hostname), flow.Set{Rules: shared}, nil)
}

// tunnelFloods computes the flood lists of a tunnel network on a worker's bridges.
func tunnelFloods(db state.View, network, worker string, give handlers.Give) {
	if handlers.IsPlain(db, network) {
		return
	}
	segment, _ := handlers.SegmentOn(db, worker, network)
	var set flow.Set
	for _, s := range handlers.SwitchesOf(db, network) {
		if s.Worker != worker || s.Tenant == 0 && s.Learning {
			continue
		}
		b := bridge{Switch: s, open: !db.Policy().Closed()}
		for _, ports := range handlers.LocalPortsOf(db, worker, network) {
			if ports.Tenant == s.Tenant {
				m := members{ports, network, segment, handlers.ZoneOf(db, network)}
				set.Rules = handlers.AppendOn(set.Rules, s.DPID, b.flood(segment, segment.Exactly(), []members{m}))
			}
		}
	}
	if len(set.Rules) > 0 {
		give(handlers.OwnerOf(name, "network", network, worker), set, nil)
	}
}

// flood is the flood list of a segment. Each receiver's security groups decide for themselves, and each has
// a rule of its own for the output, so that an interface that disappears takes nothing else along.
func (b bridge) flood(segment handlers.Segment, m flow.Registers, networks []members) flow.Rule {
	ingress := flow.Resubmit{Table: flow.TableIngress}
	r := flow.Rule{Table: flow.TableFlood, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: m}}
	for _, x := range networks {
		if !b.Learning {
			for _, mac := range x.Bound {
				r.Actions = append(r.Actions, handlers.SubjectOf(mac).Load(), ingress)
			}
		}
		if x.Unbound || b.Learning {
			r.Actions, r.Goto = append(r.Actions, handlers.UnboundPorts.Load(), handlers.Load(handlers.RegZone, uint32(x.zone)), ingress), flow.TableUnbound
		}
	}
	if b.open && (b.Tenant != 0 || !segment.IsTunnel()) {
		r.Actions, r.Goto = append(r.Actions, handlers.UnboundPorts.Load(), handlers.Load(handlers.RegUnbound, 1)), flow.TableUnbound
	}
	return r
}

// tunnels connect br-int to br-tun, if a tunnel network has a port there.
func (b bridge) tunnels() []flow.Rule {
	if b.Tenant != 0 || b.Learning || !slices.ContainsFunc(b.networks, func(m members) bool { return m.segment.IsTunnel() }) {
		return nil
	}
	return []flow.Rule{handlers.SegmentFromAcross(b.DPID, flow.PortIntToTun), {
		Table: flow.TableUplink, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: fromVM(handlers.InTunnelNetwork)},
		Actions: []flow.Action{handlers.SegmentAcross(flow.PortIntToTun)},
	}}
}

func fromVM(r flow.Registers) flow.Registers {
	return r.And(handlers.RegOrigin, handlers.OriginVM, 1<<32-1)
}
