// Package etcd runs an etcd member inside the process, and holds all code that depends
// on etcd's internals: its data directory, raft state, sockets, log messages and
// snapshots. It knows nothing of kvnet's objects. Package store keeps those through
// the client that Server provides, and its tests cover both packages together.
package etcd
