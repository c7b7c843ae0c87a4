package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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
)

// hostState lists everything on a host that kvnet might change.
const hostState = `ovs-vsctl show | sed 1d
ovs-vsctl get open_vswitch . external_ids
ovs-vsctl list ssl
nft list ruleset
[ -z "$(ovs-appctl dpif/dump-dps)" ] || ovs-appctl dpctl/ct-get-limits
ip -o link show eth1 | grep -o 'master [^ ]*' || true`

func TestAgentPreparesAHostAndCleanupRestoresIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	bin := t.TempDir()
	s.NoError(os.WriteFile(filepath.Join(bin, "other"), nil, 0o755))
	s.NoError(s.Node(w1).AddBridge(s.Ctx, ovs.Bridge{Name: "br-other"}))
	s.Shell(w1, `ovs-vsctl del-manager -- set-manager punix:$OVS_RUNDIR/other.sock -- set open_vswitch . external_ids:other=1
		nft add table inet other
		ovs-appctl dpctl/ct-set-limits zone=7,limit=77
		ip link add vxlan.other type vxlan id 1 dstport 8472`)
	before := s.Shell(w1, hostState)

	a := s.StartAgent(w1, s.JoinToken(w1), "--cni-bin-dir", bin, "--conntrack-zone-limit=1234")
	s.waitComplete(w1)
	s.WaitTLSOnly(w1)
	a.WaitPage("/readyz", "")
	s.Create(s.Ctx, "network", tenantNetwork("n", 1).Body())
	s.Create(s.Ctx, "port", testbed.PortBody("vm", "n", "02:00:00:00:00:01", "10.10.0.10", w1)) // only zones in use get a limit
	s.WaitOutput(w1, "ovs-vsctl --bare --columns=is_connected list controller | grep true | wc -l", "3")
	if ovs.InKernel() { // there the agent sets a limit only for a full zone
		a.WaitPage("/metrics", `kvnet_agent_conntrack_limit{datapath="system@ovs-system",zone="all"}`)
	} else {
		s.WaitOutput(w1, "ovs-appctl dpctl/ct-get-limits", "limit=1234")
	}
	s.WaitOutput(w1, "nft list table inet kvnet", "10.0.0.11")
	s.WaitOutput(w1, "ovs-vsctl get open_vswitch . external_ids:kvnet-agent-udp-ports", "8472=vxlan.other")
	s.WaitOutput(w1, "ovs-vsctl get open_vswitch . external_ids:kvnet-agent-mtu", "eth1=1500")
	_, err := s.Node(w1).CNI(s.Ctx, "STATUS", lab.CNICall{Binary: filepath.Join(bin, "kvnet")})
	s.NoError(err)
	if _, err := s.Node(w1).NS.Dial(s.Ctx, "tcp", s.Server.Host+":6653"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting to the plaintext OpenFlow port: %v, want a refusal", err)
	}

	data := s.Server.DataDir()
	s.waitLog(filepath.Join(data, "location.json"), s.Server.Host) // the last file that a server creates

	cleanup := func() (string, error) {
		out, err := a.Command("agent", "cleanup", "--cni-bin-dir", bin).CombinedOutput()
		return string(out), err
	}
	if out, err := cleanup(); err == nil || !strings.Contains(out, "stop it first") {
		t.Fatalf("cleanup beside a running agent: %v: %s", err, out)
	}
	a.Kill()
	s.Shell(w1, "ovs-vsctl add-port br-int foreign -- set interface foreign type=internal")
	if out, err := cleanup(); err == nil || !strings.Contains(out, "port foreign") {
		t.Fatalf("cleanup with another's port in br-int: %v: %s", err, out)
	}
	s.Shell(w1, `ovs-vsctl del-port foreign
		ip link add pod type veth peer name pod-peer
		ovs-vsctl add-port br-int pod -- set port pod external_ids:kvnet-cni=n`)
	if out, err := cleanup(); err != nil || !strings.Contains(out, "removed port pod") || !strings.Contains(out, "removed bridge br-int") {
		t.Fatalf("cleanup: %v: %s", err, out)
	}
	if after := s.Shell(w1, hostState); after != before {
		t.Errorf("the host after cleanup:\n%s\nand before the agent:\n%s", after, before)
	}
	if _, err := os.Stat(a.Path("agent")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the state directory: %v, want it gone", err)
	}
	if files, err := os.ReadDir(bin); err != nil || len(files) != 1 || files[0].Name() != "other" {
		t.Errorf("the CNI directory has %v, %v; want only the other plugin", files, err)
	}
	if out, err := cleanup(); err != nil || out != "" {
		t.Errorf("a second cleanup: %v: %s", err, out)
	}

	s.NoError(s.Server.Stop())
	out, err := a.Command("agent", "cleanup", "--cni-bin-dir", bin, "--server-data-dir", data).CombinedOutput()
	if left, gone := os.ReadDir(data); err != nil || !errors.Is(gone, fs.ErrNotExist) {
		t.Errorf("cleanup has left the server's %v: %v: %s", left, err, out)
	}
}

