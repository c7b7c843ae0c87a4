package etcd

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// DropMember makes the stopped member in dir go on without the only other voter, which must never run again.
//
// Each acknowledged write is in the logs of both, but only their leader knew which of the last entries were acknowledged.
// So it commits them all. etcd's own ForceNewCluster would discard them.
func DropMember(dir string, member uint64) (err error) {
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	path := logDir(Config{Dir: dir})
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), path)
	if err != nil {
		return fmt.Errorf("read the snapshots in etcd's log: %w", err)
	}
	start := &walpb.Snapshot{}
	if len(snapshots) > 0 {
		start = snapshots[len(snapshots)-1]
	}
	log, err := wal.Open(zap.NewNop(), path, start)
	if err != nil {
		return fmt.Errorf("open etcd's log: %w", err)
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	_, state, entries, err := log.ReadAll()
	if err != nil {
		return fmt.Errorf("read etcd's log: %w", err)
	}
	index := start.GetIndex() + 1
	if len(entries) > 0 {
		index = entries[len(entries)-1].GetIndex() + 1
	}
	removal, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &member})
	if err != nil {
		return err
	}
	term := state.GetTerm() + 1 // the other member may have another entry with this index in the present one
	entry := &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Term: &term, Index: &index, Data: removal}
	return log.Save(&raftpb.HardState{Term: &term, Commit: &index}, []*raftpb.Entry{entry})
}
