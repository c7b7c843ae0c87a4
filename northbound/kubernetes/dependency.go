package kubernetes

import (
	"kvnet/model"
	"kvnet/model/state"
)

// deletedDependencies returns the router of a floating IP if its VirtualRouter was deleted. The store keeps
// such a router for as long as a floating IP uses it.
func (m *mirror) deletedDependencies(db state.Snapshot, o *object) []*model.Problem {
	f, ok := db.Get(o.kind.makes, o.wanted.Key()).(*model.FloatingIP)
	if !ok {
		return nil
	}
	r := db.Router(f.RouterName)
	if r == nil || r.Origin.Kind != routers.name || !m.objects[routers].synced() || m.holder(routers, r) != nil {
		return nil
	}
	return []*model.Problem{model.Problemf(model.CodeNotFound, model.RefOf(r),
		"%s, whose %s was deleted; the router stays only while floating IPs use it", model.RefOf(r), routers.name)}
}
