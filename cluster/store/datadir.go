package store

import (
	"kvnet/cluster/etcd"
)

// Cluster is a plan to bootstrap or join a cluster.
type Cluster = etcd.Cluster

// Identity records which cluster a data directory belongs to.
type Identity = etcd.Identity

// ReadIdentity reads the identity of a data directory. The error is fs.ErrNotExist if
// it has none.
func ReadIdentity(dir string) (Identity, error) { return etcd.ReadIdentity(dir) }

// HasData reports whether the directory holds a store.
func HasData(dir string) bool { return etcd.HasData(dir) }

// SetAside leaves a data directory without a store, and keeps the old one under another name.
func SetAside(dir string) error { return etcd.SetAside(dir) }

// DropMember makes the closed store in a directory go on without its only other voter. It keeps every acknowledged write.
func DropMember(dir string, m Member) error { return etcd.DropMember(dir, m.ID) }

// NewClusterID returns a random ID for a new cluster.
func NewClusterID() (string, error) { return etcd.NewClusterID() }
