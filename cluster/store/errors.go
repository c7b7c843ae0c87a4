package store

import (
	"errors"
	"fmt"

	"kvnet/cluster/etcd"
	"kvnet/model"
)

// The errors that callers act on. They are wrapped with what was being done;
// test for them with errors.Is.
var (
	// ErrExists says that an object of that key is stored already.
	ErrExists = errors.New("an object of that name exists already")
	// ErrNotFound says that no object of that key is stored.
	ErrNotFound = errors.New("there is no object of that name")
	// ErrInUse says that another object still needs the one to be deleted.
	ErrInUse = errors.New("the object is still in use")
	// ErrConflict says that somebody else wrote first: read again and repeat.
	ErrConflict = errors.New("the object was modified concurrently")
	// ErrTooLarge says that the write is over a limit of the storage engine.
	// Nothing of it is stored.
	ErrTooLarge = etcd.ErrTooLarge
	// ErrNoSpace says that the disk or the store's quota is full. Nothing of
	// the write is stored; deletes still work.
	ErrNoSpace = etcd.ErrNoSpace
	// ErrUnavailable says that the store didn't answer in time or has stopped.
	ErrUnavailable = etcd.ErrUnavailable
	// ErrNoQuorum is an ErrUnavailable: this server isn't in touch with the majority
	// of the members, and nothing was tried.
	ErrNoQuorum = fmt.Errorf("%w: a majority of the members is unreachable", ErrUnavailable)
	// ErrNotLeader says that the term of the writer is not in force (any more).
	ErrNotLeader = errors.New("this server is not the leader of that term")
	// ErrNewer says that a value was written by a newer version of kvnet in a
	// form that this version can't read.
	ErrNewer = etcd.ErrNewer
	// ErrDamaged says that something in the store or its directory can't be
	// read.
	ErrDamaged = etcd.ErrDamaged
	// ErrLocked says that another process uses the data directory.
	ErrLocked = etcd.ErrLocked
	// ErrOtherCluster says that the data belongs to another cluster.
	ErrOtherCluster = etcd.ErrOtherCluster
	// ErrRemoved says that this server was removed from its cluster.
	ErrRemoved = etcd.ErrRemoved
	// ErrBadBackup says that a file is not an intact backup.
	ErrBadBackup = etcd.ErrBadBackup
	// ErrNotEmpty says that the target of a restore already holds a store.
	ErrNotEmpty = etcd.ErrNotEmpty
)

// RemovedError is ErrRemoved from Open, with the ID that the member had.
type RemovedError = etcd.RemovedError

// BridgeTakenError says that a node names as its integration or tunnel bridge
// one that is another node's, or that a br-gw would share its datapath id.
type BridgeTakenError struct {
	Bridge model.DeviceID
	Host   string // the node that has it
}

// Error implements error.
func (e *BridgeTakenError) Error() string {
	return fmt.Sprintf("bridge %s belongs to node %q already", e.Bridge, e.Host)
}

// existsError says that an object that must be absent is there: ErrExists for
// whoever wants to create it, ErrConflict for whoever saw it absent.
type existsError struct{}

func (existsError) Error() string { return ErrExists.Error() }

func (existsError) Is(target error) bool { return target == ErrExists || target == ErrConflict }
