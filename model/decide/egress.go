package decide

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// egressHosts adds the gateway of a router on the node egress to those that it has used. A former one stays, because
// its agent may have been down ever since.
func egressHosts(db state.Snapshot, r *model.Router, status *model.RouterStatus) []string {
	if r.External == nil {
		return nil
	}
	switch external := db.Network(r.External.NetworkID); {
	case external == nil: // the router keeps its address
		return status.EgressHosts
	case !external.IsNodeEgress():
		return nil
	case status.Gateway == "" || slices.Contains(status.EgressHosts, status.Gateway):
		return status.EgressHosts
	}
	hosts := slices.DeleteFunc(slices.Clone(status.EgressHosts), func(hostname string) bool { return db.Node(hostname) == nil })
	return append(hosts, status.Gateway)
}
