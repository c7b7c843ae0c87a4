package reach

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "reach"

// New makes the handler of the rules that receive probes.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(node)}}
}

var punt = flow.Output{Port: flow.Controller, MaxLen: frameLen}

func node(db state.View, n *model.Node, give handlers.Give) {
	var rules []flow.Rule
	add := func(sw model.DPID, to model.MAC, m flow.Match, actions ...flow.Action) {
		m.EthDst, m.EthType = to, probeEtherType
		rules = append(rules, flow.Rule{Switch: sw, Table: flow.TableClassify, Priority: flow.PriorityException, Match: m, Actions: actions})
	}
	if n.IntegrationDPID() != 0 && n.HasRole() && severalGateways.Of(db, struct{}{}) {
		if n.IsGateway() && len(n.PhysIntfs) > 0 {
			add(n.GatewayDPID(), probeMAC, flow.Match{}, punt)
		}
		if n.RunsVMs() { // unknown unicast may reach VMs
			add(n.IntegrationDPID(), probeMAC, flow.Match{})
		}
	}
	// No VM can send a tunnel probe: its frames have the key of their network, or no tunnel source.
	peers := peersOf.Of(db, n.Hostname)
	for _, s := range peers.workers {
		add(n.TunnelDPID(), probeMAC, flow.Match{TunID: flow.Uint64(0), TunSrc: flow.Host(s.source)},
			flow.SetMAC{Field: flow.FieldEthDst, MAC: returnedMAC}, flow.SetIP{Field: flow.FieldTunDst, IP: s.data}, flow.Output{Port: flow.InPort})
	}
	for _, s := range peers.gateways {
		add(n.TunnelDPID(), returnedMAC, flow.Match{TunID: flow.Uint64(0), TunSrc: flow.Host(s.source)}, punt)
	}
	if len(peers.workers) > 0 {
		add(n.TunnelDPID(), probeMAC, flow.Match{InPort: flow.Controller, TunID: flow.Uint64(0), EthSrc: loopbackMAC}, punt)
		rules[len(rules)-1].Priority++ // its match overlaps the others
	}
	if len(rules) > 0 {
		give(handlers.OwnerOf(Name, n.Hostname), flow.Set{Rules: rules}, nil)
	}
}

var severalGateways = state.NewFact(func(db state.View, _ struct{}) bool {
	return len(slices.Collect(db.Gateways())) > 1
})

// sender is an address that a node's tunnel packets may come from, and the node's tunnel address.
type sender struct{ source, data netip.Addr }

// peers are the workers whose probes a node returns, and the gateways that return its own.
type peers struct{ workers, gateways []sender }

func withSenders(list []sender, n *model.Node) []sender {
	for _, source := range []netip.Addr{n.DataIP, n.ManagementIP} {
		if source.Is4() && !source.IsUnspecified() && !slices.ContainsFunc(list, func(s sender) bool { return s.source == source }) {
			list = append(list, sender{source, n.DataIP})
		}
	}
	return list
}

// allPeers are the peers of each node that has some.
var allPeers = state.NewFact(func(db state.View, _ struct{}) map[string]peers {
	out := map[string]peers{}
	for g, w := range decide.TunnelPeersOf(db).Pairs() {
		ofGateway, ofWorker := out[g.Hostname], out[w.Hostname]
		ofGateway.workers, ofWorker.gateways = withSenders(ofGateway.workers, w), withSenders(ofWorker.gateways, g)
		out[g.Hostname], out[w.Hostname] = ofGateway, ofWorker
	}
	return out
})

var peersOf = state.NewFact(func(db state.View, hostname string) peers {
	return allPeers.Of(db, struct{}{})[hostname]
})
