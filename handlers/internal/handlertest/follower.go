package handlertest

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Follower keeps what each owner has up to date from changes alone, as the reconciler
// does.
type Follower struct {
	// Sets is what each owner has, in text; owners without anything are absent.
	Sets map[flow.Owner]string
	// Computed are the owners that were computed. Who looks at it clears it first.
	Computed []flow.Owner

	units       *desired.Follower[[]flow.Owner]
	sub         *state.Subscription
	sharesRules bool
}

// Follow starts a Follower of an empty state.
func Follow(db *state.DB, hs ...desired.Handler) *Follower {
	f := &Follower{Sets: map[flow.Owner]string{}, units: desired.Follow[[]flow.Owner](hs...)}
	f.sub, _ = db.Subscribe()
	return f
}

// Close ends it.
func (f *Follower) Close() { f.sub.Close() }

// Update takes in all changes since the last call.
func (f *Follower) Update() {
	snap, changes := f.sub.Take()
	given := map[flow.Owner]bool{} // an owner may pass from one object to another
	view := snap.View
	if f.sharesRules {
		view = snap.SharingRules()
	}
	for _, u := range f.units.Update(view, changes) {
		before := u.Data
		u.Data = nil
		if !u.Gone() {
			f.units.Compute(u, func(o flow.Owner, set flow.Set) {
				f.Computed = append(f.Computed, o)
				u.Data, given[o] = append(u.Data, o), true
				f.Sets[o] = Text(set)
			})
		}
		for _, o := range before {
			if !given[o] {
				delete(f.Sets, o)
			}
		}
	}
	for o := range given {
		if f.Sets[o] == "" {
			delete(f.Sets, o)
		}
	}
}

// FromScratch computes what all owners have from the state alone.
func FromScratch(db state.View, hs ...desired.Handler) map[flow.Owner]string {
	sets := map[flow.Owner]string{}
	desired.Compute(db.CacheFacts(), func(o flow.Owner, set flow.Set) {
		if text := Text(set); text != "" {
			sets[o] = text
		}
	}, hs...)
	return sets
}

// Text writes what an owner has, one line each in order: the switch (its datapath
// id without leading zeros) and the rule or group, its announcement, and what the
// owner waits for.
func Text(set flow.Set) string {
	var lines []string
	for _, r := range set.Rules {
		lines = append(lines, fmt.Sprintf("%x %s", uint64(r.Switch), r))
		if a := r.Announce; a != nil {
			for _, p := range a.Ports {
				lines = append(lines, fmt.Sprintf("%x announces %s of %s on %s: %x", uint64(r.Switch), a.Address, a.Scope, p, a.Frame))
			}
			if len(a.Actions) > 0 {
				lines = append(lines, fmt.Sprintf("%x announces %s of %s by %s: %x", uint64(r.Switch), a.Address, a.Scope, a.Actions, a.Frame))
			}
		}
	}
	for _, g := range set.Groups {
		lines = append(lines, fmt.Sprintf("%x %s", uint64(g.Switch), g))
	}
	for _, p := range set.Problems {
		lines = append(lines, "waits for "+p.Message)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
