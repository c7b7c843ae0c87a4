package agent

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/netns"
)

// route is a client, the IPv4 address that it uses, and the hosts behind that.
type route struct {
	name    string
	client  *netns.NS
	to      netip.Addr
	servers []*netns.NS
	// balancer names the load balancer that has the address, if one does.
	balancer string
	onlyIPv4 bool
}

func directRoute(name string, client *netns.NS, to netip.Addr, servers ...*netns.NS) route {
	return route{name: name, client: client, to: to, servers: servers}
}

func (s *workloadSite) balancedRoute(name string, client *netns.NS, to netip.Addr, balancer string) route {
	r := route{name: name, client: client, to: to, balancer: balancer}
	for _, vm := range s.members[balancer] {
		r.servers = append(r.servers, vm.NS)
	}
	return r
}

// routes each carry the usual kinds of traffic, in both families. A new feature adds its own here.
func (s *workloadSite) routes() []route {
	return []route{
		directRoute("neighbour", s.consumer.NS, s.web.ip, s.web.NS),
		directRoute("routed", s.consumer.NS, s.database.ip, s.database.NS),
		directRoute("SNAT", s.consumer.NS, internet, s.upstream),
		directRoute("LAN", s.consumer.NS, lanHostIP, s.lanHost),
		directRoute("floating IP", s.upstream, webFloatingIP, s.web.NS),
		directRoute("provider network", s.appliance.NS, providerHostIP, s.providerHost),
		directRoute("from the provider network", s.providerHost, s.appliance.ip, s.appliance.NS),
		s.balancedRoute("balancer from outside", s.upstream, balancerFloatingIP, "web"),
		s.balancedRoute("balancer from its network", s.consumer.NS, webVIP, "web"),
		s.balancedRoute("balancer from another network", s.database.NS, webVIP, "web"),
		s.balancedRoute("balancer of the database", s.consumer.NS, databaseVIP, "database"),
	}
}

func (s *workloadSite) route(name string) route {
	routes := s.routes()
	return routes[slices.IndexFunc(routes, func(r route) bool { return r.name == name })]
}

// paths returns the site's traffic.
func (s *workloadSite) paths() (paths []workload.Path) {
	add := func(r route, port uint16, kinds ...workload.Kind) {
		if paths = append(paths, s.path(r, port, kinds...)); !r.onlyIPv4 {
			paths = append(paths, s.path(s.inIPv6(r), port, kinds...))
		}
	}
	for _, r := range slices.Concat(s.routes(), s.addedRoutes) {
		port := uint16(portAllowed)
		if r.balancer != "" {
			port = portBalanced
		}
		add(r, port, workload.ClientFirst, workload.ServerFirst, workload.Push, workload.OneWay, workload.Subscription)
	}
	add(s.route("neighbour"), portAllowed, workload.Bulk)
	add(s.route("SNAT"), portAllowed, workload.Bulk)

	// New connections cost the most CPU time, so each family has one path of them.
	for _, r := range []route{s.route("SNAT"), s.inIPv6(s.route("neighbour"))} {
		p := s.path(r, portOpening, workload.Opening)
		p.Interval = 50 * time.Millisecond
		paths = append(paths, p)
	}

	for _, f := range s.layout.denied {
		add(s.route(f.route), f.port, workload.DeniedTCP, workload.DeniedUDP)
	}
	for _, f := range s.layout.revoked {
		add(s.route(f.route), f.port, workload.RevokedTCP, workload.RevokedUDP)
	}

	add(directRoute("LAN", s.consumer.NS, deadHostIP, s.lanHost), portAllowed, workload.SilentHosts)
	add(directRoute("floating IP", s.narrowClient, webFloatingIP, s.web.NS), portAllowed, workload.PathMTU)
	add(s.balancedRoute("idle floating IP", s.upstream, idleFloatingIP, "idle"), portBalanced, workload.Connect)
	add(directRoute("tunnel network", s.consumer.NS, s.consumer.ip), 0, workload.DHCP)
	add(directRoute("provider network", s.appliance.NS, s.appliance.ip), 0, workload.DHCP)
	paths = append(paths, s.addedPaths...)
	// No router fragments IPv6.
	return append(paths, s.path(s.route("floating IP"), portAllowed, workload.FullSize))
}

func (s *workloadSite) path(r route, port uint16, kinds ...workload.Kind) workload.Path {
	// The interval stays far within the rate of the connection log, which could otherwise hide a false line.
	p := workload.Path{Name: r.name, Client: r.client, To: netip.AddrPortFrom(r.to, port), Servers: r.servers, Kinds: kinds, Interval: 200 * time.Millisecond}
	if port == portBalanced && s.layout.balancers[r.balancer].targetPort {
		p.TargetPort = portTarget
	}
	return p
}

// inIPv6 returns a route's twin. IPv6 is routed, so its clients use the address behind a floating IP.
func (s *workloadSite) inIPv6(r route) route {
	fixed := map[netip.Addr]netip.Addr{webFloatingIP: s.web.ip, balancerFloatingIP: webVIP, idleFloatingIP: idleVIP}
	r.name += ", IPv6"
	r.to = twin(cmp.Or(fixed[r.to], r.to))
	return r
}
