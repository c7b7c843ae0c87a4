package store

import (
	"fmt"
	"hash/crc32"
	"strconv"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	lockPrefix = prefix + "lock/"
	// lockKeys bounds the keys under lockPrefix, which are never deleted, and the operations that they add to a transaction.
	lockKeys = 32
)

// errTablesBehind says that a write must be planned again from later tables.
var errTablesBehind = fmt.Errorf("a related object has just been written: %w", ErrConflict)

// lock demands that the plan's tables have every write that has locked the same value. It serves the values that have no claim.
// Values that happen to share a key only cost a retry.
func (p *plan) lock(value string) {
	key := lockPrefix + strconv.Itoa(int(crc32.ChecksumIEEE([]byte(value))%lockKeys))
	if p.objects[key] {
		return
	}
	p.objects[key] = true
	later := p.db.Revision() + 1
	holds := func(kv *mvccpb.KeyValue) bool { return kv == nil || kv.ModRevision < later }
	p.requireKey(clientv3.Compare(clientv3.ModRevision(key), "<", later), holds, func(*mvccpb.KeyValue) error { return errTablesBehind })
	p.put(key, nil)
}
