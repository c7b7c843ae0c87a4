package reach

import (
	"net/netip"
	"slices"

	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "reach"

// New makes the handler of the rules that receive probes.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{rule.For(node)}}
}

var (
	punt flow.Action = flow.Output{Port: flow.Controller, MaxLen: frameLen}

	markReturned = act.SetEthDst(returnedMAC)
	sendBack     = act.Output(flow.InPort)
)

func node(db state.View, n *model.Node, out *rule.Output) {
	set := out.Owner(db, Name, n.Hostname)
	set.OmitIfEmpty = true
	if n.IntegrationDPID() != 0 && n.HasRole() && severalGateways.Of(db, struct{}{}) {
		if n.IsGateway() && len(n.PhysIntfs) > 0 {
			probes(set.On(n.GatewayDPID())).ToMAC(probeMAC).Do(punt)
		}
		if n.RunsVMs() { // unknown unicast may reach VMs
			probes(set.On(n.IntegrationDPID())).ToMAC(probeMAC).Drop()
		}
	}
	peers := peersOf.Of(db, n.Hostname)
	// No VM can send a tunnel probe: its frames have the key of their network, or no tunnel source.
	tunnel := probes(set.On(n.TunnelDPID()).Matching(flow.Match{TunID: flow.Uint64(0)}))
	if len(peers.workers) > 0 {
		probe := tunnel.ToMAC(probeMAC)
		for _, s := range peers.workers {
			probe.FromTunnel(flow.Host(s.source)).Do(markReturned, flow.SetTunnelDst(s.data), sendBack)
		}
		// This match overlaps the others.
		probe.Priority(flow.PriorityException + 1).InPort(flow.Controller).FromMAC(loopbackMAC).Do(punt)
	}
	for _, s := range peers.gateways {
		tunnel.FromTunnel(flow.Host(s.source)).ToMAC(returnedMAC).Do(punt)
	}
}

// probes narrows d to the probes and their responses that enter a bridge.
func probes(d rule.Draft) rule.Draft {
	return d.In(flow.TableClassify, flow.PriorityException).EthType(probeEtherType)
}

var severalGateways = state.NewFact(func(db state.View, _ struct{}) bool {
	return len(slices.Collect(db.Gateways())) > 1
})

// sender is an address that a node's tunnel packets may come from, and the node's tunnel address.
type sender struct{ source, data netip.Addr }

// peers are the workers whose probes a node returns, and the gateways that return its own.
type peers struct{ workers, gateways []sender }

func withSenders(db state.View, list []sender, n *model.Node) []sender {
	for _, source := range db.TunnelSources(n) {
		if !source.IsUnspecified() && !slices.ContainsFunc(list, func(s sender) bool { return s.source == source }) {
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
		ofGateway.workers, ofWorker.gateways = withSenders(db, ofGateway.workers, w), withSenders(db, ofWorker.gateways, g)
		out[g.Hostname], out[w.Hostname] = ofGateway, ofWorker
	}
	return out
})

var peersOf = state.NewFact(func(db state.View, hostname string) peers {
	return allPeers.Of(db, struct{}{})[hostname]
})
