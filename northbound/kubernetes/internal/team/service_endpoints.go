package team

import (
	"cmp"
	"fmt"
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
	Name        string `json:"-"`
	AddressType string `json:"addressType"`
	Endpoints   []struct {
		// Addresses are text, because a slice may have host names. Kubernetes uses only the first.
		Addresses  []string `json:"addresses"`
		Conditions struct {
			Ready *bool `json:"ready"`
		} `json:"conditions"`
	} `json:"endpoints"`
	Ports []slicePort `json:"ports"`
}

type slicePort struct {
	Name     string `json:"name"`
	Protocol string `json:"protocol"`
	Port     int32  `json:"port"`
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
	var targets []int32
	for _, slice := range all {
		numbers, why := slice.targetsOf(spec.Ports)
		if why == "" && targets != nil && !slices.Equal(numbers, targets) {
			why = fmt.Sprintf("it has the ports %v, but all members need those of an earlier slice, %v", numbers, targets)
		}
		switch {
		case len(slice.Endpoints) == 0: // a placeholder has no ports either
		case why != "":
			r.Warnings.Add(diagnosis.NotServed, "EndpointSlice %s is ignored: %s", slice.Name, why)
		default:
			targets = numbers
			slice.addTo(listed)
		}
	}
	for i, p := range out.Ports {
		out.Ports[i].TargetPort = intstr.FromInt32(p.TargetPort.IntVal) // Kubernetes ignores it here, so a name is no fault
		if targets != nil {
			out.Ports[i].TargetPort = intstr.FromInt32(targets[i])
		}
	}
	return &out, listed
}

// targetsOf returns the slice's number for each port of its Service, or why its endpoints cannot be members.
func (s *EndpointSlice) targetsOf(ports []ServicePort) (numbers []int32, why string) {
	if s.AddressType == "FQDN" {
		return nil, "it has host names instead of addresses"
	}
	for _, p := range ports {
		protocol := cmp.Or(p.Protocol, model.ProtocolTCP)
		i := slices.IndexFunc(s.Ports, func(o slicePort) bool {
			return o.Name == p.Name && cmp.Or(o.Protocol, model.ProtocolTCP) == protocol && o.Port > 0
		})
		if i < 0 {
			return nil, fmt.Sprintf("it has no %s port named %q, as the Service has", protocol, p.Name)
		}
		numbers = append(numbers, s.Ports[i].Port)
	}
	return numbers, ""
}

func (s *EndpointSlice) addTo(listed endpoints) {
	for _, e := range s.Endpoints {
		if len(e.Addresses) == 0 {
			continue
		}
		if ip, err := netip.ParseAddr(e.Addresses[0]); err == nil {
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
				c := candidate{vm, []*model.Port{p}} // a slice may still list a VM that has stopped
				if !ready4 && !ready6 {
					c.vm.Ready, c.vm.GraceUntil = false, time.Time{}
				}
				out = append(out, c)
				delete(unknown, p.IP)
				delete(unknown, ip6)
			}
		}
	}
	if len(unknown) > 0 && t.Cluster.VMsListed() {
		first := slices.MinFunc(slices.Collect(maps.Keys(unknown)), netip.Addr.Compare).String()
		if len(unknown) > 1 {
			first += fmt.Sprintf(", like %d more,", len(unknown)-1)
		}
		r.Warnings.Add(diagnosis.NotServed, "endpoint %s is ignored: no %s of the namespace has that address in a Network", first, t.memberKinds())
	}
	return out
}
