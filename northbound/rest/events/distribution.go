package events

import (
	"iter"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/distribution"
)

// distributionChanges returns the floating IPs whose distribution has changed with other objects. It is derived and not
// stored, so no change names them.
func distributionChanges(prev, next state.Snapshot, changes []model.Change) (out []model.Change) {
	suspects := map[string]*model.FloatingIP{}
	for _, c := range changes {
		for _, db := range []state.Snapshot{prev, next} {
			for _, f := range dependentFloatingIPs(db, c) {
				suspects[f.ID] = f
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(suspects)) {
		before, after := distribution.Of(prev.View, suspects[id]), distribution.Of(next.View, suspects[id])
		if (before == nil) != (after == nil) || before != nil && *before != *after {
			out = append(out, model.Change{Kind: model.KindFloatingIP, Key: id})
		}
	}
	return out
}

// dependentFloatingIPs returns the floating IPs that have a distribution in db, which may depend on a changed object.
func dependentFloatingIPs(db state.Snapshot, c model.Change) (out []*model.FloatingIP) {
	var routers []*model.Router
	behind := db.FloatingIPsByRouter
	switch c.Kind {
	case model.KindPort, model.KindPortStatus:
		p := typed[model.Port](db.Get(model.KindPort, c.Key))
		if p == nil {
			return nil
		}
		routers = slices.Collect(db.RoutersByInternal(p.NetworkID))
		if len(p.AllowedAddresses) == 0 && !p.Addressless() {
			behind = func(router string) iter.Seq[*model.FloatingIP] { return db.FloatingIPsByTarget(router, p.IP) }
		}
	case model.KindLoadBalancer, model.KindLoadBalancerStatus:
		if lb := db.LoadBalancer(c.Key); lb != nil {
			routers = slices.Collect(db.RoutersByInternal(lb.NetworkID))
		}
	case model.KindRouter, model.KindRouterStatus:
		routers = append(routers, db.Router(c.Key))
	case model.KindNetwork:
		routers = slices.AppendSeq(slices.Collect(db.RoutersByInternal(c.Key)), db.RoutersByExternal(c.Key))
	case model.KindNode, model.KindNodeStatus:
		routers = slices.Collect(db.Routers())
	}
	for _, r := range routers {
		if r != nil && r.External != nil && handlers.DistributesFloatingIPs(db.View, r.External.NetworkID) {
			out = slices.AppendSeq(out, behind(r.Name))
		}
	}
	return out
}
