package diagnosis

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// idleExternalFields warns of the fields for an external network on one that has only other uses. An unused network
// may be about to get its router.
func idleExternalFields(db state.Snapshot, n *model.Network) (out lint.Findings) {
	var fields []string
	if len(n.BlockedPrefixes) > 0 {
		fields = append(fields, "blockedPrefixes")
	}
	if len(n.RoutedPrefixes) > 0 {
		fields = append(fields, "routedPrefixes")
	}
	if n.HasFloatingPool() {
		fields = append(fields, "floatingPool")
	}
	if n.DistributesFloatingIPs() {
		fields = append(fields, "distributedFloatingIps")
	}
	// A tunnel network has warnings of its own, and the CRD of teams refuses the case.
	if len(fields) == 0 || n.Type.IsTunnel() || n.IsTeams() || exists(db.RoutersByExternal(n.ID)) {
		return nil
	}
	if !exists(db.RoutersByInternal(n.ID)) && !exists(db.PortsByNetwork(n.ID)) {
		return nil
	}
	for _, field := range fields {
		out.Add("{%s} of network %s has no effect: it applies to the routers that have the network as external, and there is none",
			field, model.Shown(n.ID))
	}
	return out
}
