package tenants

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/southbound/flow"
)

// runArrivalCases checks which connections a member's worker records, and that it needs no others.
func (s *site) runArrivalCases() {
	for i, c := range []struct {
		name string
		test func(*site, *arrivalClients)
	}{
		{"only clients that workers route to are recorded", onlyRoutedClientsAreRecorded},
		{"recorded and other connections survive a migration", arrivalsSurviveMigration},
		{"recorded and other connections end after a migration", arrivalsEndAfterMigration},
		{"recorded and other connections survive a change of routes", arrivalsSurviveRouteChanges},
		{"recorded and other clients can refuse a member's connection", clientsRefuseMember},
	} {
		s.run(c.name, i == 0 && !s.IPv6, func(s *site) {
			s.run("tunnels", true, func(s *site) { c.test(s, s.addArrivalClients(s.newBalancer("red", layoutPair{vxlan, geneveBrInt}))) })
			s.run("preserved addresses", false, func(s *site) {
				b := s.newBalancer("red", layoutPair{vxlanOnBrInt, vxlan})
				b.body["preserveClientAddress"] = true
				c.test(s, s.addArrivalClients(b))
			})
		})
	}
}

// arrivalClients is a load balancer with one member, and a client of each kind.
type arrivalClients struct {
	*balancer
	member    *mobileVM
	outside   *host
	public    netip.Addr // where that reaches the load balancer
	neighbour *host      // in the member's network
	hop       *host      // it sends from an address behind route
	behind    netip.Addr
	route     object
}

func (s *site) addArrivalClients(b *balancer) *arrivalClients {
	prefix, behind := widePrefix, inWidePrefix
	if s.IPv6 {
		prefix, behind = "2001:db8:77::/48", netip.MustParseAddr("2001:db8:77::5")
	}
	c := &arrivalClients{
		balancer:  b,
		member:    s.addMobile(b.members, w1, 21),
		outside:   s.addExternalMachine(),
		neighbour: s.AddVM("peer", b.members, w2, 12),
		hop:       s.AddVM("hop", b.clients, w2, 11, testsite.Allowed(prefix)),
		behind:    behind,
	}
	c.public = s.publishBalancer(b, c.outside)
	c.route = staticRoute(prefix, c.hop.Addr)
	if s.IPv6 { // a tentative address cannot be a route's source
		s.RunIP(c.hop, "addr", "add", testsite.HostPrefix(behind), "dev", "lo", "nodad")
	} else {
		s.AddBehind(c.hop, behind)
	}
	s.RunIP(c.hop, "route", "add", b.members.Prefix(), "via", b.clients.Address(1).String(), "src", behind.String())
	s.setRoutesWith(c)
	b.withWorkloadRule()
	s.setMembers(b, c.member.host)
	return c
}

// setRoutesWith sets the route to the hop, and some more. It ignores the warning that IPv6 is not routed from outside.
func (s *site) setRoutesWith(c *arrivalClients, more ...object) {
	s.T.Helper()
	if r := s.putRoutes(c.Tenant, append(more, c.route)...); r.Status/100 != 2 {
		s.T.Fatalf("routes: %d %s", r.Status, r.Body)
	}
	s.Settle()
}

func (c *arrivalClients) defaultRoute() object {
	return staticRoute(netip.PrefixFrom(c.behind, 0).Masked().String(), c.hop.Addr)
}

// paths lead to a port of the load balancer, and to the member's port behind it.
func (c *arrivalClients) paths(balanced, direct uint16) []tcpPath {
	return []tcpPath{
		{c.outside, netip.AddrPortFrom(c.public, balanced)},
		{c.neighbour, c.at(balanced)},
		{c.hop, c.at(balanced)},
		{c.hop, netip.AddrPortFrom(c.member.Addr, direct)},
	}
}

var zoneOfRule = regexp.MustCompile(`zone=\d+`)

// arrivalEntries returns the entries of the zone in which a worker looks up a member's responses.
func (s *site) arrivalEntries(member *host) string {
	s.T.Helper()
	node := s.Node(member.Worker)
	rules, err := node.Ofctl(s.Ctx, nil, "dump-flows", lab.BrTun, fmt.Sprint("table=", flow.TableRouteMember))
	s.NoError(err)
	zone := zoneOfRule.FindString(rules)
	if zone == "" {
		s.T.Fatalf("%s looks up no response: %s", member.Worker, rules)
	}
	entries, err := node.Appctl(s.Ctx, "dpctl/dump-conntrack", zone)
	s.NoError(err)
	return entries
}

func onlyRoutedClientsAreRecorded(s *site, c *arrivalClients) {
	recorded := map[*host]bool{c.outside: false, c.hop: true, c.neighbour: c.body["preserveClientAddress"] == true}
	for _, path := range c.paths(testsite.TCPPort, testsite.TCPPort) {
		seen := s.hold(path.from, s.newSourcePort(), path.to).Seen
		if path.from == c.hop && seen.Addr() != c.behind {
			s.T.Errorf("%s: the member sees %s, want %s", path, seen.Addr(), c.behind)
		}
		entries := s.arrivalEntries(c.member.host)
		if got := strings.Contains(entries, fmt.Sprintf("sport=%d,", seen.Port())); got != recorded[path.from] {
			s.T.Errorf("%s: recorded is %t, want %t:\n%s", path, got, recorded[path.from], entries)
		}
	}
}

func arrivalsSurviveMigration(s *site, c *arrivalClients) {
	for _, path := range c.paths(balancedWorkloadPort, workloadPort) {
		s.run(path.String(), true, func(s *site) {
			s.expectSurvival(hosts{path.from}, path.to, c.member.host, func() { s.migrate(c.member, otherWorker(c.member)) })
		})
	}
}

func arrivalsEndAfterMigration(s *site, c *arrivalClients) {
	s.beginMigration(c.member, w2)
	s.expectCleanEnds(c.paths(testsite.TCPPort, testsite.TCPPort), func() { s.finishMigration(c.member, w2) })
}

// A default route makes the worker record all clients, and so also connections that are open by then.
func arrivalsSurviveRouteChanges(s *site, c *arrivalClients) {
	for _, path := range c.paths(balancedWorkloadPort, workloadPort) {
		changes := [][]object{{c.defaultRoute()}, nil}
		s.expectSurvival(hosts{path.from}, path.to, c.member.host, func() {
			s.setRoutesWith(c, changes[0]...)
			changes = changes[1:]
		})
	}
}

// All ports of the member are served, so the refusals arrive at one.
func clientsRefuseMember(s *site, c *arrivalClients) {
	s.writeBalancer(c.balancer, object{"rules": []object{{"protocol": "TCP", "portRangeMin": 1, "portRangeMax": 65535}}})
	for _, more := range [][]object{nil, {c.defaultRoute()}} {
		s.setRoutesWith(c, more...)
		for _, ip := range []netip.Addr{c.behind, c.outside.Addr} {
			if _, err := probe.OpenTCP(s.Within(timeout), c.member.NS, netip.AddrPortFrom(ip, 1)); !errors.Is(err, syscall.ECONNREFUSED) {
				s.T.Errorf("to %s with the further routes %v: %v, want a refusal", ip, more, err)
			}
		}
	}
}
