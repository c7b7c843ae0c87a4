package etcd

import (
	"errors"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"kvnet/internal/test/freeport"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// appendUncommitted gives a stopped member a write whose leader has died before it could tell of the commit.
func appendUncommitted(t *testing.T, c Config, key string) {
	log, err := wal.Open(zap.NewNop(), logDir(c), &walpb.Snapshot{})
	must(t, err)
	_, state, entries, err := log.ReadAll()
	must(t, err)
	put, err := proto.Marshal(&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 1}, Put: &pb.PutRequest{Key: []byte(key)}})
	entry := &raftpb.Entry{Term: state.Term, Index: new(entries[len(entries)-1].GetIndex() + 1), Data: put}
	must(t, err, log.Save(state, []*raftpb.Entry{entry}), log.Close())
}

func TestOneOfTwoMembersGoesOnAloneWithEveryWriteOfItsLog(t *testing.T) {
	a, errA := freeport.Address()
	b, errB := freeport.Address()
	must(t, errA, errB)
	configs := []Config{config(t, "a", a), config(t, "b", b)}
	servers, errs := make([]*Server, 2), make([]error, 2)
	var starts sync.WaitGroup
	for i := range configs {
		configs[i].Cluster = Cluster{ID: "test", Members: map[string]string{"a": a, "b": b}}
		starts.Go(func() { servers[i], errs[i] = Start(testContext(t), configs[i], func(error) {}) })
	}
	starts.Wait()
	must(t, errs...)
	_, err := servers[0].Unwrap().Server.Put(testContext(t), &pb.PutRequest{Key: []byte("key/committed")})
	gone := uint64(servers[0].Unwrap().Server.MemberID())
	must(t, err, servers[0].Stop(), servers[1].Stop())
	appendUncommitted(t, configs[1], "key/acknowledged")

	must(t, DropMember(configs[1].Dir, gone))
	survivor, err := Start(testContext(t), configs[1], func(error) {})
	must(t, err)
	defer func() { must(t, survivor.Stop()) }()
	found, err := survivor.Unwrap().Server.Range(testContext(t), &pb.RangeRequest{Key: []byte("key/"), RangeEnd: []byte("key0")})
	must(t, err)
	if members, err := survivor.Members(testContext(t)); found.GetCount() != 2 || len(members) != 1 || err != nil {
		t.Errorf("it has the keys %v and the members %v, %v", found.GetKvs(), members, err)
	}
}
