package team

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"

	"kvnet/model"
)

// Pod is what a Service needs to know of a pod, and of no VM.
type Pod struct {
	Terminating bool
	// Ports are the numbers of its named container ports.
	Ports map[PortName]int32
}

// PortName identifies a named port of a pod.
type PortName struct{ Name, Protocol string }

func (p ServicePort) targetName() PortName {
	return PortName{p.TargetPort.StrVal, cmp.Or(p.Protocol, model.ProtocolTCP)}
}

// targetIn returns the number to which a load balancer forwards the port, or 0.
func (p ServicePort) targetIn(lb *model.LoadBalancer) int32 {
	for _, rule := range lb.Rules {
		if rule.Protocol == p.targetName().Protocol && rule.PortRangeMin != nil && *rule.PortRangeMin == p.Port {
			return *cmp.Or(rule.TargetPort, rule.PortRangeMin)
		}
	}
	return 0
}

func (t Translator) memberKinds() string {
	if t.AttachPods {
		return "VM or pod"
	}
	return "VM"
}

// unlistedMembers stands in for the pods of a stored load balancer until a new leader has listed them. Its VMs do not wait for that.
func (t Translator) unlistedMembers(spec *ServiceSpec, old *model.LoadBalancer) (out []VM) {
	if t.Cluster.PodsListed() {
		return nil
	}
	pod := &Pod{Ports: map[PortName]int32{}}
	for _, p := range spec.Ports {
		pod.Ports[p.targetName()] = cmp.Or(pod.Ports[p.targetName()], p.targetIn(old))
	}
	for _, ip := range old.Members {
		if p := t.DB.PortByAddress(old.NetworkID, ip); p != nil && p.IsPod() {
			out = append(out, VM{Name: p.VMName, Instance: p.Origin.UID, Ready: true, Pod: pod})
		}
	}
	return out
}

// withTargetNumbers returns a spec whose named target ports have the numbers of the newest ready pod. A load balancer has
// one number for all members, so it marks the pods that differ as not ready.
func (t Translator) withTargetNumbers(spec *ServiceSpec, old *model.LoadBalancer, backends []backend) *ServiceSpec {
	if !t.AttachPods {
		return spec
	}
	hasVM := slices.ContainsFunc(backends, func(b backend) bool { return b.vm.Pod == nil })
	out := *spec
	out.Ports = slices.Clone(spec.Ports)
	for i, p := range out.Ports[:min(len(out.Ports), maxServicePorts)] {
		if p.TargetPort.Type != intstr.String || !model.HasPorts(p.targetName().Protocol) {
			continue
		}
		switch number := agreeOn(p.targetName(), backends); {
		case number != 0:
			out.Ports[i].TargetPort = intstr.FromInt32(number)
		case slices.ContainsFunc(backends, backend.isReadyPod):
			out.Ports[i].lacksInPods = true
		case !hasVM: // without members any number will do, and the Service is valid
			out.Ports[i].TargetPort = intstr.FromInt32(p.targetIn(old))
		}
	}
	return &out
}

func (b backend) isReadyPod() bool { return b.vm.Pod != nil && b.vm.Ready }

// agreeOn does that for one name, and returns 0 if no ready pod has it. The backends are sorted by age, the oldest first.
func agreeOn(name PortName, backends []backend) (number int32) {
	for _, b := range backends {
		if b.isReadyPod() {
			number = cmp.Or(b.vm.Pod.Ports[name], number)
		}
	}
	for i, b := range backends {
		if b.isReadyPod() && b.vm.Pod.Ports[name] != number {
			backends[i].vm.Ready = false
		}
	}
	return number
}
