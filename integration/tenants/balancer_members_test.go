package tenants

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

func TestBalancerMembers(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t)
	l := layoutPair{vxlan, geneveBrInt}
	for _, family := range []string{"IPv4", "IPv6"} {
		if family == "IPv6" {
			s.overIPv6()
		}
		s.run(family, !s.IPv6, func(s *site) {
			s.run("a new one waits for its first check", true, func(s *site) { newMemberWaits(s, s.newBalancer("red", l)) })
			s.run("one that recovers second keeps its connections", true, func(s *site) { membersRecover(s, s.newBalancer("red", l)) })
			s.run("trace and check name a stopped one", true, func(s *site) { stoppedMemberIsReported(s, s.newBalancer("red", l)) })
			s.run("a migration resets nothing", true, func(s *site) { formerMemberMigrates(s, s.newBalancer("red", l)) })
			s.run("a restart of a switch resets nothing", true, func(s *site) { membersSwitchRestarts(s, s.newBalancer("red", l)) })
		})
	}
}

// newMemberWaits adds a member whose checked port stays closed, as if it were booting or served only other ports.
func newMemberWaits(s *site, b *balancer) {
	const checkedPort, connections = 8080, 24
	client, old, booting := s.AddVM("client", b.clients, w1, 11), s.addMember(b, w1, 21), s.addMember(b, w2, 22)
	harness.ServeTCP(s.T, old.NS, netip.AddrPortFrom(old.Addr, checkedPort))
	b.body["healthCheck"] = object{"type": "TCP", "port": checkedPort, "interval": 1, "timeout": 1, "unhealthyAfter": 100}
	s.setMembers(b, old)
	s.setMembers(b, old, booting)
	s.writeBalancer(b, object{"description": "a later write does not end the wait"})
	for range connections {
		s.memberOf(s.hold(client, 0, b.at(testsite.TCPPort)), old)
	}

	s.writeBalancer(b, object{"healthCheck": refusalCheck(checkedPort), "members": []netip.Addr{booting.Addr}})
	s.awaitMemberState(b, "DOWN")
	s.Settle()
	s.memberOf(s.hold(client, 0, b.at(testsite.TCPPort)), booting)
}

// membersRecover opens connections while all members are DOWN. Then one is UP, and another only passes its checks.
func membersRecover(s *site, b *balancer) {
	const checkedPort, maxTries = 8080, 64
	clients := s.clientsOnEachPath(b)
	recovering, failing, healthy := s.addMember(b, w2, 21), s.addMember(b, w1, 22), s.addMember(b, w2, 23)
	check := refusalCheck(checkedPort)
	check["unhealthyAfter"], check["healthyAfter"] = 1, 100
	b.body["healthCheck"] = check
	s.setMembers(b, recovering, failing)
	s.Eventually("both members are DOWN", func() error {
		if body := s.Request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).Body; strings.Count(body, `"DOWN"`) != 2 {
			return errors.New(body)
		}
		return nil
	})
	s.Settle()
	held := map[*host][]*probe.Connection{}
	for _, client := range clients {
		byMember := map[*host]*probe.Connection{}
		for try := 0; len(byMember) < 2; try++ {
			if try == maxTries {
				s.T.Fatalf("one member gets all connections of %s", client.Name)
			}
			c := s.hold(client, 0, b.at(testsite.TCPPort))
			byMember[s.memberOf(c, recovering, failing)] = c
		}
		for m, c := range byMember {
			held[m] = append(held[m], c)
		}
	}

	for _, m := range (hosts{recovering, healthy}) {
		harness.ServeTCP(s.T, m.NS, netip.AddrPortFrom(m.Addr, checkedPort))
	}
	s.setMembers(b, recovering, failing, healthy)
	for _, c := range held[failing] {
		s.Eventually("the failing member's connection is reset", func() error {
			if err := c.Echo("ping", timeout); !errors.Is(err, syscall.ECONNRESET) {
				return fmt.Errorf("got %w", err)
			}
			return nil
		})
	}
	s.Settle()
	for _, c := range held[recovering] {
		s.NoError(c.Echo("still there", timeout))
	}
	for _, client := range clients {
		s.memberOf(s.hold(client, 0, b.at(testsite.TCPPort)), healthy)
	}
}

func stoppedMemberIsReported(s *site, b *balancer) {
	clients, member := s.clientsOnEachPath(b), s.addMember(b, w2, 21)
	s.UpdatePort(member, object{"deviceId": s.integrationBridgeOf(w2)})
	s.setMembers(b, member)
	s.Unplug(member)
	s.Eventually("check names the member", func() error {
		out, _ := s.Client(s.Server, "check", "--passive").CombinedOutput() // it exits with 1 for a problem
		return testsite.Contains(string(out), member.Addr.String(), fmt.Sprint(b.body["name"]))
	})
	for _, client := range clients {
		for _, service := range []string{fmt.Sprint("tcp=", testsite.TCPPort), fmt.Sprint("udp=", testsite.UDPPort)} {
			s.Eventually("trace shows the refusal", func() error {
				r := s.Request(http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&%s", client.MAC, b.vip, service), nil)
				return testsite.Contains(r.Body, "rejected on", "has no reachable member")
			})
		}
	}
}

// clientsOnEachPath returns clients that the workers and the gateway balance.
func (s *site) clientsOnEachPath(b *balancer) hosts {
	return hosts{s.AddVM("client", b.clients, w1, 11), s.AddVM("insider", b.members, w1, 12)}
}

func formerMemberMigrates(s *site, b *balancer) {
	clients, member := s.clientsOnEachPath(b), s.addMobile(b.members, w2, 21)
	b.withWorkloadRule()
	s.setMembers(b, member.host)
	s.expectSurvival(clients, b.at(balancedWorkloadPort), member.host, func() {
		s.setMembers(b)
		s.migrate(member, otherWorker(member))
		s.setMembers(b, member.host)
	})
}

func membersSwitchRestarts(s *site, b *balancer) {
	testenv.Need(s.T, testenv.KernelDatapath) // the userspace datapath loses its connections at a restart
	clients, member := s.clientsOnEachPath(b), s.addMember(b, w2, 21)
	s.UpdatePort(member, object{"deviceId": s.integrationBridgeOf(w2)})
	b.withWorkloadRule()
	s.setMembers(b, member)
	s.expectSurvival(clients, b.at(balancedWorkloadPort), member, func() {
		s.NoError(errors.Join(s.Node(w2).KillSwitch(), s.Node(w2).StartSwitch(s.Ctx)))
		s.WaitNode(s.Ctx, w2, "COMPLETE", "")
		s.Settle()
	})
}
