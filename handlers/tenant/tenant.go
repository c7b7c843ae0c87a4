package tenant

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "tenant"

// New makes the handler. It has an owner for each node, for each tunnel network on a worker, and for each
// port.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{
		rule.For(network), rule.For(sources), rule.For(worker), shared.ForTunnelWorkers(networkOnWorker), rule.For(port),
	}}
}

// network reports what a tunnel network is missing, once for all its ports.
func network(db state.View, n *model.Network, out *rule.Output) {
	if t := handlers.TunnelOf(db, n.ID); t.Problem != nil {
		out.Owner(db, Name, "network", n.ID).WaitFor(t.Problem)
	}
}

// toLocalBridges sends a frame to the worker's bridges with ports of its network, but the one that it came from.
var toLocalBridges = []flow.Action{act.Resubmit(flow.TableOutput)}

var toIntegration = handlers.SegmentAcross(flow.PortTunToInt)

// worker computes the rules of br-tun that all tunnel networks of a worker share.
func worker(db state.View, n *model.Node, out *rule.Output) {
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
	set := out.Owner(db, Name, "node", n.Hostname)
	set.On(n.TunnelDPID()).In(flow.TableForward, 0).After(handlers.LoadMulticast).Goto(flow.TableFlood)
	if integration {
		set.Add(handlers.SegmentFromAcross(n.TunnelDPID(), flow.PortTunToInt))
	}
}

// networkOnWorker computes how the frames of a tunnel network enter and leave a worker's br-tun.
func networkOnWorker(db state.View, network, worker string, out *rule.Output) {
	n := db.Node(worker)
	if n == nil || n.TunnelDPID() == 0 {
		return
	}
	t := handlers.TunnelOf(db, network)
	segment := handlers.TunnelSegment(t.Segment)
	set := out.Owner(db, Name, "network", network, worker)
	bridge := set.On(n.TunnelDPID())
	localBridges(bridge, segment, handlers.BridgesInUse(db, worker, network))
	set.Add(t.Classify(n.TunnelDPID()))
	// A multicast frame of a local VM is replicated to the other workers with a port of the network.
	// Unicast for a MAC that no port has is dropped.
	bridge.In(flow.TableFlood, flow.PrioritySpecific).Registers(segment.Exactly()).If(reg.Multicast).
		After(toLocalBridges...).Do(t.ToEndpoints(db, worker)...)
}

// localBridges connect br-tun to the bridges with ports of a network.
func localBridges(bridge rule.Draft, segment handlers.Segment, tenants []uint32) {
	var outputs []flow.Action
	for _, tenant := range tenants {
		if tenant == 0 {
			outputs = append(outputs, toIntegration)
			continue
		}
		patch := flow.NamedPort(model.TunnelPatchPort(tenant))
		outputs = append(outputs, act.Output(patch))
		bridge.In(flow.TableClassify, flow.PrioritySpecific).InPort(patch).After(segment.Load()).Goto(flow.TableForward)
	}
	bridge.In(flow.TableOutput, flow.PrioritySpecific).Registers(segment.Exactly()).Do(outputs...)
}
