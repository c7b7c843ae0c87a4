package kubernetes

import (
	"kvnet/model"
	"kvnet/model/state"
)

// deletedDependencies returns the router of a floating IP if its VirtualRouter was deleted, or else its VM if the
// instance is gone. The store keeps such a router for as long as a floating IP uses it.
func (m *mirror) deletedDependencies(db state.Snapshot, o *object) []*model.Problem {
	f, ok := db.Get(o.kind.makes, o.wanted.Key()).(*model.FloatingIP)
	if !ok {
		return nil
	}
	r := db.Router(f.RouterName)
	if r == nil || r.Origin.Kind != routers.name || !m.objects[routers].synced() || m.holder(routers, r) != nil {
		return m.stoppedVM(db, f)
	}
	return []*model.Problem{model.Problemf(model.CodeNotFound, model.RefOf(r),
		"%s, whose %s was deleted; the router stays only while floating IPs use it", model.RefOf(r), routers.name)}
}

// stoppedVM returns the VM of a floating IP if it does not run. The store cannot tell: such a VM keeps its port.
func (m *mirror) stoppedVM(db state.Snapshot, f *model.FloatingIP) []*model.Problem {
	p := db.PortOfFloatingIP(f)
	if p == nil || !m.objects[instances].synced() {
		return nil
	}
	o := m.vmOf(p)
	if o == nil || o.err != nil || o.vm.node != "" && o.vm.phase != phaseSucceeded && o.vm.phase != phaseFailed {
		return nil
	}
	return []*model.Problem{model.Problemf(model.CodeNoWorker, model.RefOf(p), "VM %s to run", p.QualifiedVMName())}
}
