package agent

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// waitHostEntries waits until the first router has at most some entries in the zone of its host.
func (s *egressSite) waitHostEntries(most int) {
	s.T.Helper()
	s.Eventually("the host's entries of the router", func() error {
		n, err := strconv.Atoi(s.Shell(w1, fmt.Sprintf("conntrack -L -s %s | wc -l", egressNetwork.Address(11))))
		if err == nil && n > most {
			err = fmt.Errorf("it has %d, want at most %d", n, most)
		}
		return err
	})
}

// floodUDP sends one datagram from each of some ports. It pauses for pings, because a switch drops a long burst.
func (s *egressSite) floodUDP(from *netns.NS, to netip.AddrPort, flows int) {
	s.T.Helper()
	const burst = 100
	for first := 0; first < flows; first += burst {
		s.NoError(from.Do(func() error {
			for i := range burst {
				conn, err := net.DialUDP("udp4", &net.UDPAddr{Port: 2000 + first + i}, net.UDPAddrFromAddrPort(to))
				if err != nil {
					return err
				}
				_, _ = conn.Write([]byte("flood")) // a guest's own table may be full
				_ = conn.Close()
			}
			return nil
		}))
		s.NoError(probe.Ping(s.Within(timeout), s.tenants[1].vm1.NS, internet))
	}
}

func TestNodeEgressLeavesPortsToOtherRouters(t *testing.T) {
	testenv.Need(t, testenv.HostSwitch) // the emulated machine's conntrack table is smaller than the port range
	t.Parallel()
	s, _ := newEgressSite(t)
	s.gatherRouters()
	s.Shell(w1, "sysctl -qw net.netfilter.nf_conntrack_udp_timeout=600")
	echo := harness.ServeUDP(t, s.outside(), netip.AddrPortFrom(internet, 7))
	s.floodUDP(s.tenants[0].vm1.NS, echo.Address, 32000)
	s.waitHostEntries(28232/2 + 100)
	for range 20 {
		s.NoError(probe.AskUDP(s.Within(timeout), s.tenants[1].vm1.NS, 0, echo.Address))
	}
	s.waitConnects(s.Node(w1).NS, outsideWeb)
	s.waitFinding("source ports towards " + internet.String() + ", so its new connections there fail; it belongs to router router1")
	s.Shell(w1, `file=$OVS_RUNDIR/saved.nft; { echo flush ruleset; nft list ruleset; } >$file; nft --check -f $file`)

	// The next router with this address starts afresh.
	s.Delete("router", "router1")
	s.waitHostEntries(0)
}

func TestNodeEgressKeepsTheConntrackLimit(t *testing.T) {
	t.Parallel()
	const (
		share    = 300
		attempts = 8 * share // more than the emulated machine's table has
	)
	s, _ := newEgressSite(t, fmt.Sprint("--conntrack-zone-limit=", share))
	s.gatherRouters()
	greedy := s.tenants[0].vm1.NS
	target := netip.AddrPortFrom(internet, 81)
	s.serveSilently(s.outside(), target.String())
	if ovs.InKernel() { // every namespace then tracks its connections
		for _, ns := range []*netns.NS{greedy, s.outside()} {
			s.NoError(ns.Do(func() error {
				return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_time_wait", []byte("0"), 0)
			}))
		}
	}
	othersConnect := func() {
		t.Helper()
		_, errTenant := probe.AskTCP(s.Within(timeout), s.tenants[1].vm1.NS, 0, outsideWeb)
		_, errHost := probe.AskTCP(s.Within(timeout), s.Node(w1).NS, 0, outsideWeb)
		s.NoError(errors.Join(errTenant, errHost))
	}
	s.Shell(w1, "sysctl -qw net.netfilter.nf_conntrack_tcp_timeout_time_wait=600")
	var opened atomic.Int64
	for opened.Load() < 2*share && s.Ctx.Err() == nil {
		flood(s.Ctx, greedy, target.String(), share*2/3, func(c net.Conn) {
			opened.Add(1)
			_ = c.Close()
		})
		othersConnect()
		t.Logf("after %d connections, the host has %d entries", opened.Load(), s.sysctl(w1, "nf_conntrack_count"))
		if !ovs.InKernel() { // its limit counts closed connections, which would end the flood
			s.Shell(w1, "ovs-appctl dpctl/flush-conntrack")
		}
	}
	s.waitHostEntries(share)
	s.floodUDP(greedy, target, attempts)
	othersConnect()
	s.waitHostEntries(share)
	t.Logf("after %d UDP flows, the host has %d entries", attempts, s.sysctl(w1, "nf_conntrack_count"))
}
