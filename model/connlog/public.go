package connlog

import "net/netip"

// FloatingIP is the public address of one of a port's addresses.
type FloatingIP struct {
	Fixed  netip.Addr `json:"fixed"`
	Public netip.Addr `json:"public"`
	// Routes are those of its router. Peers without one are external.
	Routes Routes `json:"routes,omitempty"`
	// EgressOnly says that external clients also reach Fixed through a load balancer, or without NAT.
	EgressOnly bool `json:"egressOnly,omitempty"`
}

// Translates reports whether a peer sees the public address.
func (f FloatingIP) Translates(d Direction, peer netip.Addr) bool {
	route, found := f.Routes.lookup(peer)
	return peer.IsGlobalUnicast() && (!found || route.External) && (d == Egress || !f.EgressOnly)
}

// Route is an internal network or a static route of a router.
type Route struct {
	Destination netip.Prefix `json:"destination"`
	NextHop     netip.Addr   `json:"nextHop,omitzero"`
	External    bool         `json:"external,omitempty"`
}

// Routes are a routing table.
type Routes []Route

func (routes Routes) lookup(ip netip.Addr) (longest Route, found bool) {
	for _, r := range routes {
		if r.Destination.Contains(ip) && r.Destination.Bits() > longest.Destination.Bits() {
			longest = r
		}
	}
	return longest, longest.Destination.IsValid()
}

// Router has the ports whose SNAT a gateway logs.
type Router struct {
	// Ports are by their own and virtual addresses.
	Ports  map[netip.Addr]PortName `json:"ports"`
	Routes Routes                  `json:"routes,omitempty"`
	// NodeEgress says that the host translates the connections again.
	NodeEgress bool `json:"nodeEgress,omitempty"`
}

// PortOf returns the port that has an address, or forwards for it.
func (r Router) PortOf(source netip.Addr) (PortName, bool) {
	if route, _ := r.Routes.lookup(source); route.NextHop.IsValid() {
		source = route.NextHop
	}
	port, ok := r.Ports[source]
	return port, ok
}

// PortName names a port as the lines of the log do.
type PortName struct {
	Namespace string `json:"namespace,omitempty"`
	VM        string `json:"vm,omitempty"`
	Network   string `json:"network,omitempty"`
	MAC       string `json:"mac,omitempty"`
}
