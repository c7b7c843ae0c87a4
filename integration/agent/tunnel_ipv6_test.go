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
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

func TestTunnelsOverIPv6CarryFullPacketsFromTheDataIP(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}.IPv6Only(), 0)
	s.waitComplete(s.Nodes()...)
	s.Create(s.Ctx, "security-group", testbed.GroupBody("all", testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"}))
	const mtu, headers = 1430, 20 + 8
	clients, echo := map[model.NetworkType]*lab.Host{}, netip.AddrPortFrom(vm2IP, 7)
	expectEcho := func(kind model.NetworkType) {
		t.Helper()
		if err := probe.AskUDPAtLength(s.Within(timeout), clients[kind].NS, echo, mtu-headers); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
	}
	for i, kind := range []model.NetworkType{model.NetworkVXLAN, model.NetworkGENEVE, model.NetworkGRE} {
		red, n := tenant{segment: i + 1}, tenantNetwork(strings.ToLower(string(kind)), i+1)
		n.Type, n.MTU = kind, mtu
		s.Create(s.Ctx, "network", n.Body())
		addVM := func(number int, worker string, ip netip.Addr) *lab.Host {
			c := n.Guest(fmt.Sprint(n.ID, number), red.mac(number), ip.String())
			c.MTU = mtu
			return s.AddGuest(n, worker, c, "all")
		}
		clients[kind] = addVM(1, w1, vm1IP)
		harness.ServeUDP(t, addVM(2, w2, vm2IP).NS, echo)
		expectEcho(kind)
	}
	s.expectTunnelFamily(model.IPv6)
	s.testPackets = true
	s.waitFindings("tunnel", 0)
	s.waitFindings("is blocked", 0)

	if !ovs.InKernel() {
		return // the userspace datapath of Open vSwitch 3.1 ignores an IPv6 local_ip
	}
	// As with SLAAC, the host gets an address that it prefers to its dataIp.
	s.Shell(w1, fmt.Sprintf("ip address add 2001:db8:f1::13/64 dev %s nodad", lab.DataInterface()))
	s.NoError(testsite.Contains(s.Shell(w1, "ip route get 2001:db8:f1::12"), "src 2001:db8:f1::13"))
	expectEcho(model.NetworkVXLAN)
	expectEcho(model.NetworkGENEVE)
	s.waitFindings("come from neither its dataIp", 1) // so does the kernel's ip6gre device
}

func TestTunnelsOverIPv6LeaveOutAGatewayWithIPv4AndNameIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, twoGateways.IPv6Only(), 0)
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	router, err := s.Router(s.Ctx, "router")
	s.NoError(err)
	s.setDataIP(router.Gateway, "10.0.0.3")
	s.Eventually("the router leaves", func() error {
		now, err := s.Router(s.Ctx, "router")
		if err == nil && (now.Gateway == router.Gateway || now.Gateway == "") {
			err = fmt.Errorf("it is on %q", now.Gateway)
		}
		return err
	})
	s.WaitInstalled(s.Ctx)
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, internet))
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.NoError(testsite.Contains(fmt.Sprint(s.waitFindings("--tunnel-family=ipv4", 1)), router.Gateway))

	// A forgotten flag ends no tunnel.
	s.Must(s.Ctx, http.MethodDelete, server.NodePath+"/"+router.Gateway, nil)
	s.NoError(testbed.SetTunnelFamily(s.Ctx, s.Servers, model.IPv4))
	s.waitComplete(s.Workers...)
	s.addTenant(2)
}

