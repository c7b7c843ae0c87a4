package kubernetes

import (
	"maps"
	"slices"
	"strings"

	"kvnet/model/state"
)

// nodeFaults returns the events about a node that kvnet cannot serve, or not fully.
func nodeFaults(db state.Snapshot, hostname string) (reason string, faults []string) {
	s := db.NodeStatus(hostname)
	if s == nil || s.Reason == "" {
		return "", nil
	}
	faults = []string{s.Reason + failovers(db, hostname)}
	if s.Unsupported {
		return reasonUnsupported, faults
	}
	if h := db.Host(hostname); h != nil {
		// The reason has only the first cause, or else too many for one event.
		faults = append(faults, h.Agent.Problems...)
	}
	return reasonNodeFault, faults
}

// failovers ends an event about a node with where its routers went. It does not name them, because the events
// of nodes are in the namespace default, which may be a team's.
func failovers(db state.Snapshot, node string) string {
	targets := map[string]bool{}
	for r := range db.Routers() {
		if st := db.RouterStatus(r.Name); st != nil && st.FailedGateway == node && st.Gateway != "" {
			targets[st.Gateway] = true
		}
	}
	if len(targets) == 0 {
		return ""
	}
	return "; its routers moved to " + strings.Join(slices.Sorted(maps.Keys(targets)), ", ")
}
