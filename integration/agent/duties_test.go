package agent

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/internal/testagent"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/externalids"
)

var recordAgent = flag.String("record-agent", "", "write what the agent of KVNET_BINARY shows to this `file`")

// busyHost is a node on which every duty has work.
type busyHost struct {
	*egressSite
	agent  *testagent.Process
	cniDir string
	// before is the egressState without an agent.
	before string
}

func newBusyHost(t *testing.T, serverFlags ...string) busyHost {
	t.Helper()
	s, before := newEgressSiteOf(t, lab.BareConfig{Workers: 2, Combined: 2}, serverFlags)
	h := busyHost{egressSite: s, agent: s.Agents[w1], cniDir: s.Agents[w1].Path("cni"), before: before[w1]}
	h.agent.Kill()
	h.agent.Flags = append(h.agent.Flags, "--capture", "--open-firewall", "--cni-bin-dir", h.cniDir)
	h.agent.Start()
	s.requireSource(s.tenants[0], s.tenants[0].vm1)
	s.addNames(s.tenants[0], internet)
	s.waitAgentAnswers(s.tenants[0])
	s.waitLog(h.agent.Path("agent/names.json"), "vm1-2")
	h.agent.WaitPage("/readyz", "")
	return h
}

// waitRound waits until each loop has written its report again.
func (h busyHost) waitRound() {
	h.T.Helper()
	keys := []string{externalids.AgentMTU, externalids.AgentMACs, externalids.AgentLogs}
	h.Shell(w1, "ovs-vsctl remove open_vswitch . external_ids "+strings.Join(keys, " "))
	for _, key := range keys {
		h.WaitOutput(w1, "ovs-vsctl get open_vswitch . external_ids", key+"=")
	}
}

// made lists what the duties make. Inodes, indexes and UUIDs show an object that was replaced by an equal one.
// It leaves out what follows the load or the servers.
const made = `cd $OVS_RUNDIR; stat -c '%n %i %y' agent/*.pem agent/zones.json cni/*
ovs-vsctl --columns=_uuid,target list manager; ovs-vsctl list ssl
ovs-vsctl get open_vswitch . external_ids | tr , '\n' | grep kvnet-agent | grep -Ev 'conntrack|problems|egress-fault'
ip -o link | cut -d: -f1,2; ip -o -4 address; ip rule; ip -4 route show table all
ovs-appctl dpctl/ct-get-limits | cut -d, -f1,2 | sort
nft --stateless --terse list ruleset | sort`

// tableHandles change when a table is written again, which only a new agent does.
const tableHandles = `nft --handle list ruleset | grep ^table`

func TestDutiesChangeNothingTwiceAndCleanupSaysWhatAReleaseSaid(t *testing.T) {
	t.Parallel()
	newBusyHost(t).checkRoundsRestartAndCleanup()
}

func TestEncryptionChangesNothingTwiceBesideTheOtherDuties(t *testing.T) {
	t.Parallel()
	needWireGuard(t)
	h := newBusyHost(t, encryptTunnels)
	h.waitEncryption(model.EncryptionRequire, 0)
	h.checkRoundsRestartAndCleanup()
}

func (h busyHost) checkRoundsRestartAndCleanup() {
	t := h.T
	h.waitRound() // this one may have begun before the last change
	h.waitRound()
	want := h.Shell(w1, made)
	handles := h.Shell(w1, tableHandles)
	requireSame := func(after, script, want string) {
		t.Helper()
		if got := h.Shell(w1, script); got != want {
			t.Errorf("the host after %s:\n%s\nand before:\n%s", after, got, want)
		}
	}
	h.waitRound()
	requireSame("another round", made, want)
	requireSame("another round", tableHandles, handles)

	h.NoError(h.agent.Cmd.Process.Signal(syscall.SIGTERM))
	h.NoError(h.agent.Cmd.Wait())
	requireSame("the agent has stopped", made, want)
	h.agent.Start()
	h.agent.WaitPage("/readyz", "")
	h.waitRound()
	requireSame("a restart", made, want)

	shown := h.describe()
	shown = append(shown, h.cleanup()...)
	requireSame("cleanup", egressState, h.before)
	requireSame("cleanup", `cd $OVS_RUNDIR; ls cni; ls -d agent 2>/dev/null || true; ovs-vsctl list manager; ovs-vsctl list ssl
ovs-vsctl get open_vswitch . external_ids | grep kvnet-agent || true`, "")
	h.requireReleased(shown)
}

