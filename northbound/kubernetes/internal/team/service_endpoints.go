package team

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
)

// EndpointSlice is what is read of one.
type EndpointSlice struct {
	Endpoints []struct {
		// Addresses are text, because a slice may have host names. Kubernetes uses only the first.
		Addresses  []string `json:"addresses"`
		Conditions struct {
			Ready *bool `json:"ready"`
		} `json:"conditions"`
	} `json:"endpoints"`
	Ports []struct {
		Name string `json:"name"`
		Port int32  `json:"port"`
	} `json:"ports"`
}

// endpoints says of each address that a Service's slices list whether it is ready.
type endpoints map[netip.Addr]bool

// withEndpoints returns the endpoints of a Service without a selector, and its spec with the target ports of its slices.
// Until a new leader has listed those, the load balancer stays as it is.
func (t Translator) withEndpoints(r *Result, o *Object, spec *ServiceSpec, old *model.LoadBalancer) (*ServiceSpec, endpoints) {
	out, listed := *spec, endpoints{}
	out.Ports = slices.Clone(spec.Ports)
	all, known := t.Cluster.EndpointSlices(o.Ref)
	if !known {
		for _, ip := range old.Members {
			listed[ip] = true
		}
		for i, p := range out.Ports {
			out.Ports[i].TargetPort = intstr.FromInt32(p.targetIn(old))
		}
		return &out, listed
	}
	targets := map[string]int32{} // by name
	for _, slice := range all {
		if len(slice.Endpoints) > 0 && !slice.agreesWith(targets) {
			r.Warnings.Add(diagnosis.NotServed, "an EndpointSlice is ignored, because another one has another number for one of its ports: all members need the same")
			continue
		}
		slice.addTo(listed)
	}
	for i, p := range out.Ports {
		out.Ports[i].TargetPort = intstr.FromInt32(cmp.Or(targets[p.Name], p.TargetPort.IntVal))
	}
	return &out, listed
}

// agreesWith adds the slice's ports to those of earlier slices, unless one has another number there.
func (s *EndpointSlice) agreesWith(targets map[string]int32) bool {
	for _, p := range s.Ports {
		if number := targets[p.Name]; number != 0 && number != p.Port {
			return false
		}
	}
	for _, p := range s.Ports {
		targets[p.Name] = p.Port
	}
	return true
}

func (s *EndpointSlice) addTo(listed endpoints) {
	for _, e := range s.Endpoints {
		if len(e.Addresses) == 0 {
			continue
		}
		if ip, err := netip.ParseAddr(e.Addresses[0]); err == nil { // Kubernetes itself serves no host name
			listed[ip] = listed[ip] || e.Conditions.Ready == nil || *e.Conditions.Ready
		}
	}
}

// listedVMs returns those of a namespace that the endpoints name. It warns of other addresses, and in the same words whether
// or not another team has them.
func (t Translator) listedVMs(r *Result, namespace string, vms []VM, listed endpoints) (out []candidate) {
	unknown := maps.Clone(listed)
	for _, vm := range vms {
		for _, p := range t.portsOf(namespace, vm.Name) {
			ip6 := t.DB.Addressing6(p.NetworkID).OfPort(p)
			ready4, has4 := listed[p.IP]
			ready6, has6 := listed[ip6]
			if has4 || has6 {
				vm.Ready, vm.GraceUntil = ready4 || ready6, time.Time{}
				out = append(out, candidate{vm, []*model.Port{p}})
				delete(unknown, p.IP)
				delete(unknown, ip6)
			}
		}
	}
	if len(unknown) > 0 && t.Cluster.VMsListed() {
		r.Warnings.Add(diagnosis.NotServed, "endpoint %s is ignored: no %s of the namespace has that address in a Network",
			slices.MinFunc(slices.Collect(maps.Keys(unknown)), netip.Addr.Compare), t.memberKinds())
	}
	return out
}
