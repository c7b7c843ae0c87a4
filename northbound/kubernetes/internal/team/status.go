package team

import (
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/distribution"
)

// The statuses are written as merge patches, in which null removes a field.

// Condition is one aspect of an object's state.
// ---
// The schema of metav1.Condition is stricter than the released one.
type Condition struct {
	// The name of the condition.
	// +required
	// +kubebuilder:validation:MaxLength=316
	Type string `json:"type"`
	// Whether the condition holds.
	// +required
	// +kubebuilder:validation:Enum=True;False;Unknown
	Status metav1.ConditionStatus `json:"status"`
	// The generation that the condition is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// When the status last changed.
	// +required
	LastTransitionTime metav1.Time `json:"lastTransitionTime"`
	// The cause in one word.
	// +required
	// +kubebuilder:validation:MaxLength=1024
	Reason string `json:"reason"`
	// The cause in a sentence.
	// +required
	// +kubebuilder:validation:MaxLength=32768
	Message string `json:"message"`
}

// CommonStatus is the part of a status that all kinds have.
type CommonStatus struct {
	// The generation that the status describes. It is -1 until kvnet has seen the object.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// The condition Ready says whether the object works, and if not, why. Degraded says whether a part of it does not.
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=8
	Conditions []Condition `json:"conditions"`
}

// NetworkStatus is the status of a Network or a ProviderNetwork.
type NetworkStatus struct {
	CommonStatus `json:",inline"`
	// The VXLAN or VLAN id.
	SegmentID *uint32 `json:"segmentID"`
	// The conntrack zone of the VMs' connections.
	ConntrackZone uint16 `json:"conntrackZone,omitempty"`
	// The MTU of VMs.
	MTU *int32 `json:"mtu"`
	// The IPv4 prefix that is in effect.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=18
	CIDR *netip.Prefix `json:"cidr"`
	// The gateway address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Format=ipv4
	// +kubebuilder:validation:MaxLength=15
	Gateway *netip.Addr `json:"gateway"`
	// The IPv6 prefix.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=49
	CIDR6 *netip.Prefix `json:"cidr6"`
	// The IPv6 gateway address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	GatewayIP6 *netip.Addr `json:"gatewayIp6"`
	// The addresses that kvnet allocates.
	Pool *Pool `json:"pool"`
	// True if DHCP gives VMs their host names.
	DHCPHostName *bool `json:"dhcpHostName"`
	// The domain in which kvnet answers for VMs and Services.
	// +kubebuilder:validation:MaxLength=125
	DNSDomain *string `json:"dnsDomain"`
	// The DNS servers that VMs are told.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=45
	DNSServers []netip.Addr `json:"dnsServers"`
	// How full the pool of each prefix is. The gateway address is not counted.
	// +kubebuilder:validation:MaxItems=2
	PoolUsage []PoolUsage `json:"poolUsage"`
}

// RouterStatus is the status of a Router.
type RouterStatus struct {
	CommonStatus `json:",inline"`
	// The router's MAC in its networks.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=17
	MAC *model.MAC `json:"mac"`
	// The SNAT address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Format=ipv4
	// +kubebuilder:validation:MaxLength=15
	ExternalAddress *netip.Addr `json:"externalAddress"`
	// The upstream router.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Format=ipv4
	// +kubebuilder:validation:MaxLength=15
	NextHop *netip.Addr `json:"nextHop"`
	// With routeExternal6: the IPv6 address in the external network.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	ExternalAddress6 *netip.Addr `json:"externalAddress6"`
	// With routeExternal6: the IPv6 address of the upstream router.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	NextHop6 *netip.Addr `json:"nextHop6"`
	// The limits of the router's external traffic, from routerBandwidth of the ProviderNetwork.
	Bandwidth *BandwidthStatus `json:"bandwidth"`
	// With routeExternal or routeExternal6: the routes that the upstream router needs, one for each prefix that is routed.
	// +kubebuilder:validation:MaxItems=192
	UpstreamRoutes []UpstreamRoute `json:"upstreamRoutes"`
	// How each entry of peerings works.
	// +kubebuilder:validation:MaxItems=64
	Peerings []PeeringStatus `json:"peerings"`
	// The node that serves the router.
	// +kubebuilder:validation:MaxLength=253
	GatewayNode *string `json:"gatewayNode"`
	// The conntrack zone of SNAT, and the one on combined nodes if that does not follow from it.
	// +kubebuilder:validation:MaxItems=2
	ConntrackZones []uint16 `json:"conntrackZones,omitempty"`
}

// PeeringStatus says how an entry of a Router's peerings works.
type PeeringStatus struct {
	// The namespace of the other Router.
	// +kubebuilder:validation:MaxLength=63
	Namespace string `json:"namespace"`
	// The name of the other Router.
	// +kubebuilder:validation:MaxLength=253
	Router string `json:"router"`
	// Active while that Router lists this one with the same key. Otherwise Waiting, whether or not it exists.
	// +kubebuilder:validation:Enum=Active;Waiting
	State string `json:"state"`
	// The parts of cidrs that lead to the peer's networks now.
	// +kubebuilder:validation:MaxItems=384
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	Prefixes []netip.Prefix `json:"prefixes,omitempty"`
	// Whether the peer lets this Router's VMs resolve its names, and select its VMs by label.
	Discoverable bool `json:"discoverable,omitempty"`
}

// UpstreamRoute is a route to a Router, of either family.
type UpstreamRoute struct {
	// The prefix of a Network, or the destination of a static route.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=49
	Destination netip.Prefix `json:"destination"`
	// The router's external address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	Nexthop netip.Addr `json:"nextHop"`
}

