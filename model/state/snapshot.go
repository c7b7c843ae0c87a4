package state

import "kvnet/model"

// Snapshot is a View with what only those may ask who follow the store.
type Snapshot struct {
	View
	revision int64
	complete bool
}

// Revision is the store's revision that the snapshot has reached.
func (s Snapshot) Revision() int64 { return s.revision }

// Complete reports whether the initial load of the store has finished. Until then
// a missing object may just not have been read yet, so nothing may be deleted
// because of it.
func (s Snapshot) Complete() bool { return s.complete }

// Version grows whenever an object of the kind changes, comes or goes. It is for
// comparing snapshots of one DB.
func (s Snapshot) Version(k model.Kind) uint64 {
	t, ok := typed(s.t).byKind[k]
	if !ok {
		return 0
	}
	return t.Revision(reading(s.txn))
}

// Len is the number of objects of a kind.
func (s Snapshot) Len(k model.Kind) int {
	t, ok := typed(s.t).byKind[k]
	if !ok {
		return 0
	}
	return t.NumObjects(reading(s.txn))
}
