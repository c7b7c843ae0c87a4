package team

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"kvnet/model"
	"kvnet/model/istio"
	"kvnet/model/state"
)

// This file is about the Services that kvnet does not serve. Their endpoints are the pods of the VMs.

// IsServed reports whether a Service is kvnet's. With byDefault, one that names no class may be; see Translator.claims.
func (s *ServiceSpec) IsServed(byDefault bool) bool {
	return s.Type == "LoadBalancer" && (s.LoadBalancerClass == LoadBalancerClass || byDefault && s.LoadBalancerClass == "")
}

// claims reports whether kvnet serves a Service. One without a class must select a VM in a Network of its namespace, and then
// keeps its addresses while it has no VM.
func (t Translator) claims(o *Object, spec *ServiceSpec) bool {
	if spec.LoadBalancerClass != "" || stored[*model.LoadBalancer](t.DB, o.ID()) != nil || o.Allocated.VIP.HasValue() {
		return true
	}
	return slices.ContainsFunc(t.Cluster.VMs(o.Namespace, spec.Selects), func(vm VM) bool {
		return vm.Pod == nil && len(t.portsOf(o.Namespace, vm.Name)) > 0
	})
}

// SelectsPodOf reports whether Kubernetes makes a VM's pod an endpoint of the Service, and forwards a port there.
func (s *ServiceSpec) SelectsPodOf(vm Labels) bool {
	return len(s.Selector) > 0 && len(s.Ports) > 0 && s.Type != "ExternalName" && labels.ValidatedSetSelector(s.Selector).Matches(labels.Set(vm.OfPod()))
}

// HasTCP reports whether one of the Service's ports is TCP.
func (s *ServiceSpec) HasTCP() bool {
	for _, port := range s.Ports {
		if cmp.Or(port.Protocol, model.ProtocolTCP) == model.ProtocolTCP {
			return true
		}
	}
	return false
}

// Unreachable says why the Service does not reach a VM that has no interface in the pod network, or returns "". ports are
// those of the VM, in the order of its interfaces, and not empty.
func (s *ServiceSpec) Unreachable(db state.View, ports []*model.Port, running bool) string {
	vm := ports[0].VMName
	ports = slices.DeleteFunc(slices.Clone(ports), func(p *model.Port) bool {
		n := db.Network(p.NetworkID)
		return n == nil || !n.ClusterIngress
	})
	if len(ports) == 0 {
		remedy := "set clusterIngress: true on its network, and allow the port in a SecurityGroup with cluster: true"
		if s.IsServed(true) {
			remedy += "; or use loadBalancerClass: " + LoadBalancerClass + ", which the chart value defaultLoadBalancer makes the default"
		}
		return fmt.Sprintf("the Service does not reach VM %s, which has no interface in the pod network: %s", vm, remedy)
	}
	if why := s.whyNotForwarded(db, ports, running); why != "" {
		return fmt.Sprintf("the Service does not reach VM %s: %s", vm, why)
	}
	return ""
}

// whyNotForwarded is Unreachable for ports whose networks have clusterIngress.
func (s *ServiceSpec) whyNotForwarded(db state.View, ports []*model.Port, running bool) string {
	forwarded := slices.IndexFunc(ports, func(p *model.Port) bool {
		st := db.PortStatus(p)
		return st != nil && st.ClusterIngress != ""
	})
	p := ports[max(forwarded, 0)]
	switch st := db.PortStatus(p); {
	case running && forwarded < 0 && st != nil && st.Interface != "":
		return "it was started before its network got clusterIngress, so restart or migrate it"
	case !db.Policy().Enforced():
		return "clusterIngress needs security groups, which the administrator has turned off"
	case p.Addressless():
		return "kvnet does not know its address, so give it an ipAddress in the annotation interfaces"
	case len(s.IPFamilies) > 0 && !slices.Contains(s.IPFamilies, model.IPv4.String()):
		return "clusterIngress forwards only IPv4"
	}
	for _, port := range s.Ports {
		protocol := cmp.Or(port.Protocol, model.ProtocolTCP)
		target := cmp.Or(port.TargetPort.IntVal, port.Port)
		admits := func(id string) bool {
			g := db.SecurityGroup(id)
			return g != nil && g.AdmitsCluster(protocol, target)
		}
		switch {
		case !model.HasPorts(protocol):
			return fmt.Sprintf("clusterIngress forwards only TCP and UDP, and port %d is %s", port.Port, protocol)
		case port.TargetPort.Type == intstr.String: // KubeVirt resolves it
		case protocol == model.ProtocolTCP && istio.IsSidecarPort(uint16(target)):
			return fmt.Sprintf("clusterIngress leaves TCP port %d to Istio's sidecar, so choose another targetPort", target)
		case !slices.ContainsFunc(p.SecurityGroups, admits):
			return fmt.Sprintf("none of its SecurityGroups has the ingress rule {protocol: %s, port: %d, cluster: true}", protocol, target)
		}
	}
	return ""
}
