package holddown

import (
	"cmp"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// Admits reports whether a switch may get its changes now. If not, it keeps all its rules, and must ask again.
// That lasts only until the keeper has written to the store, and the planner has followed.
func (k *Keeper) Admits(d model.DPID, connectedFor time.Duration, contents func() *switchsync.Contents) bool {
	if k.add == nil {
		return true
	}
	db := k.db.Snapshot()
	// The next leader would trust the node's record, which lacks what the switch is about to get.
	if n := db.NodeByBridge(d); n != nil && connectedFor < returnTimeout && absenceOf(db, n) != nil {
		k.Wake()
		return false
	}
	plan := k.switches.Plan()
	record := cmp.Or(db.Survey(), plan.DB.Survey())
	if record == nil && !k.survey.disputed.Load() {
		return true
	}
	c := contents()
	changed := usedBy(c.Changes)
	if record == nil && !k.concernsDispute(plan.DB, changed) {
		return c.Version >= plan.Version
	}
	k.survey.search(db, d, c)
	// The changes follow from a state between these two.
	settled := k.areSettled(changed, db, plan.DB, record) && k.areSettled(changed, plan.DB, plan.DB, record)
	if connectedFor < proofTimeout && k.concernsDispute(plan.DB, changed) {
		settled = false // another switch may have the proof
	}
	if !settled {
		k.Wake()
	}
	return settled && c.Version >= plan.Version
}

// concernsDispute reports whether an earlier leader has left a hold-down against a claim for one of some identifiers.
func (k *Keeper) concernsDispute(db state.Snapshot, ids idSet) bool {
	for id := range ids {
		for _, o := range claimants(db, id) {
			if h := k.doubtfulHoldDown(db, id, o); h != nil && h.Modified <= k.ledFrom {
				return true
			}
		}
	}
	return false
}

// areSettled reports whether, of the claims in db for some identifiers, the plan holds down exactly those that lack
// a proof. record is that of the survey, or nil.
func (k *Keeper) areSettled(ids idSet, db, planned state.Snapshot, record *model.HoldDown) bool {
	s := &k.survey
	s.mu.Lock()
	defer s.mu.Unlock()
	settled := true
	for id := range ids {
		for _, o := range claimants(db, id) {
			switch c := claimOf(id, o); {
			case s.proven[c]:
				settled = settled && k.doubtfulHoldDown(db, id, o) == nil
			case record != nil && needsProof(id, o, record) && !s.free[id] && !c.isHeldDown(planned):
				settled = false
				s.awaited[c] = cmp.Or(s.awaited[c], time.Now())
			}
		}
	}
	return settled
}
