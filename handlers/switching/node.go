package switching

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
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
	// on starts its rules.
	on rule.Draft
}

// node computes the flood lists of provider networks, the uplinks and the unbound interfaces of a worker's bridges.
func node(db state.View, n *model.Node, out *rule.Output) {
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
	set := out.Owner(db, name, "node", n.Hostname)
	for _, s := range switches {
		b := bridge{
			Switch:   s,
			uplinks:  handlers.PhysicalNetworksOf(db, n.Hostname),
			unbound:  handlers.UnboundInterfacesOf(db, s),
			networks: networks[s.Tenant],
			open:     !db.Policy().Enforced(),
			on:       set.On(s.DPID),
		}
		b.providers()
		b.tunnels()
		b.unboundInterfaces()
	}
}

// tunnelFloods computes the flood lists of a tunnel network on a worker's bridges.
func tunnelFloods(db state.View, network, worker string, out *rule.Output) {
	if handlers.IsPlain(db, network) {
		return
	}
	segment, _ := handlers.SegmentOn(db, worker, network)
	set := out.Owner(db, name, "network", network, worker)
	set.OmitIfEmpty = true
	for _, s := range handlers.SwitchesOf(db, network) {
		if s.Worker != worker || s.Tenant == 0 && s.Learning {
			continue
		}
		b := bridge{Switch: s, open: !db.Policy().Enforced(), on: set.On(s.DPID)}
		for _, ports := range handlers.LocalPortsOf(db, worker, network) {
			if ports.Tenant == s.Tenant {
				m := members{ports, network, segment, handlers.ZoneOf(db, network)}
				b.flood(segment, segment.Exactly(), []members{m})
			}
		}
	}
}

// flood writes the flood list of a segment. Each receiver's security groups decide for themselves, and each has
// a rule of its own for the output, so that an interface that disappears takes nothing else along.
func (b bridge) flood(segment handlers.Segment, m flow.Registers, networks []members) {
	ingress := act.Resubmit(flow.TableIngress)
	var receivers []flow.Action
	var next uint8
	for _, x := range networks {
		if !b.Learning {
			for _, mac := range x.Bound {
				receivers = append(receivers, handlers.SubjectOf(mac).Load(), ingress)
			}
		}
		if x.Unbound || b.Learning {
			receivers = append(receivers, handlers.UnboundPorts.Load(), reg.Zone.Is(uint32(x.zone)).Load(), ingress)
			next = flow.TableUnbound
		}
	}
	if b.open && (b.Tenant != 0 || !segment.IsTunnel()) {
		receivers = append(receivers, handlers.UnboundPorts.Load(), reg.ToUnbound.Load())
		next = flow.TableUnbound
	}
	b.on.In(flow.TableFlood, flow.PrioritySpecific).Registers(m).After(receivers...).Goto(next)
}

// tunnels connect br-int to br-tun, if a tunnel network has a port there.
func (b bridge) tunnels() {
	if b.Tenant != 0 || b.Learning || !slices.ContainsFunc(b.networks, func(m members) bool { return m.segment.IsTunnel() }) {
		return
	}
	b.on.Add(handlers.SegmentFromAcross(b.DPID, flow.PortIntToTun))
	b.on.In(flow.TableUplink, flow.PrioritySpecific).Registers(handlers.InTunnelNetwork).If(reg.FromVM).
		Do(handlers.SegmentAcross(flow.PortIntToTun))
}