func TestMoveFromPlaintextLosesNoPacket(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Gateways: 2, Workers: 2}, 3)
	s.waitComplete(s.Nodes()...)
	tenant := s.addTenant(1)
	s.addRouter(tenant)
	requireNoLoss := s.startTraffic(tenant)
	restartServers := func(flag string) {
		for _, m := range s.Servers {
			s.NoError(m.Stop())
			m.Args = append(m.Args, flag)
			s.NoError(m.Start(s.Ctx))
			s.Eventually("all switches connect to "+m.Name, func() error { return s.allSwitchesConnected(m) })
		}
	}
	restartServers(agentListen)
	disconnections := s.countInLogs("state=INCOMPLETE")

	// Nodes with and without an agent work together.
	s.StartAgentsOn([]string{gw1, w1})
	s.WaitTLSOnly(gw1)
	s.WaitTLSOnly(w1)
	s.waitComplete(s.Nodes()...)
	s.NoError(testsite.Contains(s.Shell(w2, "ovs-vsctl get-controller br-int"), "tcp:"))

	s.StartAgentsOn([]string{lab.GatewayName(2), w2})
	for _, node := range s.Nodes() {
		s.WaitTLSOnly(node)
	}
	if n := s.countInLogs("state=INCOMPLETE") - disconnections; n > 0 {
		t.Errorf("nodes became INCOMPLETE %d times while they moved to TLS", n)
	}
	restartServers(tlsOnly)
	s.waitComplete(s.Nodes()...)
	requireNoLoss()

	for _, address := range []string{"192.0.2.11:6650", s.Server.Host + ":6653"} {
		if _, err := s.Node(w2).NS.Dial(s.Ctx, "tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("connecting to %s: %v, want a refusal", address, err)
		}
	}
	s.addTenant(2) // the servers still manage the nodes
}

// allSwitchesConnected checks that a server has as many switches as the nodes have controlled bridges.
func (s *site) allSwitchesConnected(m *server.Server) error {
	want := 0
	for _, node := range s.Nodes() {
		want += len(strings.Fields(s.Shell(node, "ovs-vsctl --bare --columns=name find bridge 'controller!=[]'")))
	}
	var page struct {
		Switches []struct{ Connected bool }
	}
	if err := m.Read(s.Ctx, "/kvnet/v1/switches", &page); err != nil {
		return err
	}
	connected := slices.DeleteFunc(page.Switches, func(sw struct{ Connected bool }) bool { return !sw.Connected })
	if len(connected) != want {
		return fmt.Errorf("%d of %d switches are connected", len(connected), want)
	}
	return nil
}

func (s *site) countInLogs(text string) (n int) {
	s.T.Helper()
	for _, m := range s.Servers {
		log, err := os.ReadFile(m.LogFile())
		s.NoError(err)
		n += strings.Count(string(log), text)
	}
	return n
}

