package agent

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// A move of the tunnels to the other family may pause the traffic for so long.
const (
	plaintextMoveGap = 500 * time.Millisecond
	encryptedMoveGap = 2 * time.Second
)

func TestTunnelsMoveToIPv6AndBackUnderOpenConnections(t *testing.T) {
	testenv.Need(t, testenv.VirtualClock) // it asserts a loss, which needs the virtual clock
	testenv.Alone(t)
	s := newWireGuardSite(t, twoGateways)
	s.NoError(s.AddDataAddresses(s.Ctx, model.IPv6))
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	var connections []*probe.Connection
	for ns, ip := range map[*netns.NS]netip.Addr{red.vm2.NS: vm2IP, s.Lab.Host(lab.External).NS: internet} {
		c, err := probe.OpenTCP(s.Within(timeout), red.vm1.NS, harness.ServeTCP(t, ns, netip.AddrPortFrom(ip, 80)).Address)
		s.NoError(err)
		defer c.Close()
		connections = append(connections, c)
	}
	moveAndReturn := func(gap time.Duration) {
		for _, f := range []model.Family{model.IPv6, model.IPv4} {
			s.NoError(testbed.SetTunnelFamily(s.Ctx, s.Servers, f))
			time.Sleep(4 * time.Second) // switches and agents connect again
			s.readdressUnderPings(f, gap, red.vm1.NS, vm2IP, internet)
			for _, c := range connections {
				s.NoError(c.Echo("over "+f.String(), timeout))
			}
		}
	}
	moveAndReturn(plaintextMoveGap)

	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	c := s.watchCables()
	moveAndReturn(encryptedMoveGap)
	c.expectEncrypted("through both moves")
}

// readdressUnderPings readdresses the nodes, and reports the pings that this costs.
func (s *site) readdressUnderPings(f model.Family, gap time.Duration, from *netns.NS, targets ...netip.Addr) {
	s.T.Helper()
	const interval = 20 * time.Millisecond
	var streams []*probe.Stream
	for _, to := range targets {
		stream, err := probe.StartPing(from, to, interval)
		s.NoError(err)
		streams = append(streams, stream)
	}
	time.Sleep(100 * time.Millisecond)
	s.readdressNodes(f, gap)
	for i, stream := range streams {
		r := stream.Stop()
		s.T.Logf("the move to %s lost %d of %d pings to %s, with a longest gap of %s", f, len(r.Lost), r.Sent, targets[i], r.LongestGap.Round(time.Millisecond))
		if r.Answered == 0 || r.Err != nil || time.Duration(len(r.Lost))*interval > gap {
			s.T.Errorf("more than %s of the pings to %s are lost: %s", gap, targets[i], r)
		}
	}
}

// readdressNodes gives all nodes their dataIp of a family in one request, and waits until the gap has passed.
func (s *site) readdressNodes(f model.Family, gap time.Duration) {
	s.T.Helper()
	before, err := s.Router(s.Ctx, "router")
	s.NoError(err)
	s.Tunnels = f
	s.NoError(s.Server.Write(s.Ctx, http.MethodPut, server.NodePath, s.NodeBody()))
	time.Sleep(gap + 2*time.Second)
	s.expectTunnelFamily(f)
	after, err := s.Router(s.Ctx, "router")
	s.NoError(err)
	if after.Gateway != before.Gateway {
		s.T.Errorf("the router has moved from %s to %s", before.Gateway, after.Gateway)
	}
}

// expectTunnelFamily checks that no switch or host has anything left of the other family.
func (s *site) expectTunnelFamily(f model.Family) {
	s.T.Helper()
	fields := [...]string{model.IPv4: "tun_dst", model.IPv6: "tun_ipv6_dst"}
	for _, node := range s.Nodes() {
		rules := s.Shell(node, "ovs-ofctl -O OpenFlow13 dump-flows br-tun")
		if !strings.Contains(rules, fields[f]) || strings.Contains(rules, fields[1-f]) {
			s.T.Errorf("the tunnels of %s do not have only %s:\n%s", node, f, rules)
		}
		if options := s.Shell(node, "ovs-vsctl get interface vxlan options"); strings.Contains(options, "csum") != (f == model.IPv6) {
			s.T.Errorf("with %s, the tunnel of %s has the options %s", f, node, options)
		}
		if left := s.Shell(node, fmt.Sprintf("ip %s rule show table 8186", [...]string{model.IPv4: "-6", model.IPv6: "-4"}[f])); left != "" {
			s.T.Errorf("with %s, %s has the routing rules:\n%s", f, node, left)
		}
	}
}
