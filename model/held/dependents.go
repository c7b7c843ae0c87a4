package held

import (
	"iter"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// Dependents returns the objects of db whose holdings may change when old is replaced by next. Either may be nil.
// An object may come more than once.
func Dependents(db state.View, old, next model.Object) (out []model.Object) {
	change := model.Change{Old: old, New: next}
	if was, is := model.OldNew[*model.Network](change); Readdresses(was, is) {
		id := model.Versions[*model.Network](change)[0].ID
		out = appendAll(appendAll(out, db.PortsByNetwork(id)), db.RoutersByInternal(id))
		for h := range db.AddressHoldersIn(id) {
			if o := db.HolderObject(h); o.Kind() != model.KindPort {
				out = append(out, o)
			}
		}
	}
	if was, is := model.OldNew[*model.Router](change); was != nil || is != nil {
		if externalOf(was) != externalOf(is) {
			out = appendAll(out, db.FloatingIPsByRouter(model.Versions[*model.Router](change)[0].Name))
		}
		before, after := internalOf(was), internalOf(is)
		for _, id := range slices.Concat(before, after) {
			if slices.Contains(before, id) != slices.Contains(after, id) {
				out = appendAll(out, db.LoadBalancersByNetwork(id))
			}
		}
	}
	for _, f := range model.Versions[*model.FloatingIP](change) {
		if f.ShareAddress {
			out = append(out, balancersBehind(db, f.RouterName, f.FixedIP)...)
		}
	}
	return out
}

// Readdresses reports whether a write changes what the addresses in a network follow from, or with whom it shares them.
// Either version may be nil.
func Readdresses(old, next *model.Network) bool {
	return wireOf(old) != wireOf(next) || subnetOf(old) != subnetOf(next)
}

func appendAll[T model.Object](out []model.Object, objects iter.Seq[T]) []model.Object {
	for o := range objects {
		out = append(out, o)
	}
	return out
}

func externalOf(r *model.Router) string {
	if r == nil || r.External == nil {
		return ""
	}
	return r.External.NetworkID
}

func internalOf(r *model.Router) []string {
	if r == nil {
		return nil
	}
	return r.Internal
}
