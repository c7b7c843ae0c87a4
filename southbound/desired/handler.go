package desired

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Handler computes the rules of one function of the network, for example SNAT.
type Handler struct {
	Name string // the first part of the names of its owners
	Each []Each
}

// Each runs a function for every object of a kind, or for every part of one. Create it
// with For or ForEach.
type Each struct {
	Subjects state.Subjects
	Compute  func(db state.View, s state.Subject, give Give)
}

// Give replaces everything that an owner wants on the switches, and what it is still
// waiting for. Rules that are missing from set are removed. An owner belongs to one
// object: no function gives for the owners of another one.
type Give func(o flow.Owner, set flow.Set)

// Emit calls give with the problems that keep an owner from having all its rules. It skips nil problems.
// The receiver finds them in the set.
func (give Give) Emit(o flow.Owner, set flow.Set, problems ...*model.Problem) {
	for _, p := range problems {
		if p != nil {
			set.Problems = append(set.Problems, p)
		}
	}
	give(o, set)
}

// For computes f for each object of T's kind. f depends on nothing but its arguments.
func For[T model.Object](f func(db state.View, o T, give Give)) Each {
	var zero T
	kind := zero.Kind()
	return Each{state.Objects(kind), func(db state.View, s state.Subject, give Give) {
		if o, ok := db.Get(kind, s.Key).(T); ok {
			f(db, o, give)
		}
	}}
}

// ForEach computes f for each part of each object of T's kind. f gets the key of the
// object, and should read of it only what it needs, by a Fact: then a change of one part
// computes that part and no other.
func ForEach[T model.Object, P comparable](parts func(T) []P, f func(db state.View, key string, part P, give Give)) Each {
	return Each{state.Parts(parts), func(db state.View, s state.Subject, give Give) {
		f(db, s.Key, s.Part.(P), give)
	}}
}

// Compute computes everything that handlers want in a state.
func Compute(db state.View, give Give, hs ...Handler) {
	for _, h := range hs {
		for _, e := range h.Each {
			for s := range e.Subjects.In(db) {
				e.Compute(db, s, give)
			}
		}
	}
}

// Follower says what to compute again for some handlers after changes.
type Follower[D any] struct {
	*state.Follower[D]
	each []Each
}

// Follow makes a Follower. It begins with Renew.
func Follow[D any](hs ...Handler) *Follower[D] {
	f := &Follower[D]{}
	var subjects []state.Subjects
	for _, h := range hs {
		for _, e := range h.Each {
			f.each, subjects = append(f.each, e), append(subjects, e.Subjects)
		}
	}
	f.Follower = state.NewFollower[D](subjects...)
	return f
}

// Compute computes a unit and remembers what was read for it.
func (f *Follower[D]) Compute(u *state.Unit[D], give Give) {
	f.Run(u, func(db state.View) { f.Recompute(db, u, give) })
}

// Recompute computes a unit without recording what it reads.
func (f *Follower[D]) Recompute(db state.View, u *state.Unit[D], give Give) {
	f.each[u.Source].Compute(db, u.Subject, give)
}
