package state

import (
	"iter"
	"maps"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/part"

	"kvnet/model"
)

// Fork returns a private DB that starts as the snapshot, in constant time. Its tables hold only what is
// written later, and reads merge them with the snapshot's. Only Apply may write to it.
func (s Snapshot) Fork() *DB {
	d := New()
	t := typed(d.t)
	t.fork = &overlay{ReadTxn: t.db.ReadTxn(), base: reading(s.txn), hidden: map[model.Kind]part.Set[string]{}}
	s.t, s.txn = d.t, *t.fork
	d.current.Store(&s)
	return d
}

// overlay reads the tables of a fork over those of its base.
type overlay struct {
	statedb.ReadTxn
	base statedb.ReadTxn
	// hidden are the keys of the base's objects that the fork has replaced or deleted.
	hidden map[model.Kind]part.Set[string]
}

// copyUp moves an object of the base into the fork's own table, where it can be changed.
func (o *overlay) copyUp(txn statedb.WriteTxn, t anyTable, e Event) error {
	old, ok := t.find(o.base, e.Key)
	if !ok || o.hidden[e.Kind].Has(e.Key) {
		return nil
	}
	o.hidden = maps.Clone(o.hidden) // earlier snapshots keep theirs
	o.hidden[e.Kind] = o.hidden[e.Kind].Set(e.Key)
	_, err := t.insert(txn, old)
	return err
}

// The methods below replace statedb's, so that every read of a table follows an overlay. In a fork, Get and
// Prefix promise no order among several matches.

func (t table[T]) Get(txn statedb.ReadTxn, q statedb.Query[T]) (T, statedb.Revision, bool) {
	o, forked := txn.(overlay)
	if !forked {
		return t.RWTable.Get(txn, q)
	}
	for object, revision := range t.List(o.base, q) {
		if !o.hidden[object.Kind()].Has(object.Key()) {
			return object, revision, true
		}
	}
	return t.Get(o.ReadTxn, q)
}

func (t table[T]) All(txn statedb.ReadTxn) iter.Seq2[T, statedb.Revision] {
	if o, forked := txn.(overlay); forked {
		return merged(o, t.All(o.base), t.All(o.ReadTxn))
	}
	return t.RWTable.All(txn)
}

func (t table[T]) List(txn statedb.ReadTxn, q statedb.Query[T]) iter.Seq2[T, statedb.Revision] {
	if o, forked := txn.(overlay); forked {
		return merged(o, t.List(o.base, q), t.List(o.ReadTxn, q))
	}
	return t.RWTable.List(txn, q)
}

func (t table[T]) Prefix(txn statedb.ReadTxn, q statedb.Query[T]) iter.Seq2[T, statedb.Revision] {
	if o, forked := txn.(overlay); forked {
		return merged(o, t.Prefix(o.base, q), t.Prefix(o.ReadTxn, q))
	}
	return t.RWTable.Prefix(txn, q)
}

func (t table[T]) NumObjects(txn statedb.ReadTxn) int {
	if o, forked := txn.(overlay); forked {
		var object T
		return t.NumObjects(o.base) - o.hidden[object.Kind()].Len() + t.NumObjects(o.ReadTxn)
	}
	return t.RWTable.NumObjects(txn)
}

// merged joins two sequences that are ordered by key, without the hidden objects of the base.
func merged[T model.Object](o overlay, base, own iter.Seq2[T, statedb.Revision]) iter.Seq2[T, statedb.Revision] {
	return func(yield func(T, statedb.Revision) bool) {
		next, stop := iter.Pull2(own)
		defer stop()
		written, revision, more := next()
		for object, baseRevision := range base {
			key := object.Key()
			for ; more && written.Key() < key; written, revision, more = next() {
				if !yield(written, revision) {
					return
				}
			}
			if !o.hidden[object.Kind()].Has(key) && !yield(object, baseRevision) {
				return
			}
		}
		for more && yield(written, revision) {
			written, revision, more = next()
		}
	}
}
