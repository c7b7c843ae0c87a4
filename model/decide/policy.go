package decide

import (
	"kvnet/model"
	"kvnet/model/state"
)

// Policy decides what holds for the traffic of VMs. asked and guard are the settings of the
// leader; empty and nil: not given.
//
// A store has a policy from its beginning, unless it is from before there were security
// groups. Then its VMs go on as they did until somebody asks for the rules.
func Policy(db state.Snapshot, asked model.SecurityGroupMode, guard *bool) *model.Policy {
	next := &model.Policy{SecurityGroups: model.SecurityGroupsOn}
	if old := db.Policy(); old != nil {
		next.Inherited = old.Inherited
		next.TunnelPorts = old.TunnelPorts
		next.TunnelPortsPending = old.TunnelPortsPending
		next.NodeEgressUsed = old.NodeEgressUsed
		next.FloatingIPsByAge = old.FloatingIPsByAge
	} else {
		for range db.Ports() {
			next.Inherited = true
			break
		}
	}
	if asked != "" {
		next.SecurityGroups = asked
		// Who switches them off hasn't asked for the rules.
		next.Inherited = next.Inherited && asked == model.SecurityGroupsOff
	}
	next.Guard = !next.Inherited
	if guard != nil {
		next.Guard = *guard
	}
	if next.TunnelPortsPending {
		next.TunnelPorts, next.TunnelPortsPending = chooseTunnelPorts(db)
	}
	next.NodeEgressUsed = next.NodeEgressUsed || hasNetwork(db, (*model.Network).IsNodeEgress)
	next.FloatingIPsByAge = next.FloatingIPsByAge || !hasYoungerFloatingIPFirst(db)
	return next
}

// hasYoungerFloatingIPFirst reports whether, of two floating IPs of one fixed address, the younger has the lower id.
func hasYoungerFloatingIPFirst(db state.Snapshot) bool {
	for f := range db.FloatingIPs() {
		if !f.FixedIP.IsValid() {
			continue
		}
		for o := range db.FloatingIPsByFixed(f.FixedIP.String()) {
			if f.CompetesWith(o) && f.ID < o.ID && o.Before(f) {
				return true
			}
		}
	}
	return false
}
