package rest

import (
	"strings"
	"time"
)

// Inspector tells what kvnet is doing. It must not block.
type Inspector interface {
	// Flows lists rules by owner. Empty arguments mean all; owner is meant as
	// in OwnerMatches. The error says who leads instead of this server, which
	// therefore doesn't know.
	Flows(switchID, owner string) (FlowsReport, error)
	// Switches lists the switches that have been connected, and those that should be.
	Switches() []SwitchView
	// Kubernetes tells what is read from Kubernetes. The error is as that of Flows.
	Kubernetes() (KubernetesReport, error)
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

// OwnerMatches reports whether the filter picks the owner: it is the owner's name,
// or a part of it up to a slash ("snat" and "snat/r1" pick "snat/r1/port/1").
func OwnerMatches(filter, owner string) bool {
	if filter == "" || filter == owner {
		return true
	}
	rest, ok := strings.CutPrefix(owner, strings.TrimSuffix(filter, "/"))
	return ok && strings.HasPrefix(rest, "/")
}
