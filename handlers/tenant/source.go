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
	for _, ip := range nodeAddresses.Of(db, struct{}{}) {
		if ip != n.DataIP && ip != n.ManagementIP {
			rules = append(rules, flow.Rule{
				Switch: n.TunnelDPID(), Table: flow.TableTunnelSource, Priority: flow.PrioritySpecific, Match: flow.Match{TunSrc: flow.Host(ip)}, Goto: flow.TableOutput,
			})
		}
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
var nodeAddresses = state.NewFact(func(db state.View, _ struct{}) (out []netip.Addr) {
	for n := range db.Nodes() {
		if n.DataIP.Is4() && n.Type != model.NodeMaster {
			out = append(out, n.DataIP)
			if n.ManagementIP.Is4() {
				out = append(out, n.ManagementIP)
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
})
