package kubernetes

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// deletedDependencies returns the router of a floating IP if its VirtualRouter was deleted, or else its VM if that
// cannot respond. The store keeps such a router for as long as a floating IP uses it.
func (m *mirror) deletedDependencies(db state.Snapshot, o *object) []*model.Problem {
	f, ok := db.Get(o.kind.makes, o.wanted.Key()).(*model.FloatingIP)
	if !ok {
		return nil
	}
	db.ReadInput(subject{model.KindRouter, f.RouterName}.input())
	r := db.Router(f.RouterName)
	if r == nil || r.Origin.Kind != routers.name || !m.objects[routers].synced() || m.holder(routers, r) != nil {
		return m.unreachableVM(db, f)
	}
	return []*model.Problem{model.Problemf(model.CodeNotFound, model.RefOf(r),
		"%s, whose %s was deleted; the router stays only while floating IPs use it", model.RefOf(r), routers.name)}
}

// unreachableVM returns the VM of a floating IP if it does not run, or its link is down. The store cannot tell: such a
// VM keeps its port.
func (m *mirror) unreachableVM(db state.Snapshot, f *model.FloatingIP) []*model.Problem {
	p := db.PortOfFloatingIP(f)
	if p == nil {
		return nil
	}
	db.ReadInput(subjectOf(p).input())
	switch o := m.vmOf(p); {
	case o == nil || o.err != nil || !m.objects[instances].synced():
	case o.vm.node == "" || o.vm.phase == phaseSucceeded || o.vm.phase == phaseFailed:
		return []*model.Problem{model.Problemf(model.CodeNoWorker, model.RefOf(p), "VM %s to run", p.QualifiedVMName())}
	case slices.ContainsFunc(o.vm.interfaces, func(i vmInterface) bool { return i.name == p.Origin.Part && i.down }):
		return []*model.Problem{model.Problemf(model.CodeWaiting, model.RefOf(p), "the link of interface %s of VM %s to be up",
			model.Shown(p.Origin.Part), p.QualifiedVMName())}
	}
	return nil
}
