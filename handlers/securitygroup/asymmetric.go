package securitygroup

import (
	"kvnet/model"
	"kvnet/model/state"
)

// On an asymmetric path a port sees one direction of a connection, and conntrack calls those packets invalid. No rule
// can say whether it allows them, because they have no original tuple. But a port that allows everything, and has no Deny, needs none.

// allowsEverything reports whether a port's groups allow all protocols from and to all addresses.
func allowsEverything(db state.View, p *model.Port) bool {
	var all directions
	for _, id := range p.SecurityGroups {
		open := openDirections.Of(db, id)
		all.ingress, all.egress = all.ingress || open.ingress, all.egress || open.egress
	}
	return all.ingress && all.egress
}

type directions struct{ ingress, egress bool }

// openDirections are those in which a group allows everything.
var openDirections = state.NewFamilyFact(func(db state.View, group string) (open directions) {
	g := db.SecurityGroup(group)
	if g == nil {
		return open
	}
	for i := range g.Rules {
		r := &g.Rules[i]
		l, why := r.List()
		if protocol, _ := r.ProtocolNumber(); why == "" && r.Family() == db.Family() && protocol == 0 && !r.HasPortsWithoutProtocol() && l.Group == "" && !l.Cluster && !l.Prefix.IsValid() {
			open.ingress, open.egress = open.ingress || !l.Egress, open.egress || l.Egress
		}
	}
	return open
})
