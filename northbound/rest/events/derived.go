package events

import (
	"cmp"
	"reflect"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/distribution"
	"kvnet/northbound/rest/internal/view"
)

// derivedFields are the fields of an object that follow from other objects. They are not stored, so no change names them.
type derivedFields struct {
	peerings     []api.PeeringStatus
	distribution *api.Distribution
}

// derivedKinds are the kinds that have such fields.
var derivedKinds = []model.Kind{model.KindRouter, model.KindFloatingIP}

func derivedFieldsOf(db state.View, kind model.Kind, key string) derivedFields {
	switch o := db.Get(kind, key).(type) {
	case *model.Router:
		return derivedFields{peerings: view.PeeringStatus(db, o)}
	case *model.FloatingIP:
		return derivedFields{distribution: distribution.Of(db, o)}
	}
	return derivedFields{}
}

// derivedTracker records what the derived fields have read, and so computes only those that may have changed.
type derivedTracker struct {
	follower *state.Follower[derivedFields]
}

func trackDerived(db state.Snapshot) derivedTracker {
	var subjects []state.Subjects
	for _, kind := range derivedKinds {
		subjects = append(subjects, state.Objects(kind))
	}
	t := derivedTracker{state.NewFollower[derivedFields](subjects...).WithAllFields()}
	t.compute(t.follower.Renew(db.View))
	return t
}

// update takes in the changes that lead to a state, and returns one for each object whose derived fields differ.
func (t derivedTracker) update(db state.Snapshot, changes []model.Change) []model.Change {
	return t.compute(t.follower.Update(db.View, changes))
}

func (t derivedTracker) compute(units []*state.Unit[derivedFields]) (changed []model.Change) {
	for _, u := range units {
		if u.Gone() {
			continue
		}
		kind, before := derivedKinds[u.Source], u.Data
		t.follower.Run(u, func(db state.View) { u.Data = derivedFieldsOf(db, kind, u.Key) })
		if !reflect.DeepEqual(before, u.Data) {
			changed = append(changed, model.Change{Kind: kind, Key: u.Key})
		}
	}
	slices.SortFunc(changed, func(a, b model.Change) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key)) })
	return changed
}
