package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/announce"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// States of a connection that is not known, and of an error about one that is.
var (
	unknownConnection = flow.Masked32{Value: flow.CTTrk | flow.CTNew, Mask: flow.CTTrk | flow.CTNew}
	relatedError      = flow.Masked32{Value: flow.CTTrk | flow.CTRel, Mask: flow.CTTrk | flow.CTRel}
)

// Flags of the TCP packet that opens a connection, and of those in the middle of one.
var (
	opening = handlers.TCPOpening
	midway  = flow.Masked16{Mask: flow.TCPSyn | flow.TCPRst}
)

const icmpEchoRequest = 8

// rules are the groups of a balancer, the ways to it, and what its members share.
func (f front) rules(db state.View) (set flow.Set, waiting []*model.Problem) {
	for _, p := range f.others {
		waiting = append(waiting, waitfor.Field(model.KindLoadBalancer, f.name, "rules", "protocol TCP, UDP or ICMP in a rule of load balancer %s instead of %q", f.name, p))
	}
	served, lost := f.atVIP(db)
	waiting = append(waiting, lost...)
	c := f.choice(db)
	set.Groups = []flow.Group{c.selecting(), f.asking(db)}
	enter, checked := f.entering(db)
	set.Rules = append(f.fromNetworks(db, flow.PriorityLB, flow.Match{IPDst: flow.Host(f.vip)}, enter...), checked...) // L-1
	set.Rules = append(set.Rules, f.question())
	set.Rules = append(set.Rules, f.agentErrors()...)
	set.Rules = append(append(set.Rules, f.repliesInside(db)...), f.routedVIP(db, enter)...)
	set.Rules = append(append(set.Rules, f.toMembers(c, f.vip, served)...), f.clientErrors(f.vip))
	set.Rules = slices.Concat(set.Rules, c.slots(), f.flowChecks(), f.addressChecks(f.vip, served))
	set.Rules = append(set.Rules, f.rule(flow.TableGwMetered, flow.PriorityLB, flow.Match{EthSrc: f.mac, Registers: f.speaksFor()},
		flow.Meter{ID: f.meter}, flow.ToGroup{ID: model.AskingGroup(f.group)}))
	set.Rules = append(set.Rules, f.refused())
	set.Rules = append(set.Rules, f.resumed(db)...)
	set.Rules = append(set.Rules, f.returning()...)
	set.Rules = append(set.Rules, f.hairpinChecks()...)
	set.Rules = append(set.Rules, f.notChosen()...)
	set.Rules = append(set.Rules, f.keepingSource(db)...)
	set.Rules = append(set.Rules, f.vipResponders(db)...)
	return set, waiting
}

// asking is Lb-Q: a group that hands a packet of a connection that nobody here knows to all who
// may have it. Who has it answers, and the answer makes it known (row L-20 of
// docs/develop/deviations.md).
func (f front) asking(db state.View) flow.Group {
	g := flow.Group{Switch: f.gateway.Integration, ID: model.AskingGroup(f.group), Type: flow.GroupAll}
	for _, ip := range knownMembers(db, f.name) {
		if f.hasPath(db) && f.reaches(db, ip) {
			g.Buckets = append(g.Buckets, flow.Bucket{Actions: []flow.Action{
				flow.SetIP{Field: flow.FieldIPDst, IP: ip}, flow.Resubmit{Table: flow.TableGwDrop},
			}})
		}
	}
	return g
}

// reaches reports whether a router can send packets to a member, from any switch with a path to its network.
func (f config) reaches(db state.View, ip netip.Addr) bool {
	p := portOf(db, f.network, ip)
	return p != nil && handlers.CheckReachable(db, handlers.TunnelOf(db, f.network), p) == nil
}

// hasPath reports whether the gateway has a path to the members' network.
func (f front) hasPath(db state.View) bool {
	return f.undelivered == nil && (f.gateway.Tunnel != 0 || handlers.TunnelOf(db, f.network) == handlers.Tunnel{})
}

