package relation

import (
	"net/netip"

	"kvnet/internal/dedup"
	"kvnet/model"
)

// Reach says in which networks the holder of a named address can be.
type Reach byte

// The values of Reach.
const (
	// OnLink is a network itself.
	OnLink Reach = iota
	// BehindRouter are the internal networks of a router.
	BehindRouter
	// RoutedFrom are a network and the other internal networks of its routers.
	RoutedFrom
)

// Scope is the networks in which an address is meant. Tenants use the same addresses, so one means nothing without it.
type Scope struct {
	Reach Reach
	// Key is the name of the router, or the id of the network.
	Key string
}

// NamedAddress is a field that sends traffic to whoever has an address.
type NamedAddress struct {
	Field string // as in REST
	Scope Scope
	Addr  netip.Addr
}

// AddressesNamedBy returns the addresses to which an object forwards, or to which it directs VMs. o may be nil.
// The prefixes of filters are not among them, because they have no scope.
func AddressesNamedBy(o model.Object) (out []NamedAddress) {
	add := func(field string, scope Scope, addresses ...netip.Addr) {
		for _, ip := range addresses {
			if ip.IsValid() && ip.Zone() == "" {
				out = append(out, NamedAddress{field, scope, ip})
			}
		}
	}
	switch o := o.(type) {
	case *model.Network:
		add("dnses", Scope{RoutedFrom, o.ID}, o.DNSes...)
		add("dhcpOptions.ntpServers", Scope{RoutedFrom, o.ID}, o.DHCPOptions.NTPServers...)
		add("dhcpOptions.bootServer", Scope{RoutedFrom, o.ID}, o.DHCPOptions.BootServer)
		for _, route := range o.HostRoutes {
			add("hostRoutes", Scope{OnLink, o.ID}, route.Nexthop)
		}
	case *model.Router:
		for _, route := range o.Routes {
			add("routes", Scope{BehindRouter, o.Name}, route.Nexthop)
		}
		if o.External == nil {
			break
		}
		external := Scope{OnLink, o.External.NetworkID}
		for _, route := range o.Routes {
			add("routes", external, route.Nexthop)
		}
		if o.Peer != nil {
			add("peerRouter", external, o.Peer.IP, o.Peer.IP6)
		}
	case *model.LoadBalancer:
		add("members", Scope{OnLink, o.NetworkID}, o.Members...)
	case *model.FloatingIP:
		add("fixedIp", Scope{BehindRouter, o.RouterName}, o.FixedIP)
	}
	return out
}

// ScopesOf returns the scopes that include a network, which need not exist.
func ScopesOf(db Index, network string) []Scope {
	scopes := []Scope{{OnLink, network}, {RoutedFrom, network}}
	for r := range db.RoutersByInternal(network) {
		scopes = append(scopes, Scope{BehindRouter, r.Name})
		for _, id := range r.Internal {
			if id != network {
				scopes = append(scopes, Scope{RoutedFrom, id})
			}
		}
	}
	return scopes
}

// Endpoint is the addresses of a network at which an object receives traffic.
type Endpoint struct {
	Network string
	Prefix  netip.Prefix
}

// EndpointsOf returns where an object, which need not be stored, receives traffic in either family.
func EndpointsOf(db Index, o model.Object) (out []Endpoint) {
	add := func(network string, addresses ...netip.Addr) {
		for _, ip := range addresses {
			if ip.IsValid() {
				out = append(out, Endpoint{network, netip.PrefixFrom(ip, ip.BitLen())})
			}
		}
	}
	switch o := o.(type) {
	case *model.Port:
		add(o.NetworkID, o.IP, db.Network(o.NetworkID).Addressing6().OfPort(o))
		for _, allowed := range o.AllowedAddresses {
			out = append(out, Endpoint{o.NetworkID, allowed})
		}
	case *model.LoadBalancer:
		add(o.NetworkID, o.VIP, db.Network(o.NetworkID).Addressing6().OfLoadBalancer(o))
	case *model.Router:
		if o.External != nil {
			add(o.External.NetworkID, o.SNATIP(), db.Network(o.External.NetworkID).Addressing6().OfRouter(o))
		}
	case *model.FloatingIP:
		if r := db.Router(o.RouterName); r != nil && r.External != nil {
			add(r.External.NetworkID, o.FloatingIP)
		}
	}
	return dedup.List(out)
}
