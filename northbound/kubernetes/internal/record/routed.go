package record

import (
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// Routed returns the decisions that give a router back the prefixes that its status shows. With overrule, other routers
// lose them. Otherwise it gets only those that nobody routes.
func Routed(db state.View, router string, shown []netip.Prefix, overrule bool) (decisions []store.Decision) {
	r := db.Router(router)
	if r == nil {
		return nil
	}
	next := model.RouterStatus{Name: r.Name, Life: r.Created}
	if old := db.RouterStatus(r.Name); old != nil {
		next = *old
	}
	var gained []netip.Prefix
	losers := map[string]*model.RouterStatus{}
	for _, p := range shown {
		holders := OtherRouters(db, r.Name, p)
		if slices.Contains(next.Routed, p) || len(holders) > 0 && !overrule {
			continue
		}
		gained = append(gained, p)
		for _, st := range holders {
			losers[st.Name] = st
		}
	}
	if len(gained) == 0 {
		return nil
	}
	for _, old := range losers {
		st := *old
		st.Routed = slices.DeleteFunc(slices.Clone(old.Routed), func(p netip.Prefix) bool { return slices.ContainsFunc(gained, p.Overlaps) })
		decisions = append(decisions, store.Decision{Old: old, New: &st})
	}
	next.Routed = slices.Concat(next.Routed, gained)
	slices.SortFunc(next.Routed, netip.Prefix.Compare)
	return append(decisions, store.Decision{Old: db.Get(model.KindRouterStatus, r.Name), New: &next})
}

// OtherRouters returns the statuses of the other routers that route a part of a prefix.
func OtherRouters(db state.View, router string, p netip.Prefix) []*model.RouterStatus {
	return slices.DeleteFunc(slices.Collect(db.RouterStatusesNear(p)), func(st *model.RouterStatus) bool {
		return st.Name == router || db.RouterStatus(st.Name) == nil || !slices.ContainsFunc(st.Routed, p.Overlaps)
	})
}
