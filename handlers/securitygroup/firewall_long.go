package securitygroup

import (
	"hash/crc32"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The peers of long policies are computed once for all bridges, and not again for each new VM. So they have another owner than
// the rest of their policy, and a switch could lack them alone. To fail closed then, a port enters such a policy only with
// a conjunction that every packet meets. Its number is the version of the peers, and their owner gives one of its two parts.

// Dimensions of that conjunction.
const (
	versionOfNode = 1 + iota
	versionOfPeers
)

// priorityVersioned lets a port's rule with the conjunction win over a former one without.
const priorityVersioned = flow.PriorityException

func (p *firewallPolicy) isLongIn(f model.Family) bool { return p.isLong && len(p.listsIn(f)) > 0 }

func (f profile) isLongIn(family model.Family) bool {
	return slices.ContainsFunc(f.policies, func(p *firewallPolicy) bool { return p.isLongIn(family) })
}

var longPolicies = state.NewFamilyFact(func(db state.View, _ struct{}) (long []*firewallPolicy) {
	all := firewallPolicies.Of(db, struct{}{})
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].isLongIn(db.Family()) {
			long = append(long, all[name])
		}
	}
	return long
})

// longVersion is never 0, and differs between the families.
func longVersion(db state.View) uint32 {
	var content []byte
	for _, p := range longPolicies.Of(db, struct{}{}) {
		content = append(content, p.digest[:]...)
	}
	return crc32.ChecksumIEEE(content)<<2 | (1 + uint32(db.Family()))
}

// versionRule returns one part of the conjunction. A node has its part also without long policies: that replaces the
// former version at once, whereas a deletion may wait.
func versionRule(db state.View, dimension uint8) flow.Rule {
	r := flow.Rule{Table: flow.TableFirewallPort, Priority: priorityVersioned}
	r.Actions = []flow.Action{flow.Conjunction{ID: longVersion(db), Dimension: dimension, Of: versionOfPeers}}
	if dimension == versionOfPeers {
		r.Match = ipv4
	}
	return r
}

// longBridgesOn are the bridges of a worker on which a port has a long policy.
var longBridgesOn = state.NewFamilyFact(func(db state.View, worker string) (bridges []model.DPID) {
	for bridge, s := range selectedOn.Of(db, worker) {
		for _, f := range s.profiles {
			if f.isLongIn(db.Family()) {
				bridges = append(bridges, bridge)
				break
			}
		}
	}
	slices.Sort(bridges)
	return bridges
})

var longBridges = shared.NewScopes(func(db state.View, _ struct{}) (bridges []model.DPID) {
	for _, worker := range db.In(model.IPv4).Keys(model.KindNode) {
		bridges = append(bridges, longBridgesOn.Of(db, worker)...)
	}
	return bridges
})

// longLists computes the rules for the peers of all long policies.
func longLists(db state.View, settings *model.Policy, give handlers.Give) {
	if !settings.Enforced() {
		return
	}
	for _, family := range model.Families {
		db, give := handlers.InFamily(db, family, give)
		policies := longPolicies.Of(db, struct{}{})
		if len(policies) == 0 {
			continue
		}
		peers := append(peerRules(family, policies), versionRule(db, versionOfPeers))
		rules := longBridges.AppendAll(make([]flow.Rule, 0, len(peers)), db, struct{}{}, peers)
		give(handlers.OwnerOf(name, "prefixes"), flow.Set{Rules: rules}, nil)
	}
}

// peerRules reserves its memory at once, because growing it would take a large part of the time.
func peerRules(family model.Family, policies []*firewallPolicy) []flow.Rule {
	var lists []*firewallList
	for _, p := range policies {
		lists = append(lists, p.listsIn(family)...)
	}
	size := 1 // for the version
	for _, l := range lists {
		size += l.peers.len()
		if l.view == viewOwnTuple { // which has two rules for each
			size += l.peers.len()
		}
	}
	parts := clauses{table: firewallTable(family), rules: make([]flow.Rule, 0, size), index: make(map[clauseKey]int, size)}
	for _, l := range lists {
		parts.addPeers(l)
	}
	return parts.rules
}
