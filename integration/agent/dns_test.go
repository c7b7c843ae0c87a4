package agent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"kvnet/integration/harness"
	"kvnet/integration/internal/dnstest"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
)

// newNamedSite has a tenant with local names and a router, and an agent on w1.
func newNamedSite(t *testing.T) (*site, tenant) {
	t.Helper()
	s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 1, agentListen)
	s.StartAgentsOn([]string{w1})
	s.WaitTLSOnly(w1)
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	dnstest.Serve(t, s.Lab.Host(lab.External).NS, internet)
	s.addNames(red, internet)
	s.waitAgentAnswers(red)
	return s, red
}

func (s *site) addNames(t tenant, dnsServer netip.Addr) {
	s.T.Helper()
	n := tenantNetwork(fmt.Sprint("net", t.segment), t.segment)
	body := n.Body()
	if s.dualStack {
		body["cidr6"] = tenantPrefix6
	}
	body["dnsDomain"] = "internal"
	body["dnses"] = []netip.Addr{dnsServer}
	s.Update("network", n.ID, body)
}

func (s *site) waitName(from *lab.Host, name, want string) {
	s.T.Helper()
	s.Eventually("a name", func() error {
		return dnstest.Expect(s.Within(ovs.Patience(time.Second)), from.NS, internet, name, dns.TypeA, want)
	})
}

// waitAgentAnswers waits until the agent of w1 has answered a query, which it does only with the lease.
func (s *site) waitAgentAnswers(t tenant) {
	s.T.Helper()
	s.Eventually("the agent answers", func() error {
		s.waitName(t.vm1, fmt.Sprintf("vm%d-2.internal", t.segment), vm2IP.String())
		page, err := s.Agents[w1].Get("/metrics")
		if err == nil && testsite.Contains(page, `kvnet_agent_dns_queries_total{result="local"} 0`) == nil {
			err = fmt.Errorf("it has answered no query")
		}
		return err
	})
}

func TestDNSOutlivesTheAgentOrTheServers(t *testing.T) {
	t.Parallel()
	s, red := newNamedSite(t)
	resolves := func() {
		t.Helper()
		s.waitName(red.vm1, "vm1-2.internal", vm2IP.String())
		s.waitName(red.vm1, dnstest.OutsideName, dnstest.OutsideAddress)
	}
	resolves()
	s.waitName(red.vm2, "vm1-1.internal", vm1IP.String()) // the leader answers there

	const mac = "fa:16:3e:00:01:03"
	s.Create(s.Ctx, "port", testbed.PortBody("stopped", "net1", mac, "10.10.0.13", ""))
	s.waitName(red.vm1, "stopped.internal", "10.10.0.13")

	s.Agents[w1].Kill()
	resolves()
	s.Delete("port", mac)
	s.Agents[w1].Start()
	s.waitAgentAnswers(red)
	s.waitName(red.vm1, "stopped.internal", dnstest.NXDomain)

	s.NoError(s.Node(w1).KillSwitch())
	s.NoError(s.Node(w1).StartSwitch(s.Ctx))
	s.WaitOutput(w1, "ovs-ofctl -O OpenFlow13 dump-flows "+tenantNetwork("", red.segment).Bridge()+" table=18 || true", "priority=3")
	resolves()

	s.NoError(s.Servers[0].Kill())
	s.waitName(red.vm2, "vm1-1.internal", dnstest.NXDomain) // so the leader's leases have expired
	s.waitName(red.vm2, dnstest.OutsideName, dnstest.OutsideAddress)
	resolves()

	s.waitLog(s.Agents[w1].Path("agent/names.json"), "vm1-2")
	s.Agents[w1].Kill()
	s.Agents[w1].Start()
	s.waitAgentAnswers(red)
	resolves()

	// A flow that the switch has cached without a lease must not outlast that time.
	agent := s.Agents[w1].Cmd.Process
	s.NoError(agent.Signal(syscall.SIGSTOP))
	s.waitName(red.vm1, "vm1-2.internal", dnstest.NXDomain)
	s.waitName(red.vm1, dnstest.OutsideName, dnstest.OutsideAddress)
	s.NoError(agent.Signal(syscall.SIGCONT))
	resolves()
	s.NoError(s.Servers[0].Start(s.Ctx))
	s.waitName(red.vm2, "vm1-1.internal", vm1IP.String())
}

