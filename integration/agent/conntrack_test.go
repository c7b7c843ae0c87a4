package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/southbound/flow"
)

const (
	gw2 = "gw2"
	// zoneLimits prints how many zones have a limit.
	zoneLimits = "echo limits=$(ovs-appctl dpctl/ct-get-limits | grep -c zone=)."
)

func (s *site) drain(gateway string) {
	s.T.Helper()
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/gateways/"+gateway+"/drain", nil)
}

func (s *site) undrain(gateway string) {
	s.T.Helper()
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/gateways/"+gateway+"/undrain", nil)
}

// waitEmptyZones waits until a gateway has the markers of n zones.
func (s *site) waitEmptyZones(gateway string, n int) {
	s.T.Helper()
	s.WaitOutput(gateway, fmt.Sprintf("echo markers=$(ovs-ofctl -O OpenFlow13 dump-flows br-int table=%d | grep -c metadata).", flow.TableGwEmptyZones), fmt.Sprintf("markers=%d.", n))
}

func (s *site) waitEntries(node, pattern string, want bool) {
	s.T.Helper()
	s.WaitOutput(node, "ovs-appctl dpctl/dump-conntrack | grep -q '"+pattern+"' && echo true || echo false", fmt.Sprint(want))
}

func TestConntrackIsFlushedWhereARouterLeavesAndNotWhereItComes(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Gateways: 2, Workers: 2}, 1)
	s.waitComplete(s.Nodes()...)
	s.drain(gw2)
	tenant := s.addTenant(1)
	s.addRouter(tenant)
	s.undrain(gw2)
	service := harness.ServeTCP(t, s.Lab.Host(lab.External).NS, netip.AddrPortFrom(internet, 80))
	connection, err := probe.OpenTCP(s.Within(timeout), tenant.vm1.NS, service.Address)
	s.NoError(err)
	defer connection.Close()
	const (
		ofRouter = "^tcp.*zone=1,"
		// canary is a TCP SYN from 192.0.2.200. Its entry shows whether a zone was flushed.
		canary = "020000000002020000000001" + "0800" + "45000028000000004006f53ec00002c8c00002c9" + "00010002000000000000000050020000" + "2a4e0000"
	)

	for _, move := range [][2]string{{gw1, gw2}, {gw2, gw1}} {
		from, to := move[0], move[1]
		s.waitEntries(from, ofRouter, true)
		s.waitEmptyZones(to, 3)
		s.Shell(to, "ovs-ofctl -O OpenFlow13 packet-out br-int 'in_port=controller packet="+canary+" actions=ct(commit,zone=1)'")
		s.waitEntries(to, "192.0.2.200", true)
		s.NoError(errors.Join(s.Server.Kill(), s.Server.Start(s.Ctx)))
		s.waitComplete(s.Nodes()...)

		s.drain(from)
		s.NoError(connection.Echo("on "+to, timeout))
		s.waitEntries(from, ofRouter, false)
		if !strings.Contains(s.Shell(to, "ovs-appctl dpctl/dump-conntrack zone=1"), "192.0.2.200") {
			t.Errorf("the takeover has flushed the zone on %s", to)
		}
		s.undrain(from)
	}
}

func TestConntrackEntriesOfADeletedNetworkAreFlushed(t *testing.T) {
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Workers: 2}, 1)
	s.dualStack = true
	s.waitComplete(s.Nodes()...)
	entry := func(f model.Family, segment int) string {
		return fmt.Sprintf("dst=%s,sport=[0-9]*,dport=%d)", inFamily(f, vm2IP), 80+segment)
	}
	for segment := 1; segment <= 2; segment++ {
		tenant := s.addTenant(segment)
		for _, f := range model.Families {
			service := harness.ServeTCP(t, tenant.vm2.NS, netip.AddrPortFrom(inFamily(f, vm2IP), uint16(80+segment)))
			connection, err := probe.OpenTCP(s.Within(timeout), tenant.vm1.NS, service.Address)
			s.NoError(err)
			defer connection.Close()
			s.waitEntries(w1, entry(f, segment), true)
		}
	}
	s.Delete("network", "net1")
	for _, worker := range s.Nodes() {
		for _, f := range model.Families {
			s.waitEntries(worker, entry(f, 1), false)
			s.waitEntries(worker, entry(f, 2), true)
		}
	}
}

// sysctl reads a number of net.netfilter on a node.
func (s *site) sysctl(node, name string) (n int) {
	s.T.Helper()
	s.NoError(s.Node(node).NS.Do(func() error {
		text, err := os.ReadFile("/proc/sys/net/netfilter/" + name)
		if err == nil {
			n, err = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		return err
	}))
	return n
}

// serveSilently accepts connections, and closes each after its client.
func (s *site) serveSilently(ns *netns.NS, address string) {
	var l net.Listener
	s.NoError(ns.Bind(func() (err error) { l, err = net.Listen("tcp", address); return err }))
	s.T.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.CopyN(io.Discard, conn, 1)
				_ = conn.Close()
			}()
		}
	}()
}

