package diagnosis

import (
	"slices"

	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

func unenforcedPolicy(db state.Snapshot, _ *model.FirewallPolicy) lint.Findings {
	return ifGroupsOff(db, "the firewall policy has no effect")
}

// denyWithoutPortSecurity warns that a VM can send without being recognised as a selected port.
func denyWithoutPortSecurity(db state.Snapshot, p *model.FirewallPolicy) lint.Findings {
	if settings := db.Policy(); p.Denies() && settings.Enforced() && !settings.Guarded() {
		return lint.Found("a VM can get past the Deny with another source MAC or address, because port security is off: start the servers with --guard")
	}
	return nil
}

// idleSelectors warns of what a policy is meant to select, and does not.
func idleSelectors(db state.Snapshot, p *model.FirewallPolicy) (out lint.Findings) {
	for _, r := range relation.Of(p) {
		if db.Get(r.Kind, r.Key) == nil {
			out = append(out, lint.Absent(r)...)
		} else if r.Kind == model.KindNetwork && exists(db.RoutersByExternal(r.Key)) && !exists(db.PortsByNetwork(r.Key)) {
			out.Add("{networks} has %s, an external network, which selects no VM: name the VMs' own networks, and write peers as {remoteIpPrefix}", model.Shown(r.Key))
		}
	}
	if p.NamedByPorts && p.Origin == (model.Origin{}) {
		out.Add("{namedByPorts} selects no port, because the policy does not come from Kubernetes: write {networks} or {ports}")
	}
	return out
}

// droppedFromPolicy warns of a policy that has lost its selection or its log.
func droppedFromPolicy(old, next *model.FirewallPolicy) (out lint.Findings) {
	if next.SelectsAll() && !old.SelectsAll() {
		out.Add("the policy now selects all ports: a write replaces the whole object, so repeat {networks} and {ports} to keep them")
	}
	if next.Log == model.LogNone && old.Log != model.LogNone {
		out.Add("{log} was %s and is now removed: a write replaces the whole object, so repeat the field to keep it", old.Log)
	}
	return out
}

// sctpPortsInUserspace warns of a rule for SCTP ports, which only the kernel's conntrack knows.
func sctpPortsInUserspace(db state.Snapshot, p *model.FirewallPolicy) lint.Findings {
	const sctp = 132
	i := slices.IndexFunc(p.Rules, func(r model.FirewallRule) bool {
		protocol, _ := r.In(model.IPv4).ProtocolNumber()
		return protocol == sctp && r.PortRangeMin != nil
	})
	if i < 0 {
		return nil
	}
	result := "allows nothing"
	if p.Action == model.FirewallPass {
		result = "passes nothing"
	}
	if p.Denies() {
		result = "denies all SCTP ports"
	}
	for n := range db.Workers() {
		if st := db.NodeStatus(n.Hostname); st != nil && st.State == model.NodeComplete && !st.KernelDatapath {
			return lint.Found("{rules[%d].portRangeMin} needs the kernel datapath: on nodes without it, such as %s, the rule %s", i, model.Shown(n.Hostname), result)
		}
	}
	return nil
}

// asymmetricPathsEnd lists the VMs of a Deny that would otherwise pass connections of which they see one direction.
func asymmetricPathsEnd(db state.Snapshot, p *model.FirewallPolicy) lint.Findings {
	if !p.Denies() {
		return nil
	}
	var vms []lint.Mention
	for port := range db.PortsSelectedBy(p) {
		if !db.Network(port.NetworkID).IsPlain() && isOpen(db, port, model.AccessList{}) && isOpen(db, port, model.AccessList{Egress: true}) {
			vms = append(vms, mention(port, "%s", model.Shown(VMName(port))))
		}
	}
	return listObjects("any Deny also drops the connections of which a port sees only one direction; the groups of these VMs would pass them: ", vms)
}

// isOpen reports whether a port passes all protocols in the direction of a list without peers.
func isOpen(db state.Snapshot, p *model.Port, direction model.AccessList) bool {
	if len(p.SecurityGroups) == 0 {
		return !db.Policy().Enforced()
	}
	return slices.ContainsFunc(p.SecurityGroups, func(id string) bool {
		g := db.SecurityGroup(id)
		return g != nil && slices.ContainsFunc(g.Rules, func(r model.SecurityGroupRule) bool {
			list, noEffect := r.List()
			protocol, _ := r.ProtocolNumber()
			return list == direction && noEffect == "" && protocol == 0 && !r.HasPortsWithoutProtocol()
		})
	})
}