func TestDNSNamesOutliveTheStore(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s, red := newNamedSite(t)
	s.loseStore()
	s.Must(s.Ctx, http.MethodPost, server.NodePath, s.NodeBody())
	s.Agents[w1].SetToken(s.JoinToken(w1))
	s.waitLog(s.Agents[w1].Path("agent/settings.json"), `"provisional":true`)
	s.waitLog(s.Agents[w1].Path("agent/names.json"), "vm1-2")
	s.Agents[w1].Kill()
	s.Agents[w1].Start() // it asks for names at once
	s.waitAgentAnswers(red)
}

func TestAnAgentTakesNothingFromAServerWithoutQuorum(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 3, agentListen)
	all := s.Servers
	s.Servers = all[2:] // the agent knows only the server that is cut off
	s.StartAgentsOn([]string{w1})
	s.Servers = all
	s.WaitTLSOnly(w1)
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addNames(red, internet)
	s.waitAgentAnswers(red)

	blackhole := func(verb string) {
		for _, other := range all[:2] {
			s.NoError(all[2].NS.IP(s.Ctx, "route", verb, "blackhole", other.Host))
		}
	}
	blackhole("add")
	s.Agents[w1].WaitPage("/metrics", `kvnet_agent_task_failing{task="settings"} 1`)
	s.Create(s.Ctx, "port", testbed.PortBody("latecomer", "net1", red.mac(3), "10.10.0.13", ""))
	s.waitName(red.vm1, "latecomer.internal", "10.10.0.13") // the agent has yielded to the leader

	blackhole("del")
	s.Agents[w1].WaitPage("/metrics", `kvnet_agent_task_failing{task="settings"} 0`)
	s.waitLog(s.Agents[w1].Path("agent/names.json"), "latecomer")
}

func TestDNSOfTheSiteWaitsForNobodyMoreThanThreeSeconds(t *testing.T) {
	testenv.Alone(t)
	s, red := newNamedSite(t)
	s.waitName(red.vm1, dnstest.OutsideName, dnstest.OutsideAddress)
	s.NoError(s.Servers[0].Signal(syscall.SIGSTOP))
	defer func() { s.NoError(s.Servers[0].Signal(syscall.SIGCONT)) }()
	s.NoError(s.Agents[w1].Cmd.Process.Signal(syscall.SIGSTOP))
	stopped := time.Now()
	s.Eventually("an outside name", func() error {
		return dnstest.Expect(s.Within(100*time.Millisecond), red.vm1.NS, internet, dnstest.OutsideName, dns.TypeA, dnstest.OutsideAddress)
	})
	lost := time.Since(stopped)
	t.Logf("queries were lost for %v", lost)
	if lost > 3*time.Second {
		t.Error("want at most 3 s")
	}
}

