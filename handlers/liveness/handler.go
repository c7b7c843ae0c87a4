package liveness

import (
	"net/netip"

	"kvnet/handlers"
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
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(node)}}
}

// node computes the rule Live-P: an answer to the gateway's own MAC and to no address,
// which only an ARP probe brings about.
func node(db state.View, n *model.Node, give handlers.Give) {
	if !n.IsGateway() {
		return
	}
	owner := handlers.OwnerOf(Name, n.Hostname)
	if n.GatewayDPID() == 0 {
		give.Emit(owner, flow.Set{}, waitfor.IntegrationBridge(n.Hostname))
		return
	}
	give(owner, flow.Set{Rules: []flow.Rule{{
		Switch: n.GatewayDPID(), Table: flow.TableGwEntry, Priority: flow.PriorityARPGateway,
		Match: flow.Match{
			EthType: flow.EthTypeARP, EthDst: handlers.ExternalMAC(db, n), ARPOp: flow.ARPReply,
			ARPTPA: flow.Host(netip.IPv4Unspecified()),
		},
		Actions: []flow.Action{flow.Output{Port: flow.Controller, MaxLen: puntLen}},
	}}}, nil)
}

// puntLen is how much of a packet the controller gets: all of it.
const puntLen = 0xffff
