package tenant

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// toLocalBridges sends a frame to the worker's bridges with ports of its network, but the one that it came from.
var toLocalBridges flow.Action = flow.Resubmit{Table: flow.TableOutput}

var toIntegration = handlers.SegmentAcross(flow.PortTunToInt)

// worker computes the rules of br-tun that all tunnel networks of a worker share.
func worker(db state.View, n *model.Node, give handlers.Give) {
	if n.TunnelDPID() == 0 {
		return
	}
	integration := false
	networks := 0
	for _, id := range handlers.NetworksOn(db, n.Hostname) {
		t, bridges := handlers.TunnelOf(db, id), handlers.BridgesInUse(db, n.Hostname, id)
		if t == (handlers.Tunnel{}) || len(bridges) == 0 {
			continue
		}
		networks++
		integration = integration || bridges[0] == 0
	}
	if networks == 0 {
		return
	}
	rules := []flow.Rule{{Table: flow.TableForward, Actions: []flow.Action{handlers.LoadMulticast}, Goto: flow.TableFlood}}
	if integration {
		rules = append(rules, handlers.SegmentFromAcross(0, flow.PortTunToInt))
	}
	give(handlers.OwnerOf(Name, "node", n.Hostname), flow.Set{Rules: handlers.On(n.TunnelDPID(), rules...)}, nil)
}

// networkOnWorker computes how the frames of a tunnel network enter and leave a worker's br-tun.
func networkOnWorker(db state.View, network, worker string, give handlers.Give) {
	n := db.Node(worker)
	if n == nil || n.TunnelDPID() == 0 {
		return
	}
	t := handlers.TunnelOf(db, network)
	rules := append(localBridges(t, handlers.BridgesInUse(db, worker, network)), t.Classify(0), flood(db, t, worker))
	give(handlers.OwnerOf(Name, "network", network, worker), flow.Set{Rules: handlers.On(n.TunnelDPID(), rules...)}, nil)
}

// localBridges connect br-tun to the bridges with ports of a network.
func localBridges(t handlers.Tunnel, bridges []uint32) (rules []flow.Rule) {
	segment := handlers.TunnelSegment(t.Segment)
	output := flow.Rule{Table: flow.TableOutput, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: segment.Exactly()}}
	for _, tenant := range bridges {
		if tenant == 0 {
			output.Actions = append(output.Actions, toIntegration)
			continue
		}
		patch := flow.NamedPort(model.TunnelPatchPort(tenant))
		output.Actions = append(output.Actions, flow.Output{Port: patch})
		rules = append(rules, flow.Rule{
			Table: flow.TableClassify, Priority: flow.PrioritySpecific, Match: flow.Match{InPort: patch},
			Actions: []flow.Action{segment.Load()}, Goto: flow.TableForward,
		})
	}
	return append(rules, output)
}

// flood replicates a multicast frame of a local VM to the other workers with a port of the network.
// Unicast for a MAC that no port has is dropped.
func flood(db state.View, t handlers.Tunnel, from string) flow.Rule {
	return flow.Rule{
		Table: flow.TableFlood, Priority: flow.PrioritySpecific,
		Match:   flow.Match{Registers: handlers.TunnelSegment(t.Segment).Exactly().And(handlers.RegMulticast, 1, 1<<32-1)},
		Actions: append([]flow.Action{toLocalBridges}, t.ToEndpoints(db, from)...),
	}
}
