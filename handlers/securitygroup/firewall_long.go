package securitygroup

import (
	"hash/crc32"
	"maps"
	"slices"

	"kvnet/handlers/internal/rule"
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

// versionRule writes one part of the conjunction. A node has its part also without long policies: that replaces the
// former version at once, whereas a deletion may wait.
func versionRule(db state.View, packets rule.Draft, dimension uint8) {
	part := flow.Conjunction{ID: longVersion(db), Dimension: dimension, Of: versionOfPeers}
	packets.In(flow.TableFirewallPort, priorityVersioned).Do(part)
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
func longLists(db state.View, settings *model.Policy, out *rule.Output) {
	if !settings.Enforced() {
		return
	}
	for _, family := range model.Families {
		db := db.In(family)
		var lists []*firewallList
		for _, p := range longPolicies.Of(db, struct{}{}) {
			lists = append(lists, p.listsIn(family)...)
		}
		if len(lists) > 0 {
			peerRules(out.Owner(db, name, "prefixes"), lists)
		}
	}
}

// peerRules writes the rules for the peers of some lists, and for their version.
func peerRules(set *rule.Set, lists []*firewallList) {
	peers := 0
	for _, l := range lists {
		peers += l.peers.len()
	}
	set.Rules = make([]flow.Rule, 0, 1+peers*3/2) // viewOwnTuple has two for each
	bridges := longBridges.On(set, struct{}{})
	versionRule(set.View(), bridges.IP(), versionOfPeers)
	for _, l := range lists {
		l.writePeers(bridges.In(firewallTable(l.family), l.priority))
	}
	set.Distinct()
}
