package decide

import (
	"cmp"

	"kvnet/model"
	"kvnet/model/state"
)

// Policy decides what holds for the traffic of VMs. groups and portSecurity are the settings of the leader, and groups may be empty.
func Policy(db state.Snapshot, groups model.SecurityGroupMode, portSecurity bool) *model.Policy {
	next := &model.Policy{SecurityGroups: cmp.Or(groups, model.SecurityGroupsOn), Guard: portSecurity}
	if old := db.Policy(); old != nil {
		next.TunnelPorts = old.TunnelPorts
		next.TunnelPortsPending = old.TunnelPortsPending
		next.NodeEgressUsed = old.NodeEgressUsed
		next.FloatingIPsByAge = old.FloatingIPsByAge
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
