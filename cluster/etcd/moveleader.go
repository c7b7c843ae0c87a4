package etcd

import (
	"expvar"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// inSync is by how many entries a member may lag to be worth leading.
const inSync = 64

// Successor returns the ID of the member to transfer etcd's leadership to. It is 0 if
// this member is not the leader, or if fewer than two others are fit and in sync.
func (e *Server) Successor(fit func(name string) bool) (uint64, error) {
	server := e.etcd.Server
	if server.Lead() != uint64(server.MemberID()) {
		return 0, nil
	}
	name := func(id uint64) string {
		if m := server.Cluster().Member(types.ID(id)); m != nil {
			return memberName(m.Name)
		}
		return ""
	}
	to, ok := successor(raftStatus(), uint64(server.MemberID()), name, fit)
	if !ok {
		return 0, nil
	}
	return to, nil
}

// raftStatus is the state of raft in this process. etcd shows it nowhere else.
// With several members in one process it is that of the one that started last.
func raftStatus() raft.Status {
	if v, ok := expvar.Get("raft.status").(expvar.Func); ok {
		if st, ok := v.Value().(raft.Status); ok {
			return st
		}
	}
	return raft.Status{}
}

// successor picks the last by name of the voters that are fit and in sync, if there
// are at least two of these.
func successor(st raft.Status, self uint64, name func(id uint64) string, fit func(name string) bool) (to uint64, ok bool) {
	if st.ID != self || st.RaftState != raft.StateLeader {
		return 0, false
	}
	n := 0
	last := st.Progress[self].Match
	for id, p := range st.Progress {
		if id == self || p.IsLearner || !p.RecentActive || p.State != tracker.StateReplicate || p.Match+inSync < last || !fit(name(id)) {
			continue
		}
		n++
		if to == 0 || name(id) > name(to) {
			to = id
		}
	}
	return to, n >= 2
}
