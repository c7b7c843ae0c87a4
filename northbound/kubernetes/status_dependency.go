package kubernetes

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
)

// deletedDependencies returns the router of a floating IP if its VirtualRouter was deleted, or else its VM if that
// cannot respond. The store keeps such a router for as long as a floating IP uses it.
func deletedDependencies(in source.Input, o *source.Object) []*model.Problem {
	f, ok := in.DB.Get(o.Kind.Makes, o.Wanted.Key()).(*model.FloatingIP)
	if !ok {
		return nil
	}
	r := in.DB.Router(f.RouterName)
	if r == nil || r.Origin.Kind != source.Routers.Name || !in.Listed(source.Routers) || legacy.Holder(in, source.Routers, r) != nil {
		return unreachableVM(in, f)
	}
	return []*model.Problem{model.Problemf(model.CodeNotFound, model.RefOf(r),
		"%s, whose %s was deleted; the router stays only while floating IPs use it", model.RefOf(r), source.Routers.Name)}
}

// unreachableVM returns the VM of a floating IP if it does not run, or its link is down. The store cannot tell: such a
// VM keeps its port.
func unreachableVM(in source.Input, f *model.FloatingIP) []*model.Problem {
	p := in.DB.PortOfFloatingIP(f)
	if p == nil {
		return nil
	}
	switch o := in.VMOf(p); {
	case o == nil || o.Err != nil || !in.Listed(source.Instances):
	case o.VM.Node == "" || o.VM.Phase == source.PhaseSucceeded || o.VM.Phase == source.PhaseFailed:
		return []*model.Problem{model.Problemf(model.CodeNoWorker, model.RefOf(p), "VM %s to run", p.QualifiedVMName())}
	case slices.ContainsFunc(o.VM.Interfaces, func(i source.Interface) bool { return i.Name == p.Origin.Part && i.Down }):
		return []*model.Problem{model.Problemf(model.CodeWaiting, model.RefOf(p), "the link of interface %s of VM %s to be up",
			model.Shown(p.Origin.Part), p.QualifiedVMName())}
	}
	return nil
}