func TestRenewalExpiryAndAKilledAgentLoseNoPacket(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 1, agentListen, tlsOnly, shortLived)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	tenant := s.addTenant(1)
	s.addRouter(tenant)
	for _, a := range s.Agents {
		s.NoError(os.Remove(a.Path("token")))
	}
	requireNoLoss := s.startTraffic(tenant)

	// New connections succeed after the first certificates have expired, so Open vSwitch has reloaded them.
	waitExpired(s.Agents[w2].Certificate())
	s.NoError(s.Stop())
	s.NoError(s.Start(s.Ctx))
	s.Eventually("all switches connect", func() error { return s.allSwitchesConnected(s.Server) })
	s.waitComplete(s.Nodes()...)

	a := s.Agents[w1]
	a.Kill()
	waitExpired(a.Certificate())
	requireNoLoss()

	// The host reboots with an expired certificate.
	node := s.Node(w1)
	s.NoError(errors.Join(node.KillSwitch(), node.KillDatabase()))
	s.Shell(w1, "nft flush ruleset")
	s.NoError(node.StartDatabase(s.Ctx))
	s.NoError(node.StartSwitch(s.Ctx))
	s.Shell(w1, "if ip link show br-phy; then ip link set br-phy up; ip address replace 10.0.0.11/24 dev br-phy; fi")
	s.waitReason(w1, "the certificate is valid only")
	a.Start()
	s.waitComplete(w1)
	s.NoError(probe.Ping(s.Within(timeout), tenant.vm1.NS, vm2IP))
	s.WaitOutput(w1, "nft list tables", "kvnet")
}

func TestCredentialsAreValidForOneNodeOnly(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)

	expired := s.JoinToken(w1, "--ttl=1s")
	time.Sleep(time.Second)
	otherKey := filepath.Join(t.TempDir(), "key")
	s.NoError(os.WriteFile(otherKey, []byte(strings.Repeat("A", 43)+"="), 0o600))
	a := s.StartAgent(w1, s.JoinToken(w1, "--gossip-key-file", otherKey))
	s.waitLog(a.Path("agent.log"), "not from the expected CA")
	a.SetToken(s.JoinToken("w9"))
	s.waitLog(a.Path("agent.log"), "node w9 does not exist")
	a.SetToken(expired)
	s.waitLog(a.Path("agent.log"), "the join token expired")
	if _, err := a.Get("/readyz"); err == nil {
		t.Error("an agent without a certificate is ready")
	}
	a.SetToken(s.JoinToken(w1))
	s.waitComplete(w1)

	// The host of w2 has a token of w1, and so gets a certificate of w1.
	b := s.StartAgent(w2, s.JoinToken(w1))
	b.WaitPage("/readyz", "")
	b.Kill()
	s.Shell(w2, "ovs-vsctl set-manager pssl:6651")
	s.waitReason(w2, "its certificate is for node w1, not for w2")
	s.Shell(w2, "ovs-vsctl add-br br-int -- set bridge br-int datapath_type=netdev fail_mode=secure protocols=OpenFlow13 other-config:datapath-id="+
		strings.TrimPrefix(lab.BridgeDPID(w2, lab.BrInt).String(), "of:")+" -- set-controller br-int ssl:"+s.Server.Host+":6654")
	s.waitLog(s.LogFile(), "the certificate is for node w1, which has no bridge with this datapath id")

	// A node that was deleted does not come back with its old certificate.
	s.NoError(s.Write(s.Ctx, http.MethodDelete, server.NodePath+"/"+w1, nil))
	s.NoError(os.Remove(a.Path("token")))
	body := s.NodeBody()
	body.Nodes = body.Nodes[:1]
	s.NoError(s.Write(s.Ctx, http.MethodPost, server.NodePath, body))
	s.WaitOutput(w1, "ovs-vsctl --if-exists get open_vswitch . external_ids:kvnet-agent-problems", "needs a new join token")
	a.SetToken(s.JoinToken(w1))
	a.WaitPage("/metrics", "kvnet_agent_certificate_renewals_total 2")
}
