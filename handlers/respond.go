package handlers

import (
	"net/netip"

	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// ARPResponder is the rule by which a gateway itself answers the ARP requests, or the neighbour solicitations, for an
// address. The answer leaves by the port that the request came in by, with its tag.
type ARPResponder struct {
	Switch model.DPID
	From   flow.Match // which requests, for example by port or VLAN
	IP     netip.Addr
	MAC    model.MAC // the answer to "who has IP?"
	// SourceLast writes the frame's source after the ARP fields, as ONOS does for the
	// gateways of networks. The packets are equal, but a rule with another order of
	// actions has another cookie, so switches in use would be written once more.
	SourceLast bool
}

// Rule makes the rule.
func (a ARPResponder) Rule() flow.Rule {
	if a.IP.Is6() {
		return a.neighbourRule()
	}
	m := rule.Draft{}.Matching(a.From).Solicitation(a.IP).Match()
	actions := []flow.Action{
		flow.Move{From: flow.FieldEthSrc, To: flow.FieldEthDst},
		flow.Move{From: flow.FieldARPSHA, To: flow.FieldARPTHA},
		flow.Move{From: flow.FieldARPSPA, To: flow.FieldARPTPA},
		flow.SetUint{Field: flow.FieldARPOp, Value: uint64(flow.ARPReply)},
	}
	source := flow.SetMAC{Field: flow.FieldEthSrc, MAC: a.MAC}
	if !a.SourceLast {
		actions = append(actions, source)
	}
	actions = append(actions,
		flow.SetMAC{Field: flow.FieldARPSHA, MAC: a.MAC},
		flow.SetIP{Field: flow.FieldARPSPA, IP: a.IP})
	if a.SourceLast {
		actions = append(actions, source)
	}
	return flow.Rule{Switch: a.Switch, Table: flow.TableGwEntry, Priority: flow.PriorityARPGateway, Match: m,
		Actions: append(actions, flow.Output{Port: flow.InPort})}
}

// neighbourRule writes what differs between responders, and leaves the rest to package neighbour. It wins over the
// rules of a VIP, because a solicitation may be sent to the address itself.
func (a ARPResponder) neighbourRule() flow.Rule {
	m := rule.Draft{}.Family(model.IPv6).Matching(a.From).Solicitation(a.IP).Match()
	return flow.Rule{Switch: a.Switch, Table: flow.TableGwEntry, Priority: flow.PriorityICMP, Match: m, Actions: []flow.Action{
		flow.Move{From: flow.FieldEthSrc, To: flow.FieldEthDst},
		flow.SetMAC{Field: flow.FieldEthSrc, MAC: a.MAC},
		flow.Move{From: flow.FieldNDTarget, To: flow.FieldAddress},
		flow.Resubmit{Table: flow.TableAdvertise},
		flow.Resubmit{Table: flow.TableAdvertised},
	}}
}

// EchoResponder is the rule by which a gateway itself answers pings of an address that
// come to a router's MAC. It is the MAC, not a port or tag, that keeps equal addresses
// of two routers apart, because VMs of the router's other networks may ping it too.
func EchoResponder(sw model.DPID, mac model.MAC, ip netip.Addr) flow.Rule {
	m := rule.Draft{}.Family(model.FamilyOf(ip)).EchoRequest().ICMPCode(0).ToMAC(mac).ToIP(ip).Match()
	return flow.Rule{
		Switch: sw, Table: flow.TableGwEntry, Priority: flow.PriorityICMP, Match: m,
		Actions: append(act.EchoReply(mac, ip), act.Output(flow.InPort)),
	}
}

// InSegment returns a responder as a rule of a worker's bridge, for the VMs of one segment.
func InSegment(s Segment, responder flow.Rule) flow.Rule {
	responder.Table, responder.Priority, responder.Match.Registers = flow.TableServices, flow.PriorityException, s.Exactly()
	return responder
}
