package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// idlePortFields warns of the fields that a port of a plain network does not use.
func idlePortFields(db state.Snapshot, p *model.Port) (out lint.Findings) {
	if !db.Network(p.NetworkID).IsPlain() {
		return nil
	}
	warnIf := func(isSet bool, field string) {
		if isSet {
			out.Add("{%s} has no effect: network %s is plain, so kvnet neither assigns addresses nor filters there", field, model.Shown(p.NetworkID))
		}
	}
	warnIf(p.IP.IsValid(), "ipAddress")
	warnIf(p.IP6.IsValid(), "ipAddress6")
	warnIf(len(p.SecurityGroups) > 0, "securityGroups")
	warnIf(len(p.AllowedAddresses) > 0, "allowedAddresses")
	warnIf(len(p.AllowedMACs) > 0, "allowedMacs")
	return out
}

// portBeyondLimit warns of a port that waits for room. Unlike handlers.CheckPlainLimit, it takes one that is not stored.
func portBeyondLimit(db state.Snapshot, p *model.Port) lint.Findings {
	if !db.Network(p.NetworkID).IsPlain() {
		return nil
	}
	older := 0
	for other := range db.PortsByNetwork(p.NetworkID) {
		if model.Older(other, p) {
			older++
		}
		if older == model.MaxPlainPorts {
			return lint.Found("the port passes no traffic, because the plain network %s has reached its limit of %d ports: delete one there, or change {networkId}",
				model.Shown(p.NetworkID), model.MaxPlainPorts)
		}
	}
	return nil
}

// overfullNetwork warns of a plain network whose ports were stored before it.
func overfullNetwork(db state.Snapshot, n *model.Network) lint.Findings {
	if why := TooManyPorts(db, n); why != "" {
		return lint.Found("%s", why).At("plain")
	}
	return nil
}

// TooManyPorts says that a network, which may be nil, is plain and has ports that wait for room. Otherwise it returns "".
func TooManyPorts(db state.Snapshot, n *model.Network) string {
	if !n.IsPlain() {
		return ""
	}
	count := len(slices.Collect(db.PortsByNetwork(n.ID)))
	if count <= model.MaxPlainPorts {
		return ""
	}
	return fmt.Sprintf("the plain network %s has %d ports, but only the oldest %d pass traffic", model.Shown(n.ID), count, model.MaxPlainPorts)
}

// crowdedOut warns if an old port moves into a full plain network, where a younger one then waits in its place.
func crowdedOut(w Write) lint.Findings {
	old, _ := w.Old.(*model.Port)
	p, _ := w.New.(*model.Port)
	if old == nil || p == nil || old.NetworkID == p.NetworkID || portBeyondLimit(w.After, withAge(w.After, p)) != nil {
		return nil
	}
	return overfullNetwork(w.After, w.After.Network(p.NetworkID))
}

// plainReferences warns of a router or load balancer that names a plain network.
func plainReferences(db state.Snapshot, o model.Object) (out lint.Findings) {
	for _, r := range relation.Of(o) {
		if o.Kind() != model.KindPort && r.Role.Required() && r.Kind == model.KindNetwork && db.Network(r.Key).IsPlain() {
			found := lint.Found("{%s}: network %s is left out, because it is plain and so has no addresses", r.Field, model.Shown(r.Key))
			out = append(out, found.CausedBy(r.Ref, "plain")...)
		}
	}
	return out
}

// plainPolicyTargets warns of a policy that names a plain network or a port of one, and does not quarantine it.
func plainPolicyTargets(db state.Snapshot, policy *model.FirewallPolicy) (out lint.Findings) {
	if policy.DeniesAllEgress(model.IPv4) {
		return liftedQuarantine(db, policy)
	}
	const why = "where no policy but a quarantine applies"
	for _, id := range policy.Networks {
		if db.Network(id).IsPlain() {
			out.Add("{networks} has the plain network %s, %s", model.Shown(id), why)
		}
	}
	for _, mac := range policy.Ports {
		if p := db.Port(mac); p != nil && db.Network(p.NetworkID).IsPlain() {
			out.Add("{ports} has %s of the plain network %s, %s", mac, model.Shown(p.NetworkID), why)
		}
	}
	return out
}

// liftedQuarantine names an earlier policy because of which a Deny of all egress does not stop a port of a plain network.
// A default deny is meant to have such exceptions, so only a policy that lists its ports or networks is warned of.
func liftedQuarantine(db state.Snapshot, policy *model.FirewallPolicy) lint.Findings {
	if len(policy.Ports)+len(policy.Networks) == 0 {
		return nil
	}
	for p := range db.PortsSelectedBy(policy) {
		if !db.EscapesPolicies(p) {
			continue
		}
		policies, _ := db.FirewallPoliciesOf(p)
		if i := slices.IndexFunc(policies, mayAllowEgress); i >= 0 {
			return lint.Found("all frames of %s pass in the plain network %s, because the earlier policy %s has an egress rule: give the quarantine a lower {priority}",
				model.Workload(model.Shown(p.QualifiedVMName())), model.Shown(p.NetworkID), model.Shown(policies[i].Name))
		}
	}
	return nil
}

func mayAllowEgress(policy *model.FirewallPolicy) bool {
	return !policy.Denies() && slices.ContainsFunc(policy.Rules, func(r model.FirewallRule) bool { return r.IsEgress() })
}

// plainFloatingIP warns of a floating IP for a port of a plain network.
func plainFloatingIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	if p := db.PortOfFloatingIP(f); p != nil && db.Network(p.NetworkID).IsPlain() {
		found := lint.Found("{fixedIp} gets no traffic, because its port is in the plain network %s", model.Shown(p.NetworkID))
		return found.CausedBy(model.Ref{Kind: model.KindNetwork, Key: p.NetworkID}, "plain")
	}
	return nil
}
