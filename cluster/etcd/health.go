package etcd

import (
	"fmt"
	"slices"
	"strings"
)

// Health is what this server knows about its part of the embedded store, without
// asking anybody.
type Health struct {
	// Quorum says that etcd has a leader, which has a majority behind it. A lost
	// quorum shows within two election timeouts.
	Quorum bool
	// Leader is the name of the member on which etcd's leader runs, Leads
	// whether that is this one.
	Leader string
	Leads  bool
	// Learner says that this member has no vote yet.
	Learner bool
	// Voters is the number of members with a vote.
	Voters int
	// Committed is the last entry of etcd's log that this member knows to be in force.
	Committed uint64
}

// Health returns the present health. ok is always true: only an external cluster has none.
func (e *Server) Health() (h Health, ok bool) {
	server := e.etcd.Server
	lead := server.Lead()
	self := server.Cluster().Member(server.MemberID()) // nil once it is removed, when IsLearner would end the server
	h = Health{
		Quorum: lead != 0, Leads: lead == uint64(server.MemberID()), Learner: self != nil && self.IsLearner,
		Committed: server.CommittedIndex(),
	}
	for _, m := range server.Cluster().Members() {
		if !m.IsLearner {
			h.Voters++
		}
		if uint64(m.ID) == lead {
			h.Leader = memberName(m.Name)
		}
	}
	return h, true
}

// peerAddresses returns the other members and the addresses at which this one looks
// for them.
func (e *Server) peerAddresses() []string {
	var out []string
	for _, m := range e.etcd.Server.Cluster().Members() {
		if m.ID != e.etcd.Server.MemberID() {
			out = append(out, fmt.Sprintf("%s at %s", memberName(m.Name), strings.Join(m.PeerURLs, ", ")))
		}
	}
	slices.Sort(out)
	return out
}