func TestTunnelsOverIPv6FailOverAsFastAsOverIPv4(t *testing.T) {
	testenv.Need(t, testenv.VirtualClock) // it compares times, which needs the virtual clock
	testenv.Alone(t)
	gaps := map[model.Family][]time.Duration{}
	for _, f := range model.Families {
		t.Run(f.String(), func(t *testing.T) {
			s := newSite(t, lab.BareConfig{Gateways: 2, Workers: 2, Management: f, Tunnels: f}, 0)
			s.waitComplete(s.Nodes()...)
			red := s.addTenant(1)
			s.addRouter(red)
			gaps[f] = []time.Duration{s.failoverGap(red, s.unplug), s.failoverGap(red, s.cutTunnels)}
			t.Logf("pings pause for %s after the gateway's death, and for %s after that of its tunnels", gaps[f][0], gaps[f][1])
		})
	}
	const bfdInterval = 100 * time.Millisecond // a cut falls anywhere between two packets
	for i := range min(len(gaps[model.IPv4]), len(gaps[model.IPv6])) {
		if gaps[model.IPv6][i] > gaps[model.IPv4][i]+2*bfdInterval {
			t.Errorf("pings pause for %s with IPv6, and for %s with IPv4", gaps[model.IPv6][i], gaps[model.IPv4][i])
		}
	}
}

// failoverGap cuts the router's gateway off, and returns the longest pause of a VM's pings to the outside.
func (s *site) failoverGap(t tenant, cut func(node string) (repair func())) time.Duration {
	s.T.Helper()
	time.Sleep(30 * time.Second) // both gateways are eligible again
	router, err := s.Router(s.Ctx, "router")
	s.NoError(err)
	pings, err := probe.StartPing(t.vm1.NS, internet, 10*time.Millisecond)
	s.NoError(err)
	time.Sleep(100 * time.Millisecond)
	defer cut(router.Gateway)()
	s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, internet))
	time.Sleep(100 * time.Millisecond)
	return pings.Stop().LongestGap
}

func (s *site) unplug(node string) (repair func()) {
	s.NoError(s.Node(node).Unplug(s.Ctx))
	return func() { s.NoError(s.Node(node).Plug(s.Ctx)) }
}

func (s *site) cutTunnels(node string) (repair func()) {
	fabric, port := s.Bare.Bare.Flat().Underlay(node)
	s.NoError(fabric.IP(s.Ctx, "link", "set", port, "down"))
	return func() { s.NoError(fabric.IP(s.Ctx, "link", "set", port, "up")) }
}

func TestEncryptionOverIPv6LeaksNothing(t *testing.T) {
	t.Parallel()
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}.IPv6Only())
	s.StartAgentsOn(s.Nodes(), "--tunnel-filter=false")
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	tap := s.wiretap(red)
	tap.expect(true)
	const routing = "ip -6 rule; ip -6 route show table all | grep 8186 || true; ip link show type wireguard"
	before := s.Shell(w2, routing)
	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	c := s.watchCables()
	tap.expect(false)
	s.Shell(w1, markPackets)
	c.expectTunnel(red, true, "beside a mark")
	s.Shell(w1, "ip address add 2001:db8:f1::13/64 dev eth0 nodad")
	c.expectTunnel(red, true, "beside a preferred address")

	a := s.Agents[w2]
	const loseRules6 = "while ip -6 rule del table 8186 2>/dev/null; do :; done; ip -6 route flush table 8186"
	reject := strings.Replace(dropIn("inet", "input", "udp dport 4789"), " drop", " reject", 1)
	for _, damage := range []string{loseRules6, loseTable, loseLink + "; " + loseTable, reject} {
		a.Kill()
		s.Shell(w2, damage)
		s.sendUDP(red.vm2.NS, vm1IP.String()+":9", []byte("a tenant's secret"))
		s.sendUDP(red.vm1.NS, vm2IP.String()+":9", []byte("a tenant's secret"))
		ovs.WaitForUpcalls()
		s.Shell(w2, "nft add table inet fault; nft delete table inet fault")
		a.Start()
		a.WaitPage("/readyz", "")
		c.expectTunnel(red, true, "after "+damage)
	}

	s.setEncryption(false)
	s.waitEncryption(model.EncryptionOff, 0)
	s.Eventually("the host is as before", func() error {
		if got := s.Shell(w2, routing); got != before {
			return fmt.Errorf("it has:\n%s\nand before:\n%s", got, before)
		}
		return nil
	})
	tap.expect(true)
}
