package kubernetes

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

// This file is about the Services that are not of kvnet's class. One that selects VMs which it cannot reach gets an event.

// unreachableVMs says why an ordinary Service does not reach the first of its VMs that it does not reach, or returns "".
func unreachableVMs(in source.Input, service *source.Object) string {
	db := in.DB.View
	if service.Ignores(diagnosis.UnreachableVM) || service.Spec != nil && db.LoadBalancer(service.Path()) != nil {
		return ""
	}
	for _, o := range in.SelectVMs(service.Namespace, service.Service.SelectsPodOf) {
		if o.IsPod() || len(o.VM.PodInterfaces) > 0 {
			continue
		}
		stored := in.PortsOf(o)
		var ports []*model.Port
		for _, i := range o.VM.Interfaces {
			at := slices.IndexFunc(stored, func(p *model.Port) bool { return p.Origin.Part == i.Name })
			if at >= 0 {
				ports = append(ports, stored[at])
			}
		}
		if len(ports) == 0 {
			continue
		}
		if why := service.Service.Unreachable(db, ports, !o.IsStopped()); why != "" {
			return why
		}
		if why := ingressConflict(in, o, ports); why != "" && service.Service.HasTCP() && !o.Ignores(diagnosis.ClusterIngressConflict) {
			return "the Service does not reach VM " + o.Name + ": " + why
		}
	}
	return ""
}

// withdrawnStatus returns the patch that takes kvnet's address from a Service which it has served by default, or nil.
// Another Service may get that address now.
func withdrawnStatus(o *source.Object) any {
	var present struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	if !o.Allocated.VIP.HasValue() || json.Unmarshal(o.RawStatus, &present) != nil || !meta.RemoveStatusCondition(&present.Conditions, source.ConditionReady) {
		return nil
	}
	meta.RemoveStatusCondition(&present.Conditions, conditionDegraded)
	return map[string]any{"conditions": present.Conditions, "loadBalancer": map[string]any{"ingress": nil}}
}
