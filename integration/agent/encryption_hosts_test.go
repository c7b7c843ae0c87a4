package agent

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
)

// These tests give the hosts the marks, routing rules and forwarding of other software.

// markPackets makes Linux route each packet of the host a second time, as mesh VPNs do.
const markPackets = `nft 'table inet site { chain c { type route hook output priority mangle; meta mark set 0x40; }; }'`

// expectTunnel checks whether the VMs of a tenant reach each other, and that the cables show no plaintext either way.
func (c *cables) expectTunnel(t tenant, works bool, when string) {
	c.s.T.Helper()
	for from, to := range map[*lab.Host]netip.Addr{t.vm1: vm2IP, t.vm2: vm1IP} {
		limit := time.Second
		if works {
			limit = timeout
		}
		if err := probe.Ping(c.s.Within(limit), from.NS, to); (err == nil) != works {
			c.s.T.Errorf("%s, %s reaches %s: %t, want %t", when, from.Name, to, err == nil, works)
		}
	}
	c.expectEncrypted(when)
}

func TestEncryptionHoldsBesideMarksAndRoutingRules(t *testing.T) {
	t.Parallel()
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2})
	for _, node := range s.Nodes() {
		s.Shell(node, "ip route add 10.0.0.0/24 dev eth0 table 100")
	}
	s.Shell(w1, markPackets)
	s.Shell(w2, "ip rule add pref 5 to 10.0.0.0/24 table 100")
	before := s.Shell(w2, "ip rule")
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)

	pings := s.pingAcross(red.vm1, vm2IP)
	// kvnet can precede neither rule, but only the second takes the tunnel's packets.
	s.Shell(w1, "ip rule add pref 1 to 198.51.100.0/24 table main; ip rule add pref 0 to 10.0.0.0/24 table 100")
	s.setEncryption(true)
	s.waitEncryptionFinding("node w1", "ip rule", "priority 0")
	s.Shell(w1, "ip rule del pref 0 table 100")
	s.waitEncryption(model.EncryptionRequire, 0)
	s.waitResponse("/kvnet/v1/check", `"encryptionStep":"require"`)
	c := s.watchCables()
	c.expectTunnel(red, true, "beside an existing mark and rule")
	s.Shell(w2, markPackets)
	c.expectTunnel(red, true, "beside a new mark")
	s.expectAllAnswered(pings)

	// The first of these rules takes a packet's first route, and the other its second.
	s.testPackets = true
	for _, selector := range []string{"to 10.0.0.0/24", "fwmark 0x40"} {
		s.Shell(w1, "ip rule add table 100 "+selector)
		c.expectTunnel(red, false, "behind the rule "+selector)
		s.NoError(testsite.Contains(s.waitFindings("is blocked", 1)[0].Cure, "ip rule", "above 8"))
		s.Shell(w1, "ip rule del table 100; ip rule add pref 9 table 100 "+selector)
		c.expectTunnel(red, true, "in front of the rule "+selector)
	}

	s.Shell(w2, "nft -s list table inet kvnet-wg >$OVS_RUNDIR/saved.nft")
	s.setEncryption(false)
	s.waitEncryption(model.EncryptionOff, 0)
	if got := s.Shell(w2, "ip rule"); got != before {
		t.Errorf("the host has the rules:\n%s\nand before:\n%s", got, before)
	}

	// A saved firewall has the table that drops plaintext.
	s.Shell(w2, "nft -f $OVS_RUNDIR/saved.nft")
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
}

func TestEncryptionLeavesAHostReachableWhoseVPNRestarts(t *testing.T) {
	harness.Long(t)
	s, red, c := newEncryptedSite(t)
	// wg-quick has these rules for AllowedIPs=0.0.0.0/0. It relies on Linux to put the second before the first.
	const vpnRules = "ip rule %[1]s not fwmark 51820 table 51820; ip rule %[1]s table main suppress_prefixlength 0"
	s.Shell(w1, "ip link add vpn up type dummy; ip route add default dev vpn table 51820")
	for range 4 {
		s.Shell(w1, fmt.Sprintf(vpnRules, "add"))
		time.Sleep(4 * time.Second) // more than a round of the agent
		s.NoError(probe.Ping(s.Within(timeout), s.Node(w1).NS, netip.MustParseAddr(lab.ServerIP)))
		c.expectTunnel(red, false, "while the VPN is up")
		s.Shell(w1, fmt.Sprintf(vpnRules, "del"))
		c.expectTunnel(red, true, "while the VPN is down")
	}
}

func TestEncryptionKeepsDecryptedPacketsOnAHostWhoseAddressChanges(t *testing.T) {
	t.Parallel()
	s, red, c := newEncryptedSite(t)
	s.Agents[w1].Kill() // it would correct the endpoint
	// The neighbour entry stands for the next holder of the former address.
	s.Shell(w2, `sysctl -qw net.ipv4.ip_forward=1
		ip address flush dev eth0; ip address add 10.0.0.112/24 dev eth0
		ip neighbour replace 10.0.0.12 lladdr 02:00:00:00:00:01 dev eth0
		nft 'table ip test { counter decrypted {}; chain c { type filter hook prerouting priority raw; iifname kvnet-wg ip daddr 10.0.0.12 ip length 128 counter name decrypted; }; }'`)
	s.WaitOutput(w1, "wg show kvnet-wg endpoints", "10.0.0.112:")
	sendToFormerAddress := func(when string) {
		t.Helper()
		s.Shell(w2, "nft reset counter ip test decrypted")
		s.sendUDP(s.Node(w1).NS, "10.0.0.12:4789", make([]byte, 100))
		s.WaitOutput(w2, "nft list counter ip test decrypted", "packets 1 ")
		c.expectEncrypted(when)
	}
	sendToFormerAddress("with the former dataIp")
	s.Shell(w2, "ip route add unreachable 10.0.0.12")
	sendToFormerAddress("without a route to it")

	s.setDataIP(w2, "10.0.0.112")
	s.WaitOutput(w2, "nft list table inet kvnet-wg", "10.0.0.112")
	sendToFormerAddress("with the new dataIp")
	s.Agents[w1].Start()
	c.expectTunnel(red, true, "when the peer knows it")
}

func TestEncryptionLetsAGuestsOwnTunnelThroughTheNodeEgress(t *testing.T) {
	t.Parallel()
	needWireGuard(t)
	s, _ := newEgressSite(t)
	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	red := s.tenants[0]
	remote := netip.AddrPortFrom(internet, 4789)
	receiver := s.listenUDP(s.outside(), remote)
	for _, vm := range []*lab.Host{red.vm1, red.vm2} {
		s.requireSource(red, vm)
		s.sendUDP(vm.NS, remote.String(), s.vxlanToVM2(red, "from a guest"))
		_, err := receiver.Read(make([]byte, 1500))
		s.NoError(err)
	}
}
