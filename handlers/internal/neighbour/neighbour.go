// Package neighbour completes the responders for IPv6 addresses (handlers.ARPResponder): it turns a neighbour
// solicitation into an advertisement. The switch does that itself, so guests need no server. If it refuses those
// rules, the solicitation goes to the leader instead.
package neighbour

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const name = "neighbour"

// New makes the handler. It has two owners for each node with responders, so that a switch can refuse one alone.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(node)}}
}

var solicitation = handlers.ICMPv6(flow.NeighbourSolicitation)

func node(db state.View, n *model.Node, give handlers.Give) {
	db, give = handlers.InFamily(db, model.IPv6, give)
	var bridges []model.DPID
	for _, s := range handlers.SwitchesOn(db, n.Hostname) {
		bridges = append(bridges, s.DPID)
	}
	var fallback, inSwitch flow.Set
	if n.IsGateway() && n.IntegrationDPID() != 0 && handlers.HostsRouters(db, n.Hostname) {
		bridges = append(bridges, n.GatewayDPID())
		// On the bridges of VMs, DHCP gives each port such a rule with its own meter.
		fallback.Rules = []flow.Rule{{
			Switch: n.GatewayDPID(), Table: flow.TableGwMetered, Priority: flow.PriorityGeneral, Match: solicitation,
			Actions: []flow.Action{flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController},
		}}
	}
	for _, sw := range bridges {
		fallback.Rules = append(fallback.Rules, flow.Rule{Switch: sw, Table: flow.TableAdvertised, Priority: flow.PriorityGeneral, Match: solicitation, Goto: flow.TableMetered})
		inSwitch.Rules = handlers.AppendOn(inSwitch.Rules, sw, advertise()...)
	}
	give(handlers.OwnerOf(name, n.Hostname, "fallback"), fallback, nil)
	give(handlers.OwnerOf(name, n.Hostname, "switch"), inSwitch, nil)
}

// The flags of an advertisement, and the type of its option.
const (
	flagRouter, flagSolicited, flagOverride = 1 << 31, 1 << 30, 1 << 29

	optionTargetLinkAddress = 2
)

// advertise returns the rules that build and send the advertisement. With the kernel datapath, Open vSwitch refuses to
// set its flags and option type, but moves them from a register.
func advertise() []flow.Rule {
	scratch := handlers.Field(handlers.RegScratch)
	rule := func(priority uint16, m flow.Match, flags uint32, actions ...flow.Action) flow.Rule {
		return flow.Rule{Table: flow.TableAdvertise, Priority: priority, Match: m, Actions: append(actions,
			flow.Move{From: flow.FieldNDTarget, To: flow.FieldIPv6Src},
			flow.Load{Field: flow.FieldIPTTL, Value: packet.NDHopLimit},
			handlers.Load(handlers.RegScratch, flagRouter|flagOverride|flags), flow.Move{From: scratch, To: flow.FieldNDFlags},
			flow.Load{Field: flow.FieldICMPv6Type, Value: uint64(flow.NeighbourAdvertisement)})}
	}
	toSender := flow.Move{From: flow.FieldIPv6Src, To: flow.FieldIPv6Dst}
	duplicateCheck, withoutOption := solicitation, solicitation
	duplicateCheck.IPSrc, withoutOption.NDLinkAddress = flow.Host(netip.IPv6Unspecified()), flow.MAC(model.MAC{})
	withOption := rule(flow.PriorityGeneral, solicitation, flagSolicited, toSender)
	withOption.Actions = append(withOption.Actions,
		handlers.Load(handlers.RegScratch, optionTargetLinkAddress), flow.Move{From: scratch, To: flow.FieldNDOptionType, Bits: 8})
	advertisement := handlers.ICMPv6(flow.NeighbourAdvertisement)
	hasOption := advertisement
	hasOption.Registers = flow.Register(handlers.RegScratch, optionTargetLinkAddress)
	respond := flow.Output{Port: flow.InPort}
	return []flow.Rule{
		withOption,
		rule(flow.PrioritySpecific, withoutOption, flagSolicited, toSender),
		rule(flow.PriorityException, duplicateCheck, 0,
			flow.SetMAC{Field: flow.FieldEthDst, MAC: packet.MulticastMAC(packet.AllNodes)}, flow.SetIP{Field: flow.FieldIPv6Dst, IP: packet.AllNodes}),
		{Table: flow.TableAdvertised, Priority: flow.PriorityGeneral, Match: advertisement, Actions: []flow.Action{respond}},
		// To write a link-layer address, many releases of Open vSwitch follow the options' lengths unchecked until they meet
		// one, also out of the packet's buffer. So it is written only if the parser, which does check, has found one.
		{
			Table: flow.TableAdvertised, Priority: flow.PrioritySpecific, Match: hasOption,
			Actions: []flow.Action{flow.Move{From: flow.FieldEthSrc, To: flow.FieldNDTLL}, respond},
		},
	}
}
