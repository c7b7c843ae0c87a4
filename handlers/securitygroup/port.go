package securitygroup

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port computes what the VM of a port and its address need.
func port(db state.View, p *model.Port, give handlers.Give) {
	rules, on := policyOf(db)
	if !on || p.MAC.IsMulticast() {
		return
	}
	if w := handlers.LacksMAC(db, p); w != "" {
		give(handlers.OwnerOf(name, "port", p.Key()), flow.Set{}, []handlers.Waiting{w})
		return
	}
	set, waiting := ofVM(db, p, rules.closed || len(p.SecurityGroups) > 0)
	give(handlers.OwnerOf(name, "port", p.Key()), set, waiting)
	if len(p.SecurityGroups) > 0 {
		give(handlers.OwnerOf(name, "member", p.Key()), asRemote(db, p), nil)
	}
}

// ofVM are the rules on the bridges that a VM is, or may be moving to.
func ofVM(db state.View, p *model.Port, judged bool) (set flow.Set, waiting []handlers.Waiting) {
	bridges := handlers.BridgesOf(db, p)
	if len(bridges) == 0 {
		return set, nil // the VM doesn't run
	}
	var rules []flow.Rule
	if handlers.TunnelOf(db, p.NetworkID) == (handlers.Tunnel{}) { // tenant bridges have it already
		rules = append(rules, flow.Rule{
			Table: flow.TableACLRecirc, Priority: flow.PriorityACL, Match: flow.Match{EthDst: p.MAC}, Goto: flow.TableACLIngress,
		})
	}
	if judged {
		zone := zones.Of(db, p.NetworkID)
		if zone == 0 {
			waiting = append(waiting, handlers.Waitf("conntrack zone of network %s", p.NetworkID))
		}
		rules = append(rules, tracked(p.MAC, zone)...)
		var own clauses
		for _, id := range p.SecurityGroups {
			if db.SecurityGroup(id) == nil {
				waiting = append(waiting, handlers.Waitf("security group %s", id))
			}
			for _, l := range listsOf.Of(db, id) {
				own.add(l, endOfVM, sides(p.MAC, l.Egress)...)
			}
		}
		rules = append(rules, own.rules...)
	}
	for _, b := range bridges {
		set.Rules = append(set.Rules, at(b, rules)...)
	}
	return set, waiting
}

// zones are the conntrack zones of networks; 0: none is decided.
var zones = state.NewFact(func(db state.View, network string) uint16 {
	if st := db.NetworkStatus(network); st != nil {
		return st.Zone
	}
	return 0
})

// tracked leads the packets of a VM through the connection tracker to the lists. Without a
// zone, and with IPv6, of which the lists know nothing, they are dropped.
func tracked(mac model.MAC, zone uint16) []flow.Rule {
	from, to := flow.Match{EthType: flow.EthTypeIPv4, EthSrc: mac}, flow.Match{EthType: flow.EthTypeIPv4, EthDst: mac}
	from6, to6 := flow.Match{EthType: flow.EthTypeIPv6, EthSrc: mac}, flow.Match{EthType: flow.EthTypeIPv6, EthDst: mac}
	judge := func(end uint64) []flow.Action {
		if zone == 0 {
			return nil
		}
		return []flow.Action{flow.SetUint{Field: flow.FieldMetadata, Value: end}, flow.CT{Table: flow.TableACLRules, Zone: zone}}
	}
	return []flow.Rule{
		{Table: flow.TableACLEgress, Priority: flow.PriorityACL, Match: from, Actions: judge(leaving)},
		{Table: flow.TableACLIngress, Priority: flow.PriorityACL, Match: to, Actions: judge(arriving)},
		{Table: flow.TableARP, Priority: flow.PriorityACL, Match: from6},
		{Table: flow.TableARP, Priority: flow.PriorityACL, Match: to6},
	}
}

// sides match the packets of a VM that rules of one direction are about: those of the first
// sender of a connection when the VM sends (egress) or gets them (ingress), and the answers
// the other way.
func sides(mac model.MAC, egress bool) []flow.Match {
	first, answer := flow.Match{EthSrc: mac, Metadata: metadata(leaving)}, flow.Match{EthDst: mac, Metadata: metadata(arriving)}
	if !egress {
		first, answer = answer, first
	}
	first.CTState = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
	answer.CTState = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
	first.EthType, answer.EthType = flow.EthTypeIPv4, flow.EthTypeIPv4
	return []flow.Match{first, answer}
}

// asRemote adds the addresses of a port to the lists about the groups that it has.
func asRemote(db state.View, p *model.Port) (set flow.Set) {
	addresses := slices.DeleteFunc(p.Addresses(), func(a netip.Prefix) bool {
		return a.Bits() == 0 // a VM that may send from anywhere: its group is not everybody
	})
	// Groups that share a bridge share the match for an address, so clauses are collected by bridge.
	byBridge := map[model.DPID]*clauses{}
	for _, id := range p.SecurityGroups {
		for _, user := range remotes.Of(db, id) {
			for _, l := range listsOf.Of(db, user) {
				if l.Group != id {
					continue
				}
				for _, b := range bridgesOf.Of(db, user) {
					if byBridge[b] == nil {
						byBridge[b] = &clauses{}
					}
					for _, a := range addresses {
						byBridge[b].add(l, endRemote, l.remote(a))
					}
				}
			}
		}
	}
	for _, b := range slices.Sorted(maps.Keys(byBridge)) {
		set.Rules = append(set.Rules, at(b, byBridge[b].rules)...)
	}
	return set
}
