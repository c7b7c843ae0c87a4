package dhcp

import (
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// lease is what DHCP tells the VM of a port.
type lease struct {
	ip     netip.Addr
	prefix netip.Prefix
	// server is the gateway of the network. All servers of a cluster go by this address, so
	// a VM whose DISCOVER was answered by one gets its ACK from another.
	server       netip.Addr
	mtu          int32
	dnses        []netip.Addr
	routes       []model.HostRoute
	defaultRoute bool
	options      model.DHCPOptions
	hostName     string // empty: none
}

// leaseOf returns the lease of the port with that MAC. ok is false if there is none: the
// port isn't known, has no IPv4 address, or its network can't say what else a VM needs.
func leaseOf(db state.View, mac model.MAC) (l lease, ok bool) {
	p := db.Port(mac)
	if p == nil || !handlers.OwnAddress(db, p).IsValid() {
		return lease{}, false
	}
	n := db.Network(p.NetworkID)
	if n == nil || !n.ServesDHCP() || !n.GatewayIP.Is4() || !n.Prefix().Addr().Is4() {
		return lease{}, false
	}
	l = lease{ip: p.IP, prefix: n.Prefix(), server: n.GatewayIP, mtu: n.MTU, dnses: dnsServers(db, n, p), defaultRoute: n.DefaultRoute}
	l.routes = append(serviceRoutes(db, n, p), n.HostRoutes...)
	if l.options = n.DHCPOptionsOf(p); l.options.HostName {
		l.hostName = p.HostName()
	}
	return l, true
}

// dnsServers returns the network's servers, and the gateway address for a guest that may reach none of them.
func dnsServers(db state.View, n *model.Network, p *model.Port) []netip.Addr {
	servers := n.DNSServers4()
	if !decide.GatewayServesNames(db, n) || getsDefaultRoute(db, p) {
		return servers
	}
	// It is the last resort, but many resolvers read only three servers.
	return slices.Insert(servers, min(len(servers), 2), n.GatewayIP)
}

// getsDefaultRoute reports whether any interface of a port's VM gets one. Another network's gateway would deny the
// names behind that route.
func getsDefaultRoute(db state.View, p *model.Port) bool {
	if p.VMName == "" {
		return false
	}
	for other := range db.PortsByQualifiedVM(p.QualifiedVMName()) {
		if n := db.Network(other.NetworkID); n != nil && n.DefaultRoute {
			return true
		}
	}
	return false
}

// serviceRoutes are the routes that the guest needs for what kvnet offers in its network.
func serviceRoutes(db state.View, n *model.Network, p *model.Port) (routes []model.HostRoute) {
	// Responses to the pod must leave by this interface, wherever the default route leads.
	if st := db.PortStatus(p); n.ClusterIngress && st != nil && st.ClusterIngress != "" {
		routes = append(routes, model.HostRoute{Destination: model.ClusterPeer})
	}
	for _, server := range n.DNSServers4() {
		// Many guests would look for such a server, as NodeLocal DNS is, on their own link.
		if n.DNSDomain != "" && n.DefaultRoute && server.IsLinkLocalUnicast() && !n.Prefix().Contains(server) {
			routes = append(routes, model.HostRoute{Destination: netip.PrefixFrom(server, server.BitLen()), Nexthop: n.GatewayIP})
		}
	}
	return routes
}

// mask is the subnet mask.
func (l lease) mask() net.IPMask { return net.CIDRMask(l.prefix.Bits(), 32) }

// broadcast is the address of all machines in the network.
func (l lease) broadcast() net.IP {
	ip, mask := l.prefix.Addr().As4(), l.mask()
	for i := range ip {
		ip[i] |= ^mask[i]
	}
	return ip[:]
}

// appendTo appends what the network tells its VMs, in ONOS's order, to the options of a
// message that has room for so many bytes of options. Name servers and routes that don't fit
// are left out.
func (l lease) appendTo(options []dhcpv4.Option, room int) []dhcpv4.Option {
	const others = 25 // bytes of the options that follow, but for the two that may be long
	room -= others
	for _, o := range options {
		room -= optionHead + len(o.Value.ToBytes())
	}
	dnses := l.nameServers(valueRoom(room) / 4)
	room -= optionHead*(len(dnses)*4/maxOption+1) + len(dnses)*4
	options = append(options, dhcpv4.OptSubnetMask(l.mask()), dhcpv4.OptBroadcastAddress(l.broadcast()))
	if len(dnses) > 0 {
		options = append(options, dhcpv4.OptDNS(dnses...))
	}
	if l.mtu > 0 && l.mtu <= math.MaxUint16 {
		options = append(options, dhcpv4.OptGeneric(dhcpv4.OptionInterfaceMTU, dhcpv4.Uint16(l.mtu).ToBytes()))
	}
	if routes := l.classless(valueRoom(room)); len(routes) > 0 {
		options = append(options, dhcpv4.OptClasslessStaticRoute(routes...))
	}
	if l.defaultRoute {
		options = append(options, dhcpv4.OptRouter(l.server.AsSlice()))
	}
	return options
}

// valueRoom is how long a value may be that has room for so many bytes with the heads of its
// options.
func valueRoom(room int) int {
	room = max(0, room)
	return max(0, room-optionHead*(room/(maxOption+optionHead)+1))
}

// nameServers are at most n IPv4 name servers.
func (l lease) nameServers(n int) (out []net.IP) {
	for _, d := range l.dnses {
		if d.Is4() && len(out) < n {
			out = append(out, d.AsSlice())
		}
	}
	return out
}

// classless are the host routes that fit into so many bytes. A client that reads them passes
// over the option of the router (RFC 3442), so the default route is the first of them.
func (l lease) classless(room int) (routes []*dhcpv4.Route) {
	add := func(to netip.Prefix, by netip.Addr) {
		if !by.IsValid() {
			by = netip.IPv4Unspecified() // the destination is on the link
		}
		if !to.Addr().Is4() || !by.Is4() {
			return
		}
		if room -= 1 + (to.Bits()+7)/8 + 4; room >= 0 {
			routes = append(routes, &dhcpv4.Route{
				Dest:   &net.IPNet{IP: to.Masked().Addr().AsSlice(), Mask: net.CIDRMask(to.Bits(), 32)},
				Router: by.AsSlice(),
			})
		}
	}
	own := slices.ContainsFunc(l.routes, func(r model.HostRoute) bool {
		return r.Destination.Bits() == 0 && r.Destination.Addr().Is4() && !r.Nexthop.Is6()
	})
	if len(l.routes) > 0 && l.defaultRoute && !own {
		add(netip.PrefixFrom(netip.IPv4Unspecified(), 0), l.server)
	}
	for _, r := range l.routes {
		if room < 0 {
			break
		}
		add(r.Destination, r.Nexthop)
	}
	return routes
}