func TestDNSFloodCostsANeighbourNoQuery(t *testing.T) {
	testenv.Alone(t)
	s, red := newNamedSite(t)
	blue := s.addTenant(2)
	s.addNames(blue, internet)
	s.waitName(blue.vm1, "vm2-2.internal", vm2IP.String())
	n := tenantNetwork("net1", 1)
	c := n.Guest("loud", red.mac(3), "10.10.0.13")
	loud := s.AddGuest(n, w1, c, "net1")
	s.waitName(loud, "vm1-2.internal", vm2IP.String())

	ctx, stop := context.WithCancel(s.Ctx)
	var flood sync.WaitGroup
	var sent int
	flood.Go(func() { sent = floodQueries(ctx, t, loud) })
	const queries = 200
	for range queries {
		for vm, name := range map[*lab.Host]string{red.vm1: "vm1-2.internal", blue.vm1: "vm2-2.internal"} {
			if err := dnstest.Expect(s.Within(ovs.Patience(2*time.Second)), vm.NS, internet, name, dns.TypeA, vm2IP.String()); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(10 * time.Millisecond) // below the limit of a port
	}
	stop()
	flood.Wait()
	t.Logf("the flood had %d queries", sent)
	if sent < 10*queries {
		t.Errorf("%d queries are no flood", sent)
	}
	if dropped := s.droppedQueries(c.MAC); dropped == 0 || dropped > uint64(sent) || s.droppedQueries(red.mac(1)) > 0 {
		t.Errorf("%d drops are counted for the flood, and %d for its neighbour", dropped, s.droppedQueries(red.mac(1)))
	}
}

func (s *site) droppedQueries(mac string) uint64 {
	s.T.Helper()
	var traffic api.Traffic
	s.NoError(s.Read(s.Ctx, "/kvnet/v1/traffic/port/"+mac, &traffic))
	i := slices.IndexFunc(traffic.Drops, func(d api.Drops) bool { return d.Reason == "dnsLimit" })
	if i < 0 {
		s.T.Fatalf("port %s has the drops %v", mac, traffic.Drops)
	}
	return traffic.Drops[i].Packets
}

func TestDNSAnswersAThousandOutsideQueriesASecond(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s, red := newNamedSite(t)
	for holder, vm := range map[string]*lab.Host{"agent": red.vm1, "leader": red.vm2} {
		s.waitName(vm, "vm1-2.internal", vm2IP.String())
		s.waitName(vm, dnstest.OutsideName, dnstest.OutsideAddress)
		// Like a resolver, the VM bounds its open queries. So a stall of the lab's switches overflows no socket.
		const queries, open = 3000, 50
		pace := rate.NewLimiter(1000, open)
		g, ctx := errgroup.WithContext(s.Within(timeout))
		g.SetLimit(open)
		started := time.Now()
		for i := 0; i < queries && pace.Wait(ctx) == nil; i++ {
			g.Go(func() error {
				return dnstest.Expect(s.Within(ovs.Patience(5*time.Second)), vm.NS, internet, dnstest.OutsideName, dns.TypeA, dnstest.OutsideAddress)
			})
		}
		s.NoError(cmp.Or(context.Cause(ctx), g.Wait()))
		t.Logf("%d queries through the %s took %v", queries, holder, time.Since(started))
	}
}

// floodQueries sends local, outside and malformed queries, in bursts.
func floodQueries(ctx context.Context, t *testing.T, from *lab.Host) (sent int) {
	conn, err := from.NS.Dial(ctx, "udp", netip.AddrPortFrom(internet, 53).String())
	if err != nil {
		t.Error(err)
		return 0
	}
	defer conn.Close()
	local, _ := new(dns.Msg).SetQuestion("vm1-2.internal.", dns.TypeA).Pack()
	outside, _ := new(dns.Msg).SetQuestion(dnstest.OutsideName+".", dns.TypeA).Pack()
	for ctx.Err() == nil {
		for range 10 {
			for _, query := range [][]byte{local, outside, local[:15]} {
				if _, err := conn.Write(query); err == nil {
					sent++
				}
			}
		}
		time.Sleep(time.Millisecond)
	}
	return sent
}

// NodeLocal DNS has an address on each node, and exempts its packets from conntrack.
func TestNodeEgressReachesNodeLocalDNS(t *testing.T) {
	t.Parallel()
	s, _ := newEgressSite(t)
	nodeLocal, unlisted := netip.MustParseAddr("169.254.20.10"), netip.MustParseAddr("169.254.20.11")
	for _, node := range s.Nodes() {
		s.Shell(node, fmt.Sprintf(`ip address add %[1]s/32 dev lo; ip address add %[2]s/32 dev lo; nft add table ip nodelocal
			for hook in prerouting output; do
				nft add chain ip nodelocal $hook "{ type filter hook $hook priority -300; }"
				nft add rule ip nodelocal $hook ip daddr { %[1]s, %[2]s } notrack; nft add rule ip nodelocal $hook ip saddr { %[1]s, %[2]s } notrack
			done`, nodeLocal, unlisted))
		dnstest.Serve(t, s.Node(node).NS, nodeLocal)
	}
	s.Update("network", egressNetwork.ID, egressBody(testbed.Object{"dnses": []netip.Addr{nodeLocal}}))
	red := s.tenants[0]
	s.addNames(red, nodeLocal)
	for name, want := range map[string]string{dnstest.OutsideName: dnstest.OutsideAddress, "vm1-2.internal": vm2IP.String()} {
		s.Eventually(name, func() error { return dnstest.Expect(s.Within(attempt), red.vm1.NS, nodeLocal, name, dns.TypeA, want) })
	}
	s.waitConnects(red.vm1.NS, netip.AddrPortFrom(nodeLocal, 53))
	for _, closed := range []netip.AddrPort{netip.AddrPortFrom(nodeLocal, 80), netip.AddrPortFrom(unlisted, 53)} {
		if s.connects(red.vm1.NS, closed) {
			t.Errorf("the VM reaches %s", closed)
		}
	}
}
