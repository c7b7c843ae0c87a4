package source

import (
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/northbound/kubernetes/internal/team"
)

// OrdinaryService is what is kept of a Service that is not of kvnet's class.
type OrdinaryService struct {
	*team.ServiceSpec
	// classless is set for a LoadBalancer without a class, which kvnet serves if it is the default.
	classless *team.Object
}

// keepOrdinary keeps little, because a cluster may have many Services. spec is nil if it is unreadable.
func (o *Object) keepOrdinary(parsed *team.Object, spec *team.ServiceSpec) {
	o.Labels = nil
	if spec == nil || !spec.IsServed(true) {
		o.RawStatus = nil
		parsed = nil
	}
	if spec != nil {
		o.Service = &OrdinaryService{spec, parsed}
	}
}

// ServeByDefault makes a LoadBalancer without a class one of the teams' objects.
func (o *Object) ServeByDefault() {
	if o.Service != nil && o.Service.classless != nil {
		o.Spec = o.Service.classless
		o.Err = o.Spec.Err
	}
}

// EssentialClusterIPs returns those of the API server and of the Services in kube-system, such as DNS.
func (s Snapshot) EssentialClusterIPs() (out []netip.Addr) {
	services := TeamKinds[team.KindService]
	for _, o := range append(s.In(services, metav1.NamespaceSystem), s.At(services, "default/kubernetes")) {
		for _, text := range clusterIPs(o) {
			if ip, err := netip.ParseAddr(text); err == nil { // a headless Service has None
				out = append(out, ip)
			}
		}
	}
	return out
}

func clusterIPs(service *Object) []string {
	if served := TeamObject(service); served != nil {
		return served.Spec.(*team.ServiceSpec).ClusterIPs
	}
	if service == nil || service.Service == nil {
		return nil
	}
	return service.Service.ClusterIPs
}
