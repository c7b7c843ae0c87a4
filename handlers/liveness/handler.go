package liveness

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = desired.ProbeHandler

// New makes the handler of the rule that brings answers to a gateway's own questions to
// the controller. Each gateway has one, because any of them may have to ask.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{rule.For(node)}}
}

// node sends the leader the ARP replies to the gateway's own MAC and to no address, which only a probe brings about.
func node(db state.View, n *model.Node, out *rule.Output) {
	if !n.IsGateway() {
		return
	}
	set := out.Owner(db, Name, n.Hostname)
	if n.GatewayDPID() == 0 {
		set.WaitFor(waitfor.IntegrationBridge(n.Hostname))
		return
	}
	toGateway := set.On(n.GatewayDPID()).In(flow.TableGwEntry, flow.PriorityARPGateway).ToMAC(handlers.ExternalMAC(db, n))
	toGateway.ARP(flow.ARPReply).ARPTo(netip.IPv4Unspecified()).Do(act.ToLeader)
}
