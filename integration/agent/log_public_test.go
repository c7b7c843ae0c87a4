package agent

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// publicLine is what answers a complaint.
type publicLine struct {
	VM, Verdict, Protocol string
	PublicAddress         netip.Addr
	PublicPort            uint16
}

// waitPublic waits for the line that names the VM behind an address that a peer has seen.
func (s *site) waitPublic(file string, vm *lab.Host, verdict, protocol string, seen netip.AddrPort) {
	s.T.Helper()
	want := publicLine{vm.Name, verdict, protocol, seen.Addr().Unmap(), seen.Port()}
	s.waitLog(file, "publicAddress")
	s.Eventually(fmt.Sprintf("the line %+v", want), func() error {
		if all := linesIn[publicLine](s, file); !slices.Contains(all, want) {
			return fmt.Errorf("there are %v", all)
		}
		return nil
	})
}

// requireSNATLines lets both VMs use one source port towards one server. It returns how that server has seen the second.
func (s *site) requireSNATLines(file string, t tenant) (seen netip.AddrPort) {
	s.T.Helper()
	const sourcePort = 4000
	mail := netip.AddrPortFrom(internet, 25)
	tcp := harness.ServeTCP(s.T, s.Lab.Host(lab.External).NS, mail)
	udp := harness.ServeUDP(s.T, s.Lab.Host(lab.External).NS, mail)
	for _, vm := range []*lab.Host{t.vm1, t.vm2} {
		conn, err := probe.OpenTCPFrom(s.Within(timeout), vm.NS, sourcePort, mail)
		s.NoError(err)
		defer conn.Close()
		s.NoError(probe.AskUDP(s.Within(timeout), vm.NS, sourcePort, mail))
		s.NoError(probe.Ping(s.Within(timeout), vm.NS, internet))
		seen = lastPeer(tcp)
		s.waitPublic(file, vm, "", "tcp", seen)
		s.waitPublic(file, vm, "", "udp", lastPeer(udp))
		s.waitPublic(file, vm, "", "icmp", netip.AddrPortFrom(seen.Addr(), 0))
	}
	if seen.Port() == sourcePort {
		s.T.Error("SNAT has changed no port")
	}
	return seen
}

func lastPeer(s *probe.Service) netip.AddrPort {
	peers := s.Peers()
	return peers[len(peers)-1]
}

// eventListeners counts the netfilter sockets that get new connections.
const eventListeners = `awk '$2 == 12 && $4 == "00000001"' /proc/net/netlink | wc -l`

func TestConnectionLogAnswersAComplaintAsItsTaskSays(t *testing.T) {
	testenv.NeedPrograms(t, "jq")
	t.Parallel()
	s := newSite(t, oneGateway, 1, agentListen, tlsOnly)
	dir := t.TempDir()
	fileOf := func(node string) string { return filepath.Join(dir, "connections-"+node+".log") }
	s.NoError(os.WriteFile(fileOf(gw1), []byte(strings.Repeat(" ", 1<<20-300)+"\n"), 0o600)) // it has room for one line
	for _, node := range s.Nodes() {
		s.StartAgentsOn([]string{node}, "--connection-log-file", fileOf(node), "--connection-log-max-size", "1")
	}
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	s.WaitOutput(gw1, eventListeners, "0")
	start := time.Now()
	s.setField("security-group", "net1", "log", "All")
	s.WaitInstalled(s.Ctx)
	s.waitLog(fileOf(gw1), "icmp") // that ping is older than the log
	if ovs.InKernel() {
		s.WaitOutput(gw1, eventListeners, "1")
	}
	seen := s.requireSNATLines(fileOf(gw1), red)
	if rotated, _ := filepath.Glob(filepath.Join(dir, "connections-"+gw1+"-*.log")); len(rotated) != 1 {
		t.Errorf("the rotated files are %v, want one", rotated)
	}
	s.Agents[gw1].WaitPage("/metrics", "kvnet_agent_connection_log_lines_total 0")
	s.requireFloatingIPLines(fileOf(w1), red)
	if lines := linesIn[logLine](s, s.Agents[w1].Path("agent.log")); len(lines) > 0 {
		t.Errorf("the standard output has %v", lines)
	}

	s.Agents[gw1].Kill()
	s.Agents[gw1].Start()
	s.followSearches(strings.NewReplacer(
		"/var/log/kvnet", dir, "203.0.113.7", seen.Addr().Unmap().String(), "41822", fmt.Sprint(seen.Port()),
		"2026-01-01T09:25", start.UTC().Format("2006-01-02T15:04"), "2026-01-01T09:35", start.Add(time.Hour).UTC().Format("2006-01-02T15:04"),
		"shop/default", "net1", "web", red.vm2.Name, "10.0.0.5", vm2IP.String(), "192.0.2.25", internet.String()))

	s.setField("security-group", "net1", "log", "Denied")
	s.WaitOutput(gw1, eventListeners, "0")
}

