package tenant

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// sources lets tunnel packets from other nodes pass. They go to local bridges only, never into another tunnel.
func sources(db state.View, n *model.Node, give handlers.Give) {
	if n.TunnelDPID() == 0 || !usesTunnels.Of(db, n.Hostname) {
		return
	}
	rules := []flow.Rule{{Switch: n.TunnelDPID(), Table: flow.TableTunnelSource}}
	next := flow.TableOutput
	if n.Type != model.NodeGateway {
		next = flow.TableArrival
		rules = append(rules, flow.Rule{Switch: n.TunnelDPID(), Table: flow.TableArrival, Goto: flow.TableOutput})
	}
	for _, from := range nodeAddresses.Of(db, struct{}{}) {
		if from.ip == n.DataIP || from.ip == n.ManagementIP {
			continue
		}
		r := flow.Rule{Switch: n.TunnelDPID(), Table: flow.TableTunnelSource, Priority: flow.PrioritySpecific, Match: flow.Match{TunSrc: flow.Host(from.ip)}, Goto: next}
		if !from.gateway {
			r.Actions = direct
		}
		rules = append(rules, r)
	}
	give(handlers.OwnerOf(Name, "sources", n.Hostname), flow.Set{Rules: rules}, nil)
}

// usesTunnels reports whether a node has a port of a tunnel network, or is a gateway that may get a router of one.
var usesTunnels = state.NewFact(func(db state.View, hostname string) bool {
	if n := db.Node(hostname); n != nil && n.Type == model.NodeGateway {
		for network := range db.Networks() {
			if network.Type.IsTunnel() {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(handlers.NetworksOn(db, hostname), func(id string) bool { return handlers.TunnelOf(db, id) != handlers.Tunnel{} })
})

// nodeAddresses are the addresses that tunnel packets may come from. A host's routes choose the source, so
// one with two addresses may send from either.
var nodeAddresses = state.NewFact(func(db state.View, _ struct{}) (out []source) {
	for n := range db.Nodes() {
		if n.DataIP.Is4() && n.Type != model.NodeMaster {
			out = append(out, source{n.DataIP, n.Type == model.NodeGateway})
			if n.ManagementIP.Is4() {
				out = append(out, source{n.ManagementIP, n.Type == model.NodeGateway})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b source) int { return a.ip.Compare(b.ip) })
	return slices.CompactFunc(out, func(a, b source) bool { return a.ip == b.ip })
})

type source struct {
	ip      netip.Addr
	gateway bool
}

var direct = []flow.Action{handlers.Load(handlers.RegDirect, 1)}
