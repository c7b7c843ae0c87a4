package tenants

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// TestConntrackFollowsConnections has the cases in which a zone could see only one direction of a connection. Linux
// then finds its packets invalid. The VMs' groups are restrictive, because others would pass such packets.
func TestConntrackFollowsConnections(t *testing.T) {
	t.Parallel()
	for _, variant := range []struct {
		name  string
		short bool
		site  func(*testing.T) *site
	}{
		{"IPv4", true, newRouterSite},
		{"IPv6", ovs.InKernel(), func(t *testing.T) *site { return newRouterSite(t).overIPv6() }},
		{"combined node", false, func(t *testing.T) *site { return newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}) }},
	} {
		t.Run(variant.name, func(t *testing.T) {
			harness.LongUnless(t, variant.short)
			testenv.Prefer(t, testenv.KernelDatapath)
			variant.site(t).runConntrackCases()
		})
	}
}

func (s *site) runConntrackCases() {
	for _, c := range []balancerCase{
		{"both ends can reset, and a port can be used again", endsOnEveryPath},
		{"one source port reaches a member by each of its addresses", onePortForAllAddresses},
		{"connections open while the server migrates", openWhileServerMigrates},
		{"connections open while the client migrates", openWhileClientMigrates},
		{"health checks leave no socket", checksLeaveNoSocket},
	} {
		s.run(c.name, true, func(s *site) {
			s.run("tunnels", true, func(s *site) { c.test(s, s.newBalancer("red", layoutPair{vxlan, geneveBrInt})) })
			s.run("preserved addresses", ovs.InKernel(), func(s *site) {
				b := s.newBalancer("red", layoutPair{vxlanOnBrInt, vxlan})
				b.body["preserveClientAddress"] = true
				c.test(s, b)
			})
			s.run("FLAT", ovs.InKernel(), func(s *site) { c.test(s, s.newBalancer("red", layoutPair{vxlanOnBrInt, flat})) })
		})
	}
	s.runArrivalCases()
}

// tcpPath is a client, and an address at which it reaches a server.
type tcpPath struct {
	from *host
	to   netip.AddrPort
}

func (p tcpPath) String() string {
	return fmt.Sprintf("from %s on %q to %s", p.from.Addr, p.from.Worker, p.to)
}

// onlyTCPPort returns a group that allows only connections to tcpPort, in both directions.
func (s *site) onlyTCPPort() testsite.VMOption {
	var rules []object
	for _, direction := range []string{"ingress", "egress"} {
		rules = append(rules, object{
			"direction": direction, "protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort, "etherType": etherType(s.Upstream.Addr),
		})
	}
	return testsite.InGroups(s.AddGroup(s.NewName("only"), rules...))
}

// pathsToMember makes a VM the only member, and adds clients in both networks on both workers, and outside.
func (s *site) pathsToMember(b *balancer, member *host, group testsite.VMOption) []tcpPath {
	remote := s.addExternalMachine()
	paths := []tcpPath{{member, b.at(testsite.TCPPort)}, {remote, netip.AddrPortFrom(s.publishBalancer(b, remote), testsite.TCPPort)}}
	public := member.Addr
	if !s.IPv6 {
		public = s.floatingIPOf(b.Tenant, member)
	}
	paths = append(paths, tcpPath{remote, netip.AddrPortFrom(public, testsite.TCPPort)})
	for _, n := range []*testsite.Network{b.clients, b.members} {
		for i, worker := range []string{w1, w2} {
			client := s.AddVM("client", n, worker, 11+i, group)
			paths = append(paths, tcpPath{client, b.at(testsite.TCPPort)}, tcpPath{client, netip.AddrPortFrom(member.Addr, testsite.TCPPort)})
		}
	}
	s.setMembers(b, member)
	return paths
}

// publishBalancer returns the address at which an external machine reaches a load balancer.
func (s *site) publishBalancer(b *balancer, remote *host) netip.Addr {
	if !s.IPv6 {
		public, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
		return public
	}
	s.RouteExternal6(b.Tenant)
	s.RunIP(remote, "route", "add", b.members.Prefix(), "via", testsite.IPv6Of(b.SNAT).String())
	return b.vip
}

// expectCleanEnds opens a connection on each path for each of connectionEnds. After an event, it must still work and
// end in that way, and its port must serve for a new connection.
func (s *site) expectCleanEnds(paths []tcpPath, event func()) {
	s.T.Helper()
	var checks []func()
	for _, path := range paths {
		for _, end := range connectionEnds {
			port := s.newSourcePort()
			c := s.hold(path.from, port, path.to)
			checks = append(checks, func() {
				if err := s.endAndReconnect(c, end, path, port); err != nil {
					s.T.Errorf("%s, %s: %v", path, end.name, err)
				}
			})
		}
	}
	s.SendMarkers()
	event()
	for _, check := range checks {
		check()
	}
}

