package kubernetes

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
)

// deletedRouter returns the router of a floating IP if its VirtualRouter was deleted. The store keeps such a router for as
// long as a floating IP uses it.
func deletedRouter(in source.Input, ref model.Ref) []*model.Problem {
	if ref.Kind != model.KindFloatingIP || in.DB.FloatingIP(ref.Key) == nil {
		return nil
	}
	r := in.DB.Router(in.DB.FloatingIP(ref.Key).RouterName)
	if r == nil || r.Origin.Kind != source.Routers.Name || !in.Listed(source.Routers) || legacy.Holder(in, source.Routers, r) != nil {
		return nil
	}
	return []*model.Problem{model.Problemf(model.CodeNotFound, model.RefOf(r),
		"%s, whose %s was deleted; the router stays only while floating IPs use it", model.RefOf(r), source.Routers.Name)}
}

// stoppedVM says that the VM of a port does not run, or that its link is down. The store cannot tell: such a VM keeps its port.
func stoppedVM(in source.Input, p *model.Port) *model.Problem {
	o := in.VMOf(p)
	isKnownVM := o != nil && o.Err == nil && o.VM != nil && !o.IsPod() && in.Listed(source.Instances)
	switch {
	case !isKnownVM:
	case o.VM.Node == "" || o.VM.Phase == source.PhaseSucceeded || o.VM.Phase == source.PhaseFailed:
		return model.Problemf(model.CodeNoWorker, model.RefOf(p), "VM %s to run", p.QualifiedVMName())
	case slices.ContainsFunc(o.VM.Interfaces, func(i source.Interface) bool { return i.Name == p.Origin.Part && i.Down }):
		return model.Problemf(model.CodeWaiting, model.RefOf(p), "the link of interface %s of VM %s to be up",
			model.Shown(p.Origin.Part), p.QualifiedVMName())
	}
	return nil
}
