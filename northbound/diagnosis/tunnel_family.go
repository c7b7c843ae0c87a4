package diagnosis

import (
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// wrongTunnelFamily warns of a node whose dataIp has another family than the tunnels.
func wrongTunnelFamily(db state.Snapshot, n *model.Node) lint.Findings {
	if !n.HasRole() || !n.DataIP.IsValid() || db.HasTunnels(n) {
		return nil
	}
	return lint.Found("{dataIp} %s of %s is not %s, so the node has no tunnels until most nodes have its family, and the servers --tunnel-family=%s",
		n.DataIP, model.RefOf(n), db.TunnelFamily(), strings.ToLower(model.FamilyOf(n.DataIP).String()))
}
