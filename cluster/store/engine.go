package store

import (
	"context"
	"io"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
)

// engine is what differs between the embedded etcd server and an external cluster.
// etcd.Server documents the methods.
type engine interface {
	Client() *clientv3.Client
	Maintain(ctx context.Context, tasks *sync.WaitGroup)
	Stop() error

	ClusterID() string
	Bind(stored string, adopt func(Identity) error) error

	ReadOptions(latest bool) []clientv3.OpOption
	AllowStaleReads()

	MaxRequest() int
	Admit(size int, reserved bool) error
	Reclaim()
	Usage() etcd.Usage

	Health() (Health, bool)
	Members(ctx context.Context, opts ...clientv3.OpOption) ([]Member, error)
	Successor(fit func(name string) bool) (uint64, error)
	Succeed(ctx context.Context, dead string, turn int) error
	Backup(ctx context.Context, w io.Writer, describe func(context.Context) (BackupInfo, error)) (BackupInfo, error)
}

// startEngine connects to the external cluster, or starts the embedded server.
func (s *Store) startEngine(ctx context.Context) (engine, error) {
	if len(s.c.Endpoints) > 0 {
		client, err := dial(s.life, s.c)
		return externalEngine{client}, err
	}
	return etcd.Start(ctx, s.c.embedded(), s.fail)
}
