package dhcp

import (
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// The records of this file are a released format; see package offload.

// record4 is all that a response by DHCP needs.
type record4 struct {
	IP            netip.Addr    `cbor:"1,keyasint"`
	Prefix        netip.Prefix  `cbor:"2,keyasint"`
	Server        netip.Addr    `cbor:"3,keyasint"`
	Lease         time.Duration `cbor:"4,keyasint,omitempty"`
	Renew         time.Duration `cbor:"5,keyasint,omitempty"`
	MTU           int32         `cbor:"6,keyasint,omitempty"`
	DefaultRoute  bool          `cbor:"7,keyasint,omitempty"`
	Routes        []route       `cbor:"8,keyasint,omitempty"`
	DNSServers    []netip.Addr  `cbor:"9,keyasint,omitempty"`
	HostName      string        `cbor:"10,keyasint,omitempty"`
	DomainName    string        `cbor:"11,keyasint,omitempty"`
	SearchDomains []string      `cbor:"12,keyasint,omitempty"`
	NTPServers    []netip.Addr  `cbor:"13,keyasint,omitempty"`
	BootServer    netip.Addr    `cbor:"14,keyasint,omitempty"`
	BootFile      string        `cbor:"15,keyasint,omitempty"`
}

type route struct {
	Destination netip.Prefix `cbor:"1,keyasint"`
	Nexthop     netip.Addr   `cbor:"2,keyasint,omitempty"`
}

// Valid implements offload.Record.
func (r record4) Valid() bool {
	for _, route := range r.Routes {
		if !route.Destination.IsValid() {
			return false
		}
	}
	return r.IP.Is4() && r.Server.Is4() && r.Prefix.IsValid() && r.Prefix.Addr().Is4()
}

func (l lease) record(times LeaseTimes) record4 {
	o := l.options
	r := record4{
		IP: l.ip, Prefix: l.prefix, Server: l.server, Lease: times.Lease, Renew: times.Renew,
		MTU: l.mtu, DefaultRoute: l.defaultRoute, DNSServers: l.dnses, HostName: l.hostName,
		DomainName: o.DomainName, SearchDomains: o.SearchDomains, NTPServers: o.NTPServers, BootServer: o.BootServer, BootFile: o.BootFile,
	}
	for _, x := range l.routes {
		r.Routes = append(r.Routes, route(x))
	}
	return r
}

// lease is the inverse of lease.record.
func (r record4) lease() (lease, LeaseTimes) {
	l := lease{
		ip: r.IP, prefix: r.Prefix, server: r.Server,
		mtu: r.MTU, defaultRoute: r.DefaultRoute, dnses: r.DNSServers, hostName: r.HostName,
		options: model.DHCPOptions{
			DomainName: r.DomainName, SearchDomains: r.SearchDomains, NTPServers: r.NTPServers, BootServer: r.BootServer, BootFile: r.BootFile,
		},
	}
	for _, x := range r.Routes {
		l.routes = append(l.routes, model.HostRoute(x))
	}
	return l, LeaseTimes{r.Lease, r.Renew}
}

// record6 is all that a response to a router solicitation or by DHCPv6 needs.
type record6 struct {
	// IP is invalid if the network has no IPv6, or another port has the address.
	IP netip.Addr `cbor:"1,keyasint,omitempty"`
	// Managed says that the port gets IP by DHCPv6.
	Managed bool          `cbor:"2,keyasint,omitempty"`
	Server  netip.Addr    `cbor:"3,keyasint"`
	Lease   time.Duration `cbor:"4,keyasint,omitempty"`
	Renew   time.Duration `cbor:"5,keyasint,omitempty"`
	// Advertisement is an untagged frame. Without it, kvnet no longer serves the network, and only ends its leases.
	Advertisement []byte       `cbor:"6,keyasint,omitempty"`
	DNSServers    []netip.Addr `cbor:"7,keyasint,omitempty"`
	SearchDomains []string     `cbor:"8,keyasint,omitempty"`
	FQDN          string       `cbor:"9,keyasint,omitempty"`
}

// Valid implements offload.Record.
func (r record6) Valid() bool {
	const ethernetLen = 14
	return r.Server.Is6() && (!r.Managed || r.IP.Is6()) && (!r.served() || len(r.Advertisement) > ethernetLen)
}

func (r record6) served() bool { return len(r.Advertisement) > 0 }

func (r record6) times() LeaseTimes { return LeaseTimes{r.Lease, r.Renew} }

// record6Of returns the record of a port. ok is false if its requests get no response.
func record6Of(db state.View, p *model.Port, times LeaseTimes) (r record6, ok bool) {
	network := advertisements.Of(db, p.NetworkID)
	if !network.served && !network.endsLeases {
		return r, false
	}
	n := db.Network(p.NetworkID)
	options := n.DHCPOptionsOf(p)
	r = record6{Server: n.LinkLocalGateway(), Lease: times.Lease, Renew: times.Renew, DNSServers: n.DNSServers6(), SearchDomains: options.SearchDomains}
	if p6 := db.In(model.IPv6).Port(p.MAC); p6 != nil {
		r.IP = handlers.OwnAddress(db.In(model.IPv6), p6)
	}
	r.Managed = r.IP.IsValid() && n.Addressing6().Mode == model.ModeDHCPv6
	if network.served {
		r.Advertisement = network.messages[0].frame(p.MAC, 0)
	}
	if options.DomainName == "" {
		return r, true
	}
	if len(r.SearchDomains) == 0 {
		r.SearchDomains = []string{options.DomainName}
	}
	const maxName = 253
	if name := p.HostName() + "." + options.DomainName; options.HostName && p.HostName() != "" && len(name) <= maxName {
		r.FQDN = name
	}
	return r, true
}
