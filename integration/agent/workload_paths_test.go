package agent

import (
	"cmp"
	"net/netip"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/netns"
)

// paths returns the site's traffic. A new feature adds its own here.
func (s *workloadSite) paths() (paths []workload.Path) {
	usual := []workload.Kind{workload.ClientFirst, workload.ServerFirst, workload.Push, workload.OneWay, workload.Subscription}
	withBulk := append([]workload.Kind{workload.Bulk}, usual...)
	revoked := []workload.Kind{workload.RevokedTCP, workload.RevokedUDP}
	denied := []workload.Kind{workload.DeniedTCP, workload.DeniedUDP}

	// IPv6 is routed, so its clients use the address behind a floating IP.
	fixed := map[netip.Addr]netip.Addr{webFloatingIP: s.web.ip, balancerFloatingIP: webVIP, idleFloatingIP: idleVIP}
	newPath := func(name string, client, server *netns.NS, to netip.Addr, port uint16, kinds ...workload.Kind) workload.Path {
		// The interval stays far within the rate of the connection log, which could otherwise hide a false line.
		p := workload.Path{Name: name, Client: client, To: netip.AddrPortFrom(to, port), Kinds: kinds, Interval: 200 * time.Millisecond}
		if server != nil {
			p.Servers = []*netns.NS{server}
		}
		return p
	}
	add := func(name string, client, server *netns.NS, to netip.Addr, port uint16, kinds ...workload.Kind) {
		paths = append(paths,
			newPath(name, client, server, to, port, kinds...),
			newPath(name+", IPv6", client, server, twin(cmp.Or(fixed[to], to)), port, kinds...))
	}
	consumer, web, database, appliance := s.consumer.NS, s.web.NS, s.database.NS, s.appliance.NS

	add("neighbour", consumer, web, s.web.ip, portAllowed, withBulk...)
	add("routed", consumer, database, s.database.ip, portAllowed, usual...)
	add("SNAT", consumer, s.upstream, internet, portAllowed, withBulk...)
	add("LAN", consumer, s.lanHost, lanHostIP, portAllowed, usual...)
	add("floating IP", s.upstream, web, webFloatingIP, portAllowed, usual...)
	add("balancer from outside", s.upstream, web, balancerFloatingIP, portBalanced, usual...)
	add("balancer from its network", consumer, web, webVIP, portBalanced, usual...)
	add("balancer from another network", database, web, webVIP, portBalanced, usual...)
	add("balancer of the database", consumer, database, databaseVIP, portBalanced, usual...)
	add("provider network", appliance, s.providerHost, providerHostIP, portAllowed, usual...)

	// New connections cost the most CPU time, so each family has one path of them.
	for _, p := range []workload.Path{
		newPath("SNAT", consumer, s.upstream, internet, portOpening, workload.Opening),
		newPath("neighbour, IPv6", consumer, web, twin(s.web.ip), portOpening, workload.Opening),
	} {
		p.Interval = 50 * time.Millisecond
		paths = append(paths, p)
	}

	add("floating IP", s.upstream, web, webFloatingIP, portDenied, denied...)
	add("neighbour", web, consumer, s.consumer.ip, portDenied, denied...)
	add("neighbour", consumer, web, s.web.ip, portRevoked, revoked...)
	add("provider network", s.providerHost, appliance, s.appliance.ip, portRevoked, revoked...)

	add("LAN", consumer, s.lanHost, deadHostIP, portAllowed, workload.SilentHosts)
	add("floating IP", s.narrowClient, web, webFloatingIP, portAllowed, workload.PathMTU)
	add("idle floating IP", s.upstream, consumer, idleFloatingIP, portBalanced, workload.Connect)
	add("tunnel network", consumer, nil, s.consumer.ip, 0, workload.DHCP)
	add("provider network", appliance, nil, s.appliance.ip, 0, workload.DHCP)
	// No router fragments IPv6.
	return append(paths, newPath("floating IP", s.upstream, web, webFloatingIP, portAllowed, workload.FullSize))
}