// FloatingIPStatus is the status of a FloatingIP.
type FloatingIPStatus struct {
	CommonStatus `json:",inline"`
	// The floating IP.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Format=ipv4
	// +kubebuilder:validation:MaxLength=15
	ExternalAddress *netip.Addr `json:"externalAddress"`
	// The address that it leads to.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:Format=ipv4
	// +kubebuilder:validation:MaxLength=15
	Address *netip.Addr `json:"address"`
	// The Router that serves it.
	// +kubebuilder:validation:MaxLength=253
	Router *string `json:"router"`
	// True while its VM is stopped. It is then not Ready, but nothing is wrong.
	VMStopped *bool `json:"vmStopped"`
	// Which node answers for the address, if the external network has distributedFloatingIps.
	Distribution *Distribution `json:"distribution"`
}

// Distribution says which node answers for a floating IP.
type Distribution struct {
	// The node that answers for the address.
	// +kubebuilder:validation:MaxLength=253
	Node *string `json:"node"`
	// Why the Router's gateway answers, such as NodeNotGateway. It is absent if the VM's own node does.
	// +kubebuilder:validation:MaxLength=63
	Reason *string `json:"reason"`
}

// SecurityGroupStatus is the status of a SecurityGroup.
type SecurityGroupStatus struct {
	CommonStatus `json:",inline"`
	// The spec as JSON, with the blank keys of rules that kubectl apply has dropped. Those rules still admit nobody if the output of kubectl get is applied.
	// +kubebuilder:validation:MaxLength=262144
	SpecWithBlanks *string `json:"specWithBlanks"`
}

// ServiceStatus is the status of a Service.
type ServiceStatus struct {
	CommonStatus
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

// Status returns the status of an object from what is stored for it. exposure is that of its Result.
func Status(db state.View, o *Object, exposure Exposure, conditions []metav1.Condition) any {
	var common CommonStatus
	if o.Kind != KindService { // whose status has no such field
		common.ObservedGeneration = o.Generation
	}
	for _, c := range conditions {
		common.Conditions = append(common.Conditions, Condition(c))
	}
	switch id := o.ID(); o.Kind {
	case KindNetwork, KindProviderNetwork:
		s := NetworkStatus{CommonStatus: common}
		if n := stored[*model.Network](db, id); n != nil {
			segment, _ := n.Segment()
			s.SegmentID = orNil(segment)
			s.MTU = &n.MTU
			s.ConntrackZone = handlers.ZoneOf(db, id)
			if n.Plain {
				return s
			}
			s.CIDR = new(n.Prefix())
			s.Gateway = &n.GatewayIP
			s.Pool = new(Pool(n.IPPool))
			s.CIDR6, s.GatewayIP6 = orNil(n.CIDR6), orNil(n.Gateway6())
			s.PoolUsage, s.DHCPHostName = []PoolUsage{UsageOf(db, n)}, orNil(n.DHCPOptions.HostName)
			s.DNSDomain = orNil(n.DNSDomain)
			s.DNSServers = append(n.DNSServers4(), n.DNSServers6()...)
		}
		return s
	case KindRouter:
		s := RouterStatus{CommonStatus: common}
		if r := stored[*model.Router](db, id); r != nil {
			if s.MAC, s.ExternalAddress = &r.MAC, orNil(r.SNATIP()); r.Peer != nil {
				s.NextHop = &r.Peer.IP
			}
			if r6 := db.In(model.IPv6).Router(id); r6 != nil && r6.External != nil {
				s.ExternalAddress6, s.NextHop6 = orNil(r6.SNATIP()), orNil(r6.Peer.IP)
			}
			s.Bandwidth = bandwidthStatus(r.Bandwidth.Rates())
			for _, route := range decide.UpstreamRoutes(db, r) {
				s.UpstreamRoutes = append(s.UpstreamRoutes, UpstreamRoute{route.Destination, route.Nexthop})
			}
			s.Peerings = peeringStatuses(db, r)
			if st := db.RouterStatus(id); st != nil {
				s.GatewayNode = orNil(st.Gateway)
				s.ConntrackZones = slices.DeleteFunc([]uint16{st.Zone, st.CombinedZone}, func(zone uint16) bool { return zone == 0 })
			}
		}
		return s
	case KindFloatingIP:
		s := FloatingIPStatus{CommonStatus: common}
		if f := stored[*model.FloatingIP](db, id); f != nil {
			_, router, _, _ := defaults.SplitID(f.RouterName)
			s.ExternalAddress, s.Address, s.Router = &f.FloatingIP, orNil(f.FixedIP), orNil(router)
			if d := distribution.Of(db, f); d != nil {
				s.Distribution = &Distribution{Node: orNil(d.Node), Reason: orNil(d.Reason)}
			}
		}
		return s
	case KindFirewallPolicy:
		return FirewallPolicyStatus{CommonStatus: common}
	case KindService:
		s := ServiceStatus{CommonStatus: common}
		if f := stored[*model.FloatingIP](db, defaults.ServiceAddressID(id)); f != nil {
			s.LoadBalancer.Ingress = []Ingress{{f.FloatingIP, ipModeProxy}}
		} else if lb := stored[*model.LoadBalancer](db, id); lb != nil && exposure.Internal {
			s.LoadBalancer.Ingress = []Ingress{{lb.VIP, ipModeProxy}}
		}
		if lb := stored[*model.LoadBalancer](db, id); lb != nil && vip6(db, lb).IsValid() && (exposure.Internal || routed6(db, lb.NetworkID)) {
			s.LoadBalancer.Ingress = append(s.LoadBalancer.Ingress, Ingress{vip6(db, lb), ipModeProxy})
		}
		return s
	}
	return SecurityGroupStatus{CommonStatus: common}
}

func orNil[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}
