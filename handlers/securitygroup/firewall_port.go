package securitygroup

import (
	"crypto/sha256"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// profile is the set of firewall policies that a port has. Ports with equal profiles share their rules.
type profile struct {
	policies []*firewallPolicy // by name
	missing  []string
}

var hasFirewall = state.NewFact(func(db state.View, _ struct{}) bool { return len(db.Keys(model.KindFirewallPolicy)) > 0 })

func profileOf(db state.View, p *model.Port) profile { return profileWith(db, policyNamesOf(db, p)) }

func policyNamesOf(db state.View, p *model.Port) []string {
	if !hasFirewall.Of(db, struct{}{}) {
		return p.FirewallPolicies
	}
	return db.FirewallPolicyNames(p)
}

func profileWith(db state.View, policies []string) (out profile) {
	for _, name := range policies {
		if policy := firewallPolicyOf.Of(db, name); policy != nil {
			out.policies = append(out.policies, policy)
		} else {
			out.missing = append(out.missing, name)
		}
	}
	return out
}

func (f profile) isEmpty() bool { return len(f.policies)+len(f.missing) == 0 }

func (f profile) denies() bool {
	return len(f.missing) > 0 || slices.ContainsFunc(f.policies, func(p *firewallPolicy) bool { return p.denies })
}

func (f profile) allowsIngress() bool {
	return slices.ContainsFunc(f.policies, func(p *firewallPolicy) bool {
		return !p.denies && !p.passes && slices.ContainsFunc(p.lists, func(l firewallList) bool { return !l.egress })
	})
}

// id stands for the profile in flow.FieldAddress. It changes with every rule of the policies, so a port passes nothing
// unless the switch has their present versions.
func (f profile) id() netip.Addr {
	h := sha256.New()
	for _, p := range f.policies {
		h.Write(p.digest[:])
	}
	return netip.AddrFrom16([16]byte(h.Sum(nil)))
}

// pending is in flow.FieldAddress while a packet has yet to meet its port's policies.
var pending = netip.IPv6Loopback()

// track leads a packet through conntrack. It resumes in the table of the groups even with policies, so that it is not
// lost if the port's last policy goes meanwhile.
func (f profile) track(zone uint16, before ...flow.Action) []flow.Action {
	if !f.isEmpty() {
		before = append(before, flow.SetIP{Field: flow.FieldAddress, IP: pending})
	}
	return append(before, flow.CT{Zone: zone, Table: flow.TableGroupRules})
}

// Track returns the actions that lead a port's packet through conntrack to its firewall policies and groups.
func Track(db state.View, p *model.Port, zone uint16) []flow.Action {
	return profileOf(db, p).track(zone, handlers.Load(handlers.RegZone, uint32(zone)))
}

// divert takes a port's tracked packets to its policies.
func divert(mac model.MAC, m flow.Match) flow.Rule {
	m.Address = pending
	return flow.Rule{Table: flow.TableGroupRules, Priority: priorityDivert, Match: withCluster(mac, m), Actions: []flow.Action{toFirewall}}
}

// FailClosed returns the rules by which a port with a Deny passes nothing without its policies. They belong to the
// owner that connects the port, so that no switch accepts that one's rules without them.
func FailClosed(db state.View, p *model.Port) []flow.Rule {
	if _, on := policyOf(db); !on || !profileOf(db, p).denies() {
		return nil
	}
	return append(dropAll(p.MAC, priorityFailClosed), divert(p.MAC, flow.Match{})) // cluster ingress passes neither drop
}

// clusterBit tells handlers.ClusterSubjectOf a port from its own subject.
var clusterBit = uint64(handlers.ClusterSubjectOf(model.MAC{}))

// withCluster returns m for both subjects of a port.
func withCluster(mac model.MAC, m flow.Match) flow.Match {
	m.Metadata = flow.Masked64{Value: uint64(handlers.SubjectOf(mac)), Mask: ^clusterBit}
	return m
}

// enter gives the profile to the packets of a match. That follows the recirculation, so a change loses no packet in flight.
func (f profile) enter(db state.View, m flow.Match) []flow.Rule {
	r := flow.Rule{Table: flow.TableFirewallPort, Priority: flow.PrioritySpecific, Match: m}
	if len(f.missing) == 0 {
		r.Actions = []flow.Action{flow.SetIP{Field: flow.FieldAddress, IP: f.id()}}
		if f.isLongIn(db.Family()) {
			r.Priority = priorityVersioned
			r.Match.ConjID = longVersion(db)
		}
		if db.Family() == model.IPv4 {
			r.Goto = flow.TableFirewallRules
		} else { // a goto cannot reach a lower table
			r.Actions = append(r.Actions, flow.Resubmit{Table: flow.TableFirewallRules6})
		}
		return []flow.Rule{r}
	}
	in := r
	r.Match.Registers = m.Registers.And(handlers.RegDirection, 0, handlers.DirectionIngress)
	in.Match.Registers = m.Registers.And(handlers.RegDirection, handlers.DirectionIngress, handlers.DirectionIngress)
	return []flow.Rule{denied(r, true), denied(in, false)}
}

// firewall returns the port's own rules in the tables of policies.
func (v *vm) firewall() []flow.Rule {
	if v.profile.isEmpty() {
		return nil
	}
	parts := clauses{table: firewallTable(v.db.Family())}
	for _, p := range v.profile.policies {
		for _, l := range p.listsIn(v.db.Family()) {
			if l.coversHelper() {
				parts.addPart(l.priority, l.clause(firewallSides), v.expected(l.egress)...)
			}
		}
	}
	return slices.Concat(parts.rules, v.profile.enter(v.db, withCluster(v.MAC, ipv4)), []flow.Rule{divert(v.MAC, ipv4)})
}
