package rest

import (
	"time"

	"kvnet/northbound/api"
)

// Inspector tells what kvnet is doing. It must not block.
type Inspector interface {
	// Flows returns a page of the rules. The last one says what owners wait for. The error says who leads instead
	// of this server, which therefore doesn't know.
	Flows(q FlowsQuery) (api.FlowsReport, error)
	// Switches lists the switches that have been connected, and those that should be.
	Switches() []api.SwitchView
	// Kubernetes tells what is read from Kubernetes. The error is as that of Flows.
	Kubernetes() (api.KubernetesReport, error)
	// HoldDowns returns the values that wait for each node. The error is as that of Flows.
	HoldDowns() (map[string][]string, error)
	// IsPlanning reports whether this server leads, and has yet to compute the rules of a revision.
	IsPlanning(revision int64) bool
	// Cluster lists the members of the cluster.
	Cluster() []MemberView
}

// MemberView is a member of the cluster in the answer of GET /onos/v1/cluster.
type MemberView struct {
	ID      string
	IP      string
	TCPPort int
	// Status is READY, ACTIVE or INACTIVE, as in ONOS.
	Status     string
	LastUpdate time.Time
}