// portOf is the port of a member: the one that holds its address, which may be a virtual one. It is
// nil if there is none yet. A port with the MAC of a group doesn't count: what is sent there reaches
// everybody.
func portOf(db state.View, network string, ip netip.Addr) *model.Port {
	if !db.Family().Has(ip) {
		return nil
	}
	if p := db.HolderOfAddress(network, ip); p != nil && !p.MAC.IsMulticast() {
		return handlers.WithAddress(p, ip)
	}
	return nil
}

// toMembers are Lb-D and Lb-Q for an address that the balancer is reached by: its VIP or a
// floating IP. Connections that are known don't meet them, because they have the address of their
// member by now.
func (f front) toMembers(c choice, address netip.Addr, served []service) []flow.Rule {
	rules := c.begin(address, served)
	for _, x := range served {
		if x.protocol != flow.ProtoTCP {
			continue
		}
		m, way := f.unknownTo(address, x), []flow.Action{f.speaks()}
		m.TCPFlags = midway
		if x.target != 0 {
			way = append(way, flow.SetUint{Field: flow.FieldTCPDst, Value: uint64(x.target)})
		}
		rules = append(rules, f.fromClients(m, flow.TableGwMetered, way...)...)
	}
	return rules
}

// clientErrors is Lb-E for such an address.
func (f front) clientErrors(address netip.Addr) flow.Rule {
	// Linux translates an error that comes from the client's side only when it is committed. Register
	// 1 keeps it from coming here again. Register 0 stays 0: the error may have to meet Lb-H1.
	related := flow.Match{CTState: relatedError, Registers: notResumed, EthSrc: f.mac, IPDst: flow.Host(address)}
	return f.rule(flow.TableGwDrop, flow.PriorityLBError, related, flow.Load{Field: balancerRegister, Value: committed},
		flow.CT{Commit: true, Zone: f.zone, Table: flow.TableGwDrop, NAT: flow.NAT{Kind: flow.NATKnown}})
}

// notChosen drops a packet for the VIP that has got no member. The hairpin would give it the gateway address, and so
// a second chance to pass the source ranges.
func (f front) notChosen() []flow.Rule {
	if len(f.returning()) == 0 || slices.Contains(f.clients, netip.Prefix{}) {
		return nil
	}
	m := f.returning()[0].Match
	m.IPDst = flow.Host(f.vip)
	return []flow.Rule{f.rule(flow.TableGwDrop, priorityNotChosen, m)}
}

// vipResponders answer for the VIP with the router's MAC in the balancer's network (row
// L-2 of docs/develop/deviations.md): the gateway, or in a tunnel network the workers with its VMs.
func (f front) vipResponders(db state.View) (rules []flow.Rule) {
	if handlers.TunnelOf(db, f.network) == (handlers.Tunnel{}) {
		arrivals, _ := f.gateway.IngressMatches(db, f.network, f.tag) // the members say what is missing
		for _, from := range arrivals {
			rules = append(rules, handlers.ARPResponder{Switch: f.gateway.Integration, From: from, IP: f.vip, MAC: f.mac}.Rule())
		}
		if len(rules) > 0 { // it leaves by all uplinks
			rules[0].Announce = announce.OnGateway(db, handlers.SiteOf(db, f.router), handlers.NetworkOf(db, f.network), f.vip, f.tag)
		}
		return rules
	}
	return f.tunnelResponders(db)
}

func (f config) tunnelResponders(db state.View) (rules []flow.Rule) {
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, f.network).Segment)
	for _, s := range handlers.SwitchesOf(db, f.network) {
		responder := handlers.InSegment(segment, handlers.ARPResponder{Switch: s.DPID, IP: f.vip, MAC: f.mac}.Rule())
		responder.Announce = announce.OnWorker(s, segment, f.mac, f.network, f.vip)
		rules = append(rules, responder)
	}
	return rules
}
