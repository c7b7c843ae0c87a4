package snat

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// shared makes the rules that all VMs of a router share.
type shared struct{ handlers.Site }

func (s shared) rules(db state.View, internal []string) (rules []flow.Rule, waiting []*model.Problem) {
	rules, waiting = s.internalDrops(db, internal)
	if missing := handlers.RequireExternalTag(s.Site); missing != nil {
		// Nobody knows how packets travel there, so none leaves and none is asked for.
		return rules, append(waiting, missing)
	}
	answer := s.AnswerOutside(s.SNATIP, s.ExternalMAC) // Snat-A
	rules = append(rules, answer, s.downstream())
	rules = append(rules, s.upstream(db, internal)...)
	rules = append(rules, s.unknown(db, internal)...)
	return append(rules, s.otherPorts(db, internal)...), waiting
}

// entry is a rule of the first table that packets to the gateway meet.
func (s shared) entry(priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
	return flow.Rule{Switch: s.Integration, Table: flow.TableGwEntry, Priority: priority, Match: m, Actions: actions}
}

// upstream is Snat-U: whatever VMs send to the router leaves with the SNAT address
// and the tag of the external network. The rules of higher priority take out what
// isn't meant for outside.
//
// A tag can be removed only by a rule that matches it, so each VLAN network of the
// router has a Snat-U of its own, and that of all other networks is for untagged
// packets. What comes with another tag is from a network that is not behind the
// router, and does not leave.
//
// A packet keeps its source port if that is free: then each gateway translates a connection in
// the same way, and it outlives the one that it was opened by (row S-15 of docs/develop/deviations.md).
func (s shared) upstream(db state.View, internal []string) []flow.Rule {
	return s.fromVMs(db, internal, flow.PriorityStatefulSNAT, flow.Match{EthType: flow.EthTypeIPv4}, append([]flow.Action{s.translate()}, s.leave()...)...)
}

// translate gives a packet the SNAT address, and makes its connection known.
func (s shared) translate() flow.CT {
	return flow.CT{Commit: true, Zone: s.Zone, NAT: flow.NAT{Kind: flow.NATSource, IPMin: s.SNATIP, IPMax: s.SNATIP}}
}

// fromVMs makes a rule for what VMs send to the router, once for each tag that it may have. The
// actions get it without.
func (s shared) fromVMs(db state.View, internal []string, priority uint16, m flow.Match, actions ...flow.Action) (rules []flow.Rule) {
	m.EthDst = s.MAC
	tags, untagged := handlers.Tags(db, internal...)
	for _, id := range tags {
		m.VLAN = flow.VLANID(id)
		rules = append(rules, s.entry(priority, m, append([]flow.Action{flow.PopVLAN{}}, actions...)...))
	}
	if untagged {
		m.VLAN = flow.NoVLAN
		rules = append(rules, s.entry(priority, m, actions...))
	}
	return rules
}

// leave takes an untagged packet with the SNAT address to the outside. Conntrack does not translate an invalid
// packet, which could so leave with the address of another tenant.
func (s shared) leave() []flow.Action {
	return append([]flow.Action{
		flow.SetIP{Field: flow.FieldIPSrc, IP: s.SNATIP},
		flow.SetMAC{Field: flow.FieldEthDst, MAC: s.PeerMAC},
		flow.SetMAC{Field: flow.FieldEthSrc, MAC: s.ExternalMAC},
	}, s.Leave()...)
}

// downstream is Snat-D: what comes from the external network for the SNAT address gets its VM's address
// back and goes on in the next table, without the tag of the external network.
func (s shared) downstream() flow.Rule {
	m := flow.Match{InPort: flow.NamedPort(s.Patch), VLAN: flow.NoVLAN, EthType: flow.EthTypeIPv4, IPDst: flow.Host(s.SNATIP)}
	var actions []flow.Action
	if s.ExternalTag != 0 {
		m.VLAN = flow.VLANID(s.ExternalTag)
		actions = append(actions, flow.PopVLAN{})
	}
	actions = append(actions,
		flow.SetMAC{Field: flow.FieldEthSrc, MAC: s.MAC},
		flow.CT{Zone: s.Zone, Table: flow.TableGwDrop, NAT: flow.NAT{Kind: flow.NATKnown}},
	)
	return s.entry(flow.PriorityStatefulSNAT, m, actions...)
}

// internalDrops keep packets for addresses behind the router from leaving with
// the SNAT address (row S-5 of docs/develop/deviations.md): those of its internal
// networks, and those of the networks' balancers that lie outside of them.
func (s shared) internalDrops(db state.View, internal []string) (rules []flow.Rule, waiting []*model.Problem) {
	var inside []netip.Prefix
	done := map[netip.Prefix]bool{}
	drop := func(p netip.Prefix) {
		if !done[p] {
			done[p] = true
			m := flow.Match{EthType: flow.EthTypeIPv4, EthDst: s.MAC, IPDst: p}
			rules = append(rules, s.entry(flow.PriorityInternalDrop, m))
		}
	}
	for _, id := range internal {
		if _, missing := handlers.VLANTag(db, id); missing != nil {
			waiting = append(waiting, missing)
		}
		n := handlers.NetworkOf(db, id)
		if n == nil {
			continue
		}
		if p := n.Prefix(); p.IsValid() && p.Addr().Is4() && p.Bits() > 0 {
			inside = append(inside, p)
			drop(p)
		}
	}
	for _, id := range internal {
		for _, vip := range handlers.VIPsOf(db, id) {
			if !within(inside, vip) {
				drop(flow.Host(vip))
			}
		}
	}
	return rules, waiting
}

func within(prefixes []netip.Prefix, a netip.Addr) bool {
	for _, p := range prefixes {
		if p.Contains(a) {
			return true
		}
	}
	return false
}