func (s *site) requireFloatingIPLines(file string, t tenant) {
	s.T.Helper()
	s.Create(s.Ctx, "floating-ip", testbed.Object{
		"id": "web", "routerName": "router", "networkName": testbed.External.ID, "floatingIp": webFloatingIP, "fixedIp": vm1IP, "vmName": t.vm1.Name,
	})
	s.WaitInstalled(s.Ctx)
	s.waitLog(s.Agents[w1].Path("agent/names.json"), webFloatingIP.String())
	s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, vm2IP))
	seen, err := probe.AskTCP(s.Within(timeout), t.vm1.NS, 0, netip.AddrPortFrom(internet, 25))
	s.NoError(err)
	s.waitPublic(file, t.vm1, "allow", "tcp", seen)

	harness.ServeTCP(s.T, t.vm1.NS, netip.AddrPortFrom(vm1IP, 443))
	site := netip.AddrPortFrom(webFloatingIP, 443)
	_, err = probe.AskTCP(s.Within(timeout), s.Lab.Host(lab.External).NS, 0, site)
	s.NoError(err)
	s.waitPublic(file, t.vm1, "allow", "tcp", site)
	if slices.ContainsFunc(linesIn[publicLine](s, file), func(l publicLine) bool { return l.Protocol == "icmp" && l.PublicAddress.IsValid() }) {
		s.T.Error("a ping within the network has a public address")
	}
}

// followSearches runs the commands of the task's console blocks, with the lab's names for those of the example.
func (s *site) followSearches(inLab *strings.Replacer) {
	s.T.Helper()
	raw, err := os.ReadFile("../../docs/tasks/keep-log.md")
	s.NoError(err)
	page := inLab.Replace(strings.ReplaceAll(string(raw), "\\\n", ""))
	function := regexp.MustCompile(`(?m)^search\(\) .*\n`).FindString(page)
	searches := regexp.MustCompile(`(?m)^\$ (.*)\n(.*)`).FindAllStringSubmatch(page, -1)
	if len(searches) == 0 {
		s.T.Fatal("the page has no search")
	}
	for _, search := range searches {
		shown := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(search[2]), "…", ".*"))
		s.Eventually(search[1], func() error {
			out, err := exec.CommandContext(s.Ctx, "sh", "-c", function+search[1]).CombinedOutput()
			if !shown.Match(out) {
				return fmt.Errorf("the page shows %s, but the output is %s", search[2], out)
			}
			return err
		})
	}
}

func TestConnectionLogHasTheAddressOfTheNodeEgress(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s, _ := newEgressSite(t)
	red := s.tenants[0]
	s.setField("security-group", "net1", "log", "All")
	for _, tenant := range s.tenants {
		s.requireSource(tenant, tenant.vm1)
	}
	s.requireSNATLines(s.Agents[s.gateway(red)].Path("agent.log"), red)
	for node, a := range s.Agents {
		if slices.ContainsFunc(linesIn[logLine](s.site, a.Path("agent.log")), func(l logLine) bool { return l.Network == "net2" }) {
			t.Errorf("%s logs the other tenant", node)
		}
	}

	dead := s.gateway(red)
	survivor := map[string]*lab.Host{w1: red.vm2, w2: red.vm1}[dead]
	s.NoError(s.Node(dead).KillSwitch())
	s.requireSource(red, survivor, dead)
	seen, err := probe.AskTCP(s.Within(timeout), survivor.NS, 0, outsideWeb)
	s.NoError(err)
	s.waitPublic(s.Agents[s.gateway(red)].Path("agent.log"), survivor, "", "tcp", seen)
}
