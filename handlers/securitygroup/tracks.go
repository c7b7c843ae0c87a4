package securitygroup

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// Tracks reports whether a port's packets pass conntrack in the zone of its network.
func Tracks(db state.View, p *model.Port) bool {
	settings, on := policyOf(db)
	return on && !handlers.IsPlain(db, p.NetworkID) && (settings.closed || len(p.SecurityGroups) > 0 || len(db.FirewallPolicyNames(p)) > 0)
}
