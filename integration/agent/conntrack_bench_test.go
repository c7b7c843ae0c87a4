package agent

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

func needKernel(t testing.TB) {
	t.Helper()
	if !ovs.InKernel() {
		t.Skip("needs the kernel datapath: make bench-conntrack")
	}
}

func checkRatio(t testing.TB, what string, loaded, base time.Duration, goal float64) {
	t.Helper()
	ratio := float64(loaded) / float64(base)
	t.Logf("%s: %v against %v, ratio %.2f, goal %.1f", what, loaded, base, ratio, goal)
	if ratio > goal {
		t.Error("the goal is missed")
	}
}

// openUDP sends a datagram to each of n ports, and returns the median time for one. The kernel datapath
// tracks a packet within the system call.
func (s *site) openUDP(from *netns.NS, to netip.Addr, firstPort, n int) time.Duration {
	s.T.Helper()
	times := make([]time.Duration, n)
	s.NoError(from.Do(func() error {
		conn, err := net.ListenUDP("udp4", nil)
		if err != nil {
			return err
		}
		defer conn.Close()
		for i := range times {
			began := time.Now()
			if _, err := conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(to, uint16(firstPort+i))); err != nil {
				return err
			}
			times[i] = time.Since(began)
			if firstPort+i < 1100 || n <= 1000 {
				time.Sleep(5 * time.Millisecond) // cached flows are installed, and Linux walks a zone once in a tick
			}
		}
		return nil
	}))
	slices.Sort(times)
	return times[n/2]
}

const keepUDP = "sysctl -qw net.netfilter.nf_conntrack_udp_timeout=3600"

func BenchmarkConntrackNewConnection(b *testing.B) {
	needKernel(b)
	s := newSite(b, lab.BareConfig{Workers: 2}, 1, agentListen)
	s.waitComplete(s.Nodes()...)
	s.Shell(w1, keepUDP)
	s.Shell(w2, keepUDP)
	measure := func(red tenant) time.Duration {
		before := s.sysctl(w1, "nf_conntrack_count")
		s.openUDP(red.vm1.NS, vm2IP, 1024, 6000)
		if n := s.sysctl(w1, "nf_conntrack_count") - before; n < 5900 {
			s.T.Fatalf("the zone has only %d entries", n)
		}
		return s.openUDP(red.vm1.NS, vm2IP, 8000, 200)
	}
	unlimited := measure(s.addTenant(1))
	limited := s.addTenant(2)
	s.StartAgentsOn(s.Nodes(), "--conntrack-zone-limit=30000")
	for _, a := range s.Agents {
		a.WaitPage("/metrics", `zone="49152"} 30000`)
	}
	checkRatio(b, "a new connection in a zone with 6,000 entries, with a limit and without", measure(limited), unlimited, 1.2)
}

func BenchmarkConntrackTakeover(b *testing.B) {
	needKernel(b)
	const routers = 50
	const rest = 10 * time.Second // for the flushes and gratuitous ARP of a move
	s := newSite(b, lab.BareConfig{Gateways: 2}, 1)
	s.waitComplete(s.Nodes()...)
	s.drain(gw2)
	s.Create(s.Ctx, "network", testbed.External.Body())
	for i := 1; i <= routers; i++ {
		n := tenantNetwork(fmt.Sprint("net", i), i)
		s.Create(s.Ctx, "network", n.Body())
		s.Create(s.Ctx, "router", testbed.RouterBody(fmt.Sprint("r", i), fmt.Sprintf("fa:16:3e:01:00:%02x", i), "external", fmt.Sprint("172.16.0.", 100+i), n.ID))
	}
	s.WaitInstalled(s.Ctx)
	s.undrain(gw2)
	// move returns the time from the loss of an uplink until the external network has heard of all SNAT addresses.
	// A drain would move one router at a time.
	move := func(from, to string) time.Duration {
		s.NoError(s.SetLink(s.Ctx, to, lab.IntfExternal, true))
		s.waitComplete(to)
		time.Sleep(rest)
		capture, err := probe.StartCapture(s.Lab.Host(lab.External).NS, "eth0")
		s.NoError(err)
		defer func() { _, _ = capture.Stop() }()
		began := time.Now()
		s.NoError(s.SetLink(s.Ctx, from, lab.IntfExternal, false))
		var last time.Time
		for i := 1; i <= routers; i++ {
			address := netip.AddrFrom4([4]byte{172, 16, 0, byte(100 + i)})
			frames, err := capture.Wait(s.Within(timeout), 1, func(p gopacket.Packet) bool {
				a, ok := probe.ParseARP(p)
				return ok && a.SenderIP == address && a.TargetIP == address
			})
			s.NoError(err)
			if frames[0].Time.After(last) {
				last = frames[0].Time
			}
		}
		return last.Sub(began)
	}
	besideNone := move(gw1, gw2)
	move(gw2, gw1)
	time.Sleep(rest)
	s.Shell(gw2, keepUDP+"\nnft 'add table ip track; add chain ip track out { type filter hook output priority 0; }; add rule ip track out ct state new'")
	s.openUDP(s.Node(gw2).NS, netip.MustParseAddr("127.0.0.1"), 1024, 20000)
	if n := s.sysctl(gw2, "nf_conntrack_count"); n < 20000 {
		b.Fatalf("the table has only %d entries", n)
	}
	checkRatio(b, "a takeover of 50 routers, beside 20,000 entries and beside none", move(gw1, gw2), besideNone, 1.5)
}
