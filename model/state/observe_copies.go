package state

import "kvnet/model"

// CopyFailureObserved replaces the CopyFailure of a port. One without a cause removes it.
func (d *DB) CopyFailureObserved(f model.CopyFailure) {
	e := Event{Kind: f.Kind(), Key: f.Key()}
	if f.Cause != "" {
		e.Object = &f
	}
	d.observe([]model.Kind{e.Kind}, func(txn opaqueTxn, ch *[]model.Change) error { return d.apply(txn, e, ch) })
}
