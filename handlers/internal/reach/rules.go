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
	add := func(sw model.DPID, m flow.Match, actions ...flow.Action) {
		m.EthDst, m.EthType = probeMAC, probeEtherType
		rules = append(rules, flow.Rule{Switch: sw, Table: flow.TableClassify, Priority: flow.PriorityException, Match: m, Actions: actions})
	}
	gateway := n.Type == model.NodeGateway
	if gateway && n.IntegrationDPID() != 0 && len(n.PhysIntfs) > 0 && severalGateways.Of(db, struct{}{}) {
		add(n.IntegrationDPID(), flow.Match{}, punt)
	}
	// No VM can send a tunnel probe: its frames have the key of their network, or no tunnel source.
	var sources []netip.Addr
	for _, peer := range peersOf.Of(db, n.Hostname) {
		for _, source := range []netip.Addr{peer.data, peer.management} {
			if !source.Is4() || source.IsUnspecified() || slices.Contains(sources, source) {
				continue
			}
			sources = append(sources, source)
			m := flow.Match{TunID: flow.Uint64(0), TunSrc: flow.Host(source)}
			if gateway {
				add(n.TunnelDPID(), m, flow.SetIP{Field: flow.FieldTunDst, IP: peer.data}, flow.Output{Port: flow.InPort})
			} else {
				add(n.TunnelDPID(), m, punt)
			}
		}
	}
	if gateway && len(sources) > 0 {
		add(n.TunnelDPID(), flow.Match{InPort: flow.Controller, TunID: flow.Uint64(0), EthSrc: loopbackMAC}, punt)
		rules[len(rules)-1].Priority++ // its match overlaps the others
	}
	if len(rules) > 0 {
		give(handlers.OwnerOf(Name, n.Hostname), flow.Set{Rules: rules}, nil)
	}
}

var severalGateways = state.NewFact(func(db state.View, _ struct{}) bool {
	return len(slices.Collect(db.NodesByType(model.NodeGateway))) > 1
})

// addresses are those that a node's tunnel packets may come from.
type addresses struct{ data, management netip.Addr }

// allPeers are the addresses of the peers of each node that has some.
var allPeers = state.NewFact(func(db state.View, _ struct{}) map[string][]addresses {
	peers, out := decide.TunnelPeersOf(db), map[string][]addresses{}
	for _, n := range slices.Concat(peers.Gateways, peers.Workers) {
		for _, peer := range peers.Of(n.Hostname) {
			out[n.Hostname] = append(out[n.Hostname], addresses{peer.DataIP, peer.ManagementIP})
		}
	}
	return out
})

var peersOf = state.NewFact(func(db state.View, hostname string) []addresses {
	return allPeers.Of(db, struct{}{})[hostname]
})
