package kubernetes

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file is about the Services that are not of kvnet's class. One that selects VMs which it cannot reach gets an event.

const reasonUnreachableVM = "UnreachableVM"

// ordinaryService is what is kept of such a Service.
type ordinaryService struct {
	*team.ServiceSpec
	// classless is set for a LoadBalancer without a class, which kvnet serves if it is the default.
	classless *team.Object
}

// keepOrdinary keeps little, because a cluster may have many Services. spec is nil if it is unreadable.
func (o *object) keepOrdinary(parsed *team.Object, spec *team.ServiceSpec) {
	o.Labels = nil
	if spec == nil || !spec.IsServed(true) {
		o.rawStatus = nil
		parsed = nil
	}
	if spec != nil {
		o.service = &ordinaryService{spec, parsed}
	}
}

// serveByDefault makes a LoadBalancer without a class one of the teams' objects.
func (o *object) serveByDefault() {
	if o.service != nil && o.service.classless != nil {
		o.spec = o.service.classless
		o.err = o.spec.Err
	}
}

// touchServices has the ordinary Services evaluated again that select a VM.
func (s *session) touchServices(o *object) {
	services := teamKinds[team.KindService]
	for _, service := range s.objects[services].by(byNamespace, o.Namespace) {
		if service.service != nil && service.service.SelectsPodOf(o.vm.labels) {
			s.mu.Lock()
			s.touched[service.UID] = services
			s.mu.Unlock()
		}
	}
}

// unreachableVMs says why an ordinary Service does not reach the first of its VMs that it does not reach, or returns "".
func (m *mirror) unreachableVMs(db state.View, service *object) string {
	if service.spec != nil && db.LoadBalancer(service.path()) != nil {
		return ""
	}
	for _, o := range m.vmsIn(service.Namespace) {
		if o.vm == nil || len(o.vm.podInterfaces) > 0 || !service.service.SelectsPodOf(o.vm.labels) {
			continue
		}
		stored := slices.Collect(db.PortsByVM(o.Name))
		var ports []*model.Port
		for _, i := range o.vm.interfaces {
			at := slices.IndexFunc(stored, func(p *model.Port) bool { return p.Origin.UID == string(o.UID) && p.Origin.Part == i.name })
			if at >= 0 {
				ports = append(ports, stored[at])
			}
		}
		if len(ports) == 0 {
			continue
		}
		if why := service.service.Unreachable(db, ports, !o.isStopped()); why != "" {
			return why
		}
	}
	return ""
}

// withdrawnStatus returns the patch that takes kvnet's address from a Service which it has served by default, or nil.
// Another Service may get that address now.
func withdrawnStatus(o *object) any {
	var present struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	if !o.allocated.VIP.HasValue() || json.Unmarshal(o.rawStatus, &present) != nil || !meta.RemoveStatusCondition(&present.Conditions, conditionReady) {
		return nil
	}
	return map[string]any{"conditions": present.Conditions, "loadBalancer": map[string]any{"ingress": nil}}
}
