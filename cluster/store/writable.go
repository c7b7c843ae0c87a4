package store

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
)

// typicalWrite is the size in bytes for which Room wants space.
const typicalWrite = 1 << 20

// Room reports whether this server's disk has space for the writes of clients, and for terms and
// decisions. The quota does not count, because all servers share it.
func (s *Store) Room() (clients, leader bool) {
	reserve := int(s.c.MinFree / 2) // what the leader may use and clients may not
	return s.engine.Admit(typicalWrite+reserve, true) == nil, s.engine.Admit(typicalWrite, true) == nil
}

// ProbeWrite commits a transaction that passes the log and the permission checks like any write, but changes
// nothing, not even the revision. The Observer does not hear of it.
func (s *Store) ProbeWrite(ctx context.Context) error {
	_, err := s.run(ctx, "probe whether this server can write", func(ctx context.Context) (int64, error) {
		never := clientv3.Compare(clientv3.CreateRevision(nudgeKey), ">", 0)
		_, err := s.client.Txn(ctx).If(never).Then(clientv3.OpPut(nudgeKey, "")).Commit()
		return 0, etcd.Classify(err)
	})
	return err
}