func (s *site) endAndReconnect(c *probe.Connection, end connectionEnd, path tcpPath, port uint16) error {
	if err := c.Echo("still there", timeout); err != nil {
		return err
	}
	// The userspace conntrack finds a reset invalid that directly follows the segment with which it picked up a connection.
	if !ovs.InKernel() {
		if err := c.Echo("again", timeout); err != nil {
			return err
		}
	}
	if err := end.end(s.Within(timeout), c, s.serviceOf(c)); err != nil {
		return err
	}
	ovs.WaitForUpcalls() // or the SYN could overtake the last ACK
	next, err := reconnect(s.Ctx, path.from.NS, port, path.to)
	if err != nil {
		return err
	}
	return errors.Join(next.Echo("ping", timeout), next.Shutdown(s.Within(timeout)))
}

func endsOnEveryPath(s *site, b *balancer) {
	group := s.onlyTCPPort()
	s.expectCleanEnds(s.pathsToMember(b, s.AddVM("member", b.members, w1, 21, group), group), func() {})
}

// A client may choose one source port for two destinations, which are the same to the member. Conntrack still has the
// closed connection to the first.
func onePortForAllAddresses(s *site, b *balancer) {
	testenv.Need(s.T, testenv.KernelDatapath) // a gateway with the userspace datapath remaps no direct connection
	group := s.onlyTCPPort()
	member := s.AddVM("member", b.members, w1, 21, group)
	paths := s.pathsToMember(b, member, group)
	for _, end := range connectionEnds {
		ports := map[*host]uint16{}
		for _, path := range slices.Concat(paths, paths) {
			ports[path.from] = cmp.Or(ports[path.from], s.newSourcePort())
			c, err := reconnect(s.Ctx, path.from.NS, ports[path.from], path.to)
			if err == nil {
				err = s.endAndReconnect(c, end, path, ports[path.from])
			}
			if err != nil {
				s.T.Errorf("%s, %s: %v", path, end.name, err)
			}
			ovs.WaitForUpcalls()
		}
	}
}

// While a VM migrates, which can take minutes, the target gets its requests but not its responses.
func openWhileServerMigrates(s *site, b *balancer) {
	group := s.onlyTCPPort()
	member := s.addMobile(b.members, w1, 21, group)
	paths := s.pathsToMember(b, member.host, group)
	s.beginMigration(member, w2)
	s.expectCleanEnds(paths, func() { s.finishMigration(member, w2) })
}

// The pod of an aborted migration can outlast the start of the next one. Either target may then get the VM.
func TestConnectionsOpenWhileAMemberHasTwoTargets(t *testing.T) {
	t.Parallel()
	const w3 = "w3"
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 3})
	migrate := func(s *site, l layoutPair, aborted, target string) {
		b := s.newBalancer("red", l)
		if l.first == vxlanOnBrInt {
			b.body["preserveClientAddress"] = true
		}
		group := s.onlyTCPPort()
		member := s.addMobile(b.members, w1, 21, group)
		paths := s.pathsToMember(b, member.host, group)
		s.beginMigration(member, aborted)
		s.beginMigration(member, target)
		s.expectCleanEnds(paths, func() {
			s.NoError(member.mobile.Unplug(s.Ctx, s.Node(aborted)))
			s.finishMigration(member, target)
		})
	}
	for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vxlanOnBrInt, vxlan}}) {
		s.run(l.String(), i == 0, func(s *site) {
			s.run("to w3", true, func(s *site) { migrate(s, l, w2, w3) })
			s.run("to w2", false, func(s *site) { migrate(s, l, w3, w2) })
		})
	}
	s.run("IPv6", false, func(s *site) { migrate(s.overIPv6(), layoutPair{vxlan, geneveBrInt}, w2, w3) })
}

func openWhileClientMigrates(s *site, b *balancer) {
	testenv.Need(s.T, testenv.KernelDatapath) // the userspace conntrack takes no SYN for the entry that stays on the member's worker
	group := s.onlyTCPPort()
	member := s.AddVM("member", b.members, w2, 21, group)
	s.setMembers(b, member)
	for _, n := range []*testsite.Network{b.clients, b.members} {
		client := s.addMobile(n, w1, 11, group)
		paths := []tcpPath{{client.host, b.at(testsite.TCPPort)}, {client.host, netip.AddrPortFrom(member.Addr, testsite.TCPPort)}}
		s.beginMigration(client, w2)
		s.expectCleanEnds(paths, func() { s.finishMigration(client, w2) })
	}
}

// A socket that is left fails a later check from the same source port.
func checksLeaveNoSocket(s *site, b *balancer) {
	const checks = 3
	member := s.AddVM("member", b.members, w1, 21, s.onlyTCPPort())
	b.body["healthCheck"] = refusalCheck(testsite.TCPPort)
	s.setMembers(b, member)
	s.Eventually("the member passes its checks", func() error {
		body := s.Request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).Body
		if len(member.Service.Peers()) < checks || !strings.Contains(body, `"UP"`) {
			return errors.New(body)
		}
		return nil
	})
	// The first check can precede the rules for its response, and leave a half-open socket.
	s.Eventually("the member has no socket between two checks", func() error {
		if sockets := s.Output(member, "ss", "-Htn", "state", "connected", "exclude", "syn-recv"); sockets != "" {
			return errors.New(sockets)
		}
		return nil
	})
}