// flood tries to open connections as fast as it can, and hands over those that succeed. It ends early once
// many have timed out. A shorter timeout would reset connections that an emulated machine is about to accept.
func flood(ctx context.Context, ns *netns.NS, address string, attempts int64, opened func(net.Conn)) {
	const timeout, maxFailed = 3 * time.Second, 256
	var tried, failed atomic.Int64
	var clients sync.WaitGroup
	for range 32 {
		clients.Go(func() {
			_ = ns.Do(func() error { // the caller checks how many were opened
				for tried.Add(1) <= attempts && failed.Load() < maxFailed && ctx.Err() == nil {
					if conn, err := net.DialTimeout("tcp", address, timeout); err == nil {
						opened(conn)
					} else {
						failed.Add(1)
					}
				}
				return nil
			})
		})
	}
	clients.Wait()
}

func TestAConntrackFloodLeavesRoomInTheKernelsTable(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath, testenv.RealClock) // a flood never waits, and so would stop a virtual clock
	t.Run("IPv4", func(t *testing.T) { floodKernelTable(t, model.IPv4) })
	t.Run("IPv6", func(t *testing.T) { floodKernelTable(t, model.IPv6) })
}

// waitFinding waits until kvnet check has a text.
func (s *site) waitFinding(want string) {
	s.T.Helper()
	s.Eventually("a finding of kvnet check", func() error {
		_, body, err := s.Server.Do(s.Ctx, http.MethodGet, "/kvnet/v1/check", nil)
		return errors.Join(err, testsite.Contains(string(body), want))
	})
}

func floodKernelTable(t *testing.T, family model.Family) {
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.dualStack = family == model.IPv6
	s.setTableSize(2000)
	s.NoError(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1 << 16, Max: 1 << 16}))
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	greedy, other := s.addTenant(1), s.addTenant(2)
	table := s.sysctl(w1, "nf_conntrack_max")
	share := table / 5
	for _, a := range s.Agents {
		a.WaitPage("/metrics", fmt.Sprintf(`zone="49153"} %d`, share))
	}
	ofTenant := harness.ServeTCP(t, other.vm2.NS, netip.AddrPortFrom(inFamily(family, vm2IP), 80))
	ofHost := harness.ServeTCP(t, s.Node(w2).NS, netip.MustParseAddrPort("10.0.0.12:80"))
	s.serveSilently(greedy.vm2.NS, ofTenant.Address.String())
	// With the openvswitch module every namespace tracks its connections, so the guests' own tables would fill too.
	for _, ns := range []*netns.NS{greedy.vm1.NS, greedy.vm2.NS} {
		s.NoError(ns.Do(func() error {
			return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_time_wait", []byte("0"), 0)
		}))
	}

	run := func(kind string, opened func(net.Conn)) {
		t.Helper()
		var count atomic.Int64
		done := make(chan struct{})
		go func() {
			defer close(done)
			flood(s.Ctx, greedy.vm1.NS, ofTenant.Address.String(), int64(table+share), func(c net.Conn) { count.Add(1); opened(c) })
		}()
		peak := 0
		for flooding := true; flooding; {
			select {
			case <-done:
				flooding = false
			case <-time.After(250 * time.Millisecond):
			}
			if peak = max(peak, s.sysctl(w1, "nf_conntrack_count"), s.sysctl(w2, "nf_conntrack_count")); peak >= table*9/10 {
				t.Fatalf("%s connections have filled the table: %d of %d entries", kind, peak, table)
			}
			_, errTenant := probe.AskTCP(s.Within(timeout), other.vm1.NS, 0, ofTenant.Address)
			_, errHost := probe.AskTCP(s.Within(timeout), s.Node(w1).NS, 0, ofHost.Address)
			s.NoError(errors.Join(errTenant, errHost))
		}
		t.Logf("%d %s connections; at most %d of %d entries", count.Load(), kind, peak, table)
		if count.Load() < int64(share/2) {
			t.Errorf("too few for a share of %d", share)
		}
	}
	run("short", func(c net.Conn) { _ = c.Close() })
	// Where one worker refuses a connection, the other keeps its SYN for two minutes.
	for _, node := range s.Nodes() {
		s.Shell(node, "ovs-appctl dpctl/flush-conntrack zone=49152")
		s.WaitOutput(node, zoneLimits, "limits=0.")
	}

	held := make(chan net.Conn, 2*table)
	run("long", func(c net.Conn) { held <- c })
	s.WaitOutput(w1, "ovs-vsctl --if-exists get open_vswitch . external_ids:kvnet-agent-problems", fmt.Sprintf("limit of %d entries", share))
	s.waitFinding("beyond which new connections fail; it belongs to network net1")
	s.WaitOutput(w1, zoneLimits, "limits=1.")
	if entries := s.Shell(w1, "ovs-appctl dpctl/dump-conntrack | grep -w dport=4789 || true"); entries != "" {
		t.Errorf("tunnel packets have left entries in the host's zone:\n%s", entries)
	}

	// An agent that stops leaves the share as a limit, and the next one removes it.
	a := s.Agents[w1]
	s.NoError(errors.Join(a.Cmd.Process.Signal(syscall.SIGTERM), a.Cmd.Wait()))
	s.WaitOutput(w1, "ovs-appctl dpctl/ct-get-limits", fmt.Sprintf("limit=%d,", share))
	for len(held) > 0 {
		_ = (<-held).Close()
	}
	a.Start()
	for _, node := range s.Nodes() {
		s.WaitOutput(node, zoneLimits, "limits=0.")
	}
	conn, err := greedy.vm1.NS.Dial(s.Within(timeout), "tcp", ofTenant.Address.String())
	s.NoError(err)
	s.NoError(conn.Close())
}
