package tenant

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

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
	if !n.IsDedicatedGateway() {
		next = flow.TableArrival
		rules = append(rules, flow.Rule{Switch: n.TunnelDPID(), Table: flow.TableArrival, Goto: flow.TableOutput})
	}
	accept := func(from []netip.Prefix, actions []flow.Action) {
		for _, prefix := range without(from, n.DataIP, n.ManagementIP) {
			rules = append(rules, flow.Rule{
				Switch: n.TunnelDPID(), Table: flow.TableTunnelSource, Priority: flow.PrioritySpecific,
				Match: flow.Match{TunSrc: prefix}, Actions: actions, Goto: next,
			})
		}
	}
	nodes := nodeAddresses.Of(db, struct{}{})
	accept(nodes.gateways, nil)
	accept(nodes.workers, direct)
	give(handlers.OwnerOf(Name, "sources", n.Hostname), flow.Set{Rules: rules}, nil)
}

// usesTunnels reports whether a node has a port of a tunnel network, or is a gateway that may get a router of one.
var usesTunnels = state.NewFact(func(db state.View, hostname string) bool {
	if n := db.Node(hostname); n != nil && n.IsGateway() {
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
var nodeAddresses = state.NewFact(func(db state.View, _ struct{}) addresses {
	var gateways, workers netipx.IPSetBuilder
	seen := map[netip.Addr]bool{} // the first node with an address keeps it
	for n := range db.Nodes() {
		if !n.DataIP.Is4() || n.Type == model.NodeMaster {
			continue
		}
		set := &workers
		if n.IsDedicatedGateway() { // a combined node marks what its routers send
			set = &gateways
		}
		for _, ip := range []netip.Addr{n.DataIP, n.ManagementIP} {
			if ip.Is4() && !seen[ip] {
				seen[ip] = true
				set.Add(ip)
			}
		}
	}
	return addresses{gateways: prefixes(&gateways), workers: prefixes(&workers)}
})

// addresses are the fewest prefixes that cover the nodes' addresses and no other. A rule for each node
// on each node would grow with the square of the fleet.
type addresses struct {
	gateways, workers []netip.Prefix
}

// without returns the prefixes that cover all addresses of from but some.
func without(from []netip.Prefix, removed ...netip.Addr) []netip.Prefix {
	var set netipx.IPSetBuilder
	for _, p := range from {
		set.AddPrefix(p)
	}
	for _, ip := range removed {
		if ip.IsValid() {
			set.Remove(ip)
		}
	}
	return prefixes(&set)
}

func prefixes(b *netipx.IPSetBuilder) []netip.Prefix {
	set, _ := b.IPSet() // fails only for invalid addresses, which the callers leave out
	return set.Prefixes()
}

var direct = []flow.Action{handlers.Load(handlers.RegDirect, 1)}
