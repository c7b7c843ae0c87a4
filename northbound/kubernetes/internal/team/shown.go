package team

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/defaults"
)

// Shown is what the status of an object says that kvnet has chosen for it. Teams cannot write a status, so it counts for
// more than the annotation, which adds only the defaults that no status shows.
type Shown struct {
	Allocated
	Segment   uint32
	RouterMAC model.MAC
	// Attached says that a FloatingIP forwards to something.
	Attached bool
	// HasIPv6 says that a Network has a cidr6, from a pool or not.
	HasIPv6 bool
	// Routed are the prefixes that a Router routes without NAT.
	Routed []netip.Prefix
	// Zone is the conntrack zone of a network or Router. CombinedZone and Gateway are as in model.RouterStatus.
	Zone, CombinedZone uint16
	Gateway            string
}

// ReadShown is the reverse of Status. port is the Port of a Service, or zero. The result is zero if nothing is shown.
func (t Translator) ReadShown(o *Object, status []byte, port PortStatus) Shown {
	s := Shown{Allocated: o.Allocated}
	s.VIP = Claim{}
	s.External = Claim{}
	s.MTU = 0
	switch spec := o.Spec.(type) {
	case *NetworkSpec:
		n := decode[NetworkStatus](status)
		s.MTU = orZero(n.MTU)
		s.Segment = orZero(n.SegmentID)
		s.Zone = n.ConntrackZone
		s.HasIPv6 = n.CIDR6 != nil
		if spec.DHCPOptions.HostName == nil {
			s.HostName = orZero(n.DHCPHostName)
		}
		// While a Network waits for a prefix from the pool, it shows the one that it had before.
		prefix := Claim{Network: spec.provider6().ID(), CIDR6: orZero(n.CIDR6)}
		provider := specOf[*ProviderNetworkSpec](t.Cluster.Get(spec.provider6()))
		if prefix == o.Allocated.External || provider != nil && slices.ContainsFunc(provider.RoutedPrefixes, prefix.CIDR6.Overlaps) {
			s.External = prefix
		}
	case *ProviderNetworkSpec:
		n := decode[NetworkStatus](status)
		s.MTU = orZero(n.MTU)
		s.Pool = model.IPPool(orZero(n.Pool))
		s.Zone = n.ConntrackZone
	case *RouterSpec:
		r := decode[RouterStatus](status)
		s.RouterMAC = orZero(r.MAC)
		s.Gateway = orZero(r.GatewayNode)
		var zones [2]uint16
		copy(zones[:], r.ConntrackZones)
		s.Zone = zones[0]
		s.CombinedZone = zones[1]
		for _, route := range r.UpstreamRoutes {
			s.Routed = append(s.Routed, route.Destination)
		}
		s.External = Claim{Network: defaults.ID(defaults.ProviderScope, spec.External), Address: orZero(r.ExternalAddress)}
	case *FloatingIPSpec:
		f := decode[FloatingIPStatus](status)
		s.External = t.externalClaim(o, orZero(f.ExternalAddress))
		s.Attached = f.Address != nil
	case *ServiceSpec:
		if ip := port.Address(); ip.IsValid() {
			s.VIP = Claim{Network: defaults.ID(o.Namespace, port.Network), Address: ip}
		}
		for _, ingress := range decode[ServiceStatus](status).LoadBalancer.Ingress {
			if ingress.IP.Is4() && ingress.IP != s.VIP.Address {
				s.External = t.externalClaim(o, ingress.IP)
			}
		}
	}
	if s.MTU == 0 && s.RouterMAC.IsZero() && !s.VIP.HasValue() && !s.External.HasValue() || !s.External.wellFormed() {
		return Shown{}
	}
	s.Name = o.Name
	return s
}

// externalClaim finds the ProviderNetwork of an address, which no status names. Several may have one prefix.
func (t Translator) externalClaim(o *Object, ip netip.Addr) Claim {
	candidates := []string{nameOf(o.Allocated.External.Network)}
	for _, router := range t.Cluster.List(KindRouter, o.Namespace) {
		if spec := specOf[*RouterSpec](router); spec != nil {
			candidates = append(candidates, spec.External)
		}
	}
	for _, provider := range t.Cluster.List(KindProviderNetwork, "") {
		candidates = append(candidates, provider.Name)
	}
	for _, name := range candidates {
		provider := Ref{Kind: KindProviderNetwork, Name: name}
		spec := specOf[*ProviderNetworkSpec](t.Cluster.Get(provider))
		if spec != nil && (spec.CIDR.Contains(ip) || model.IPPool(spec.FloatingPool).Contains(ip)) && t.access(provider, o.Namespace, forRouters, true) == nil {
			return Claim{Network: provider.ID(), Address: ip}
		}
	}
	if o.Allocated.FromFloatingPool && o.Allocated.External.Address == ip { // it has left that pool
		return o.Allocated.External
	}
	return Claim{}
}

// NetworkOf returns the id of the network that a Port in a namespace shows.
func (t Translator) NetworkOf(namespace string, s PortStatus) string {
	for _, ref := range []Ref{{KindNetwork, namespace, s.Network}, {KindProviderNetwork, "", s.Network}} {
		if t.Cluster.Get(ref) != nil {
			return ref.ID()
		}
	}
	return s.Network
}

// ReadPort decodes the status of a Port.
func ReadPort(status []byte) PortStatus { return decode[PortStatus](status) }

// Address returns the IPv4 address, which is invalid if there is none.
func (s PortStatus) Address() netip.Addr {
	if len(s.Addresses) == 0 || !s.Addresses[0].Is4() {
		return netip.Addr{}
	}
	return s.Addresses[0]
}

// IsIn reports whether the Port, which is in a namespace, shows the network with an id.
func (s PortStatus) IsIn(namespace, network string) bool {
	return s.Network == networkName(namespace, network)
}

func decode[T NetworkStatus | RouterStatus | FloatingIPStatus | ServiceStatus | PortStatus](status []byte) (out T) {
	_ = json.Unmarshal(status, &out) // what is missing or unreadable shows nothing
	return out
}

func orZero[T comparable](p *T) T { return *cmp.Or(p, new(T)) }
