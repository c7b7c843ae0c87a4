package loadbalancer

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// member are the rules of one member: the way to it, and the way back.
func (f front) member(db state.View, ip netip.Addr) (set flow.Set, waiting []*model.Problem) {
	if !db.Family().Has(ip) {
		return flow.Set{}, nil
	}
	p := portOf(db, f.network, ip)
	if p == nil {
		return flow.Set{}, []*model.Problem{waitfor.Any(model.KindPort, "a port with address %s in network %s", ip, f.network)}
	}
	set.Rules = append(handlers.AlsoFromOwnMAC(db, p, append(f.resuming(db, p), f.upstream(db, p))), f.ownClient(db, ip)...)
	set.Rules = append(set.Rules, f.memberCheck(db, ip, flow.PrioritySpecific, flow.Match{IPDst: flow.Host(ip)}, flow.TableGwDrop)...)
	way, missing := []flow.Rule(nil), f.undelivered
	if missing == nil {
		way, missing = f.delivery.Rules(db, p)
	}
	if missing != nil {
		return set, []*model.Problem{missing}
	}
	// Snat-P and Snat-T, which are the same wherever a router leads to a VM.
	set.Rules = append(append(set.Rules, way...), f.direct(way[0]))
	set.Rules = append(set.Rules, f.directResumed(way[0])...)
	return set, nil
}

// present are the rules that only a present member has: the way to it for new connections, or the end
// of known ones if its VM is gone or DOWN.
func (f front) present(db state.View, ip netip.Addr) []flow.Rule {
	switch {
	case !db.Family().Has(ip), AwaitsCheck(db, f.name, ip): // connections from an earlier time as a member go on
	case f.leavesOut(db, ip), portOf(db, f.network, ip) == nil:
		return f.gone(ip)
	case f.hasPath(db) && f.reaches(db, ip):
		return f.chosen(ip)
	}
	return nil
}

// upstream is Lb-U: what a member sends to the router may be an answer for the balancer.
func (f front) upstream(db state.View, p *model.Port) flow.Rule {
	return f.rule(flow.TableGwMembers, flow.PriorityLB, flow.Match{EthSrc: handlers.LinkAddress(db, p), EthDst: f.mac, IPSrc: flow.Host(p.IP)},
		flow.CT{Zone: f.zone, Table: flow.TableGwResponse, NAT: flow.NAT{Kind: flow.NATKnown}})
}

// agentErrors is upstream for the errors that the agent sends in a member's name. IPv6 is checked before its translation.
func (f front) agentErrors() []flow.Rule {
	if f.family == model.IPv6 {
		return nil
	}
	m := icmp.FromAgent(flow.Match{EthDst: f.mac})
	return []flow.Rule{f.rule(flow.TableGwMembers, flow.PriorityLBError, m, flow.CT{Zone: f.zone, Table: flow.TableGwResponse, NAT: flow.NAT{Kind: flow.NATKnown}})}
}

// direct is Lb-N: a connection to the member itself, past the balancer, is tracked too. So its
// answers are not taken for those of a connection that the balancer had. way is the rule that
// leads to the member.
func (f front) direct(way flow.Rule) flow.Rule {
	way.Priority = flow.PriorityLBDirect
	way.Match.IPProto, way.Match.TCPFlags, way.Match.Registers = flow.ProtoTCP, opening, handlers.BeforeHairpin
	way.Match.CTState = flow.Masked32{Mask: flow.CTDNAT}
	commit := flow.CT{Commit: true, Zone: f.zone}
	if f.inKernel {
		// A balanced connection from the same source port may have left an entry with the same reply tuple. NAT without
		// a range then remaps the port, and otherwise changes nothing. Older userspace datapaths can crash on such an entry.
		commit.NAT.Kind = flow.NATSource
	}
	way.Actions = append([]flow.Action{commit}, way.Actions...)
	return way
}

// priorityDirectResumed lets the length check come first.
const priorityDirectResumed = flow.PriorityMTU - 1

// directResumed also track a direct connection to a served port from its middle, as after a gateway change.
// Lb-R1 would otherwise give the member's reply the load balancer's address, and the client would reset.
func (f front) directResumed(delivery flow.Rule) (rules []flow.Rule) {
	if f.allPorts {
		return nil
	}
	r := f.direct(delivery)
	r.Priority = priorityDirectResumed
	// Register 1 excludes the copies of Lb-Q.
	r.Match.TCPFlags, r.Match.Registers = midway, r.Match.Registers.And(handlers.RegBalancer, 0, 1<<32-1)
	if f.inKernel { // a reset needs the remapped port too
		r.Match.TCPFlags = flow.Masked16{Mask: flow.TCPSyn}
	}
	for _, x := range f.memberPorts() {
		if x.protocol == flow.ProtoTCP {
			r.Match.TPDst = x.ports
			rules = append(rules, r)
		}
	}
	return rules
}

// resuming are Lb-R1: a member speaks from a served port in a connection that is not known. If two
// balancers serve the port there, nobody can say whose it is, and the packet is dropped.
func (f front) resuming(db state.View, p *model.Port) (rules []flow.Rule) {
	add := func(x service, actions ...flow.Action) {
		r := f.rule(flow.TableGwEntry, flow.PriorityLBResumed, flow.Match{
			CTState: unknownConnection, Registers: notResumed, EthSrc: handlers.LinkAddress(db, p), EthDst: f.mac, IPProto: x.protocol, IPSrc: flow.Host(p.IP), TPSrc: x.ports,
		}, actions...)
		if len(actions) != 0 {
			r.Goto = flow.TableGwResumed
		}
		rules = append(rules, r)
	}
	if f.allPorts {
		return nil
	}
	own, shared := f.atMember(db, p)
	for _, x := range own {
		add(x, flow.Load{Field: balancerRegister, Value: uint64(f.group)})
	}
	for _, x := range shared {
		add(x)
	}
	return rules
}
