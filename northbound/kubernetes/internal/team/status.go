package team

import (
	"net/netip"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/defaults"
)

// The statuses are written as merge patches, in which null removes a field.

// NetworkStatus is the status of a Network or a ProviderNetwork.
type NetworkStatus struct {
	Conditions []metav1.Condition `json:"conditions"`
	SegmentID  *uint32            `json:"segmentID"`
	MTU        *int32             `json:"mtu"`
	Gateway    *netip.Addr        `json:"gateway"`
	Pool       *model.IPPool      `json:"pool"`
	PoolUsage  []PoolUsage        `json:"poolUsage"`
}

// RouterStatus is the status of a Router.
type RouterStatus struct {
	Conditions      []metav1.Condition `json:"conditions"`
	MAC             *model.MAC         `json:"mac"`
	ExternalAddress *netip.Addr        `json:"externalAddress"`
	NextHop         *netip.Addr        `json:"nextHop"`
	GatewayNode     *string            `json:"gatewayNode"`
}

// FloatingIPStatus is the status of a FloatingIP.
type FloatingIPStatus struct {
	Conditions      []metav1.Condition `json:"conditions"`
	ExternalAddress *netip.Addr        `json:"externalAddress"`
	Address         *netip.Addr        `json:"address"`
	Router          *string            `json:"router"`
}

// SecurityGroupStatus is the status of a SecurityGroup.
type SecurityGroupStatus struct {
	Conditions []metav1.Condition `json:"conditions"`
}

// ServiceStatus is the status of a Service.
type ServiceStatus struct {
	Conditions   []metav1.Condition `json:"conditions"`
	LoadBalancer struct {
		Ingress []Ingress `json:"ingress"`
	} `json:"loadBalancer"`
}

// Ingress is the address of a Service.
type Ingress struct {
	IP     netip.Addr `json:"ip"`
	IPMode string     `json:"ipMode"`
}

// ipModeProxy keeps kube-proxy from capturing the address on every node. A team chooses its prefixes, so
// the VIP may be the address of anything in the cluster.
const ipModeProxy = "Proxy"

// Status returns the status of an object from what is stored for it. internal is that of its Result.
func Status(db state.View, ref Ref, internal bool, conditions []metav1.Condition) any {
	switch id := ref.ID(); ref.Kind {
	case KindNetwork, KindProviderNetwork:
		s := NetworkStatus{Conditions: conditions}
		if n := stored[*model.Network](db, id); n != nil {
			segment, _ := n.Segment()
			s.SegmentID, s.MTU, s.Gateway, s.Pool = orNil(segment), &n.MTU, &n.GatewayIP, &n.IPPool
			s.PoolUsage = []PoolUsage{UsageOf(db, n)}
		}
		return s
	case KindRouter:
		s := RouterStatus{Conditions: conditions}
		if r := stored[*model.Router](db, id); r != nil {
			if s.MAC, s.ExternalAddress = &r.MAC, orNil(r.SNATIP()); r.Peer != nil {
				s.NextHop = &r.Peer.IP
			}
			if st := db.RouterStatus(id); st != nil {
				s.GatewayNode = orNil(st.Gateway)
			}
		}
		return s
	case KindFloatingIP:
		s := FloatingIPStatus{Conditions: conditions}
		if f := stored[*model.FloatingIP](db, id); f != nil {
			_, router, _, _ := defaults.SplitID(f.RouterName)
			s.ExternalAddress, s.Address, s.Router = &f.FloatingIP, orNil(f.FixedIP), orNil(router)
		}
		return s
	case KindService:
		s := ServiceStatus{Conditions: conditions}
		if f := stored[*model.FloatingIP](db, defaults.ServiceAddressID(id)); f != nil {
			s.LoadBalancer.Ingress = []Ingress{{f.FloatingIP, ipModeProxy}}
		} else if lb := stored[*model.LoadBalancer](db, id); lb != nil && internal {
			s.LoadBalancer.Ingress = []Ingress{{lb.VIP, ipModeProxy}}
		}
		return s
	}
	return SecurityGroupStatus{conditions}
}

func orNil[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}