// describe returns the agent's report, metrics, readiness and files.
func (h busyHost) describe() (lines []string) {
	h.T.Helper()
	ids := h.Shell(w1, "ovs-vsctl get open_vswitch . external_ids")
	for _, key := range regexp.MustCompile(`kvnet-agent[a-z-]*`).FindAllString(ids, -1) {
		switch key {
		case externalids.AgentPurges: // only some switches need it
		case externalids.Agent, externalids.AgentCertExpiry, externalids.AgentKernelDatapath, externalids.AgentMACs,
			externalids.AgentDataInterface, externalids.AgentMTU, externalids.AgentConntrack:
			lines = append(lines, "report: "+key) // the value differs between labs
		case externalids.AgentAddressed: // only the labs of the userspace datapath have such a bridge
		default:
			lines = append(lines, "report: "+key+"="+h.Shell(w1, "ovs-vsctl get open_vswitch . external_ids:"+key))
		}
	}
	metrics, err := h.agent.Get("/metrics")
	h.NoError(err)
	lines = append(lines, regexp.MustCompile(`(?m)^(# \w+ kvnet_.*|kvnet_\w+\{(task|result|reason)=.*\})`).FindAllString(metrics, -1)...)
	ready, err := h.agent.Get("/readyz")
	h.NoError(err)
	lines = append(lines, fmt.Sprintf("readyz: %q", ready))
	return append(lines, strings.Split(h.Shell(w1, "cd $OVS_RUNDIR; stat -c 'file: %n %a' agent/* cni/*"), "\n")...)
}

// cleanup returns the output of kvnet agent cleanup.
func (h busyHost) cleanup() []string {
	h.T.Helper()
	h.agent.Kill()
	h.Shell(w1, `for port in $(ovs-vsctl --bare --columns=name find interface 'external_ids:iface-id!=""'); do ovs-vsctl del-port $port; done`)
	out, err := h.agent.Command("agent", "cleanup", "--cni-bin-dir", h.cniDir).CombinedOutput()
	if err != nil {
		h.T.Fatalf("cleanup: %v: %s", err, out)
	}
	general := strings.NewReplacer(h.agent.Path("")+"/", "", "netdev@ovs-netdev", "DATAPATH", "system@ovs-system", "DATAPATH")
	return strings.Split(strings.TrimSpace(general.Replace(string(out))), "\n")
}

// requireReleased requires the lines of a released agent, in their order. New duties may add others.
func (h busyHost) requireReleased(lines []string) {
	h.T.Helper()
	text := strings.Join(lines, "\n") + "\n"
	if *recordAgent != "" {
		h.NoError(os.WriteFile(*recordAgent, []byte(text), 0o644))
	}
	released, err := os.ReadFile("testdata/agent-v0.7.0.txt")
	h.NoError(err)
	for want := range strings.Lines(string(released)) {
		if strings.HasPrefix(want, "# HELP kvnet_agent_connection_log_lost_total") {
			continue // it listed the reasons of that release
		}
		i := slices.Index(lines, strings.TrimSpace(want))
		if i < 0 {
			h.T.Fatalf("the line %q of v0.7.0 is missing or out of order in:\n%s", want, text)
		}
		lines = lines[i+1:]
	}
}

func TestABlockedHostLoopDelaysNeitherDNSNorTheReportOfALostCarrier(t *testing.T) {
	t.Parallel()
	s := newHosts(t, lab.BareConfig{Workers: 2})
	s.addLinuxBridge(w1, "br0", lab.IntfFlat)
	nodes := s.NodeBody()
	nodes.Nodes[0].PhysIntfs[0].Intf = "br0"
	s.Must(s.Ctx, http.MethodPost, server.NodePath, nodes)
	cniDir := t.TempDir()
	s.StartAgentsOn([]string{w1}, "--cni-bin-dir", cniDir)
	s.StartAgentsOn([]string{w2})
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)

	// The agent reads a plugin that has changed. A pipe holds it up as a hung disk would, until the writer closes it.
	s.Shell(w1, fmt.Sprintf("cd %s; mkfifo -m 755 pipe; mv pipe kvnet", cniDir))
	var pipe *os.File
	s.Eventually("the agent opens the plugin", func() (err error) {
		pipe, err = os.OpenFile(filepath.Join(cniDir, "kvnet"), os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err
	})
	defer pipe.Close()

	s.addNames(red, internet)
	s.waitAgentAnswers(red)
	s.NoError(s.SetLink(s.Ctx, w1, lab.IntfFlat, false))
	s.waitReason(w1, "interface br0 to physical network flt is down")
}
