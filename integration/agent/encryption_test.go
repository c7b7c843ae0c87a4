package agent

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// encryptionState lists all that encryption may change on a host.
const encryptionState = `cd $OVS_RUNDIR; ip -o link | cut -d: -f2; ip -o -4 address; ip rule; ip -4 route show table all
nft --stateless list ruleset | sort; ovs-vsctl get-ssl; find . -name 'wireguard*' -o -name kvnet-tls
ovs-vsctl get open_vswitch . external_ids | tr , '\n' | grep -E 'encryption|wireguard|unreachable' || true`

func (s *site) pingAcross(from *lab.Host, to netip.Addr) *probe.Stream {
	s.T.Helper()
	pings, err := probe.StartPing(from.NS, to, 50*time.Millisecond)
	s.NoError(err)
	return pings
}

func (s *site) expectAllAnswered(pings *probe.Stream) {
	s.T.Helper()
	r := pings.Stop()
	s.T.Log(r)
	if r.Answered == 0 || len(r.Lost) > 0 || r.Err != nil {
		s.T.Error("pings were lost")
	}
}

func TestEncryptionHidesOnlyTunnelsAndLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2})
	s.NoError(s.startPodNetwork())
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.requireBothNetworks(red)
	s.WaitInstalled(s.Ctx)
	tap := s.wiretap(red)
	tap.expect(true)
	host := s.Shell(w1, encryptionState)
	rules := s.Shell(w1, lastingRules)

	ofVMs := s.pingAcross(red.vm1, vm2IP)
	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	tap.expect(false)
	s.requireBothNetworks(red)
	s.NoError(probe.Ping(s.Within(timeout), s.Node(w1).NS, netip.MustParseAddr("10.0.0.12")))
	if got := s.Shell(w1, lastingRules); got != rules {
		t.Errorf("the switch has:\n%s\nand before:\n%s", got, rules)
	}
	s.expectPrivateKeyStaysOn(w1)

	s.setEncryption(false)
	s.waitEncryption(model.EncryptionOff, 0)
	s.Eventually("the host is as before", func() error {
		if got := s.Shell(w1, encryptionState); got != host {
			return fmt.Errorf("it has:\n%s\nand before:\n%s", got, host)
		}
		return nil
	})
	s.expectAllAnswered(ofVMs)
	tap.expect(true)
}

func (s *site) expectPrivateKeyStaysOn(node string) {
	s.T.Helper()
	key := s.Shell(node, "wg show kvnet-wg private-key")
	files := s.Shell(node, fmt.Sprintf("grep -rlsF --devices=skip '%s' '%s' || true", key, s.Lab.Dir))
	if files != s.Agents[node].Path("agent/wireguard.key") {
		s.T.Errorf("of all logs, databases and stores, these have the private key: %s", files)
	}
	compressed, err := s.clientCommand("support-bundle", "-").Output()
	s.NoError(err)
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	s.NoError(err)
	bundle, err := io.ReadAll(reader)
	s.NoError(err)
	if bytes.Contains(bundle, []byte(key)) {
		s.T.Error("the support bundle has the private key")
	}
}

// waitEncryptionFinding waits until kvnet check has exactly one finding about encryption, which contains some texts.
func (s *site) waitEncryptionFinding(texts ...string) {
	s.T.Helper()
	s.Eventually("the finding about encryption", func() error {
		time.Sleep(time.Second)
		found, err := s.findings("encrypt")
		if err != nil {
			return err
		}
		for _, text := range texts {
			if len(found) != 1 || found[0].Check != "encryption" || !strings.Contains(fmt.Sprint(found), text) {
				return fmt.Errorf("want one with %q: %+v", text, found)
			}
		}
		s.T.Logf("%+v", found[0])
		return nil
	})
}

func TestEncryptionWaitsForAHostThatCannotTakePartAndCheckNamesIt(t *testing.T) {
	harness.Long(t)
	s := newWireGuardSite(t, oneGateway)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	gre := testbed.Network{ID: "old", CIDR: "10.50.0.0/24", Type: model.NetworkGRE, Segment: 9, MTU: 1400}
	s.Create(s.Ctx, "network", gre.Body())
	pings := s.pingAcross(red.vm1, vm2IP)

	s.Agents[w2].Kill()
	s.setEncryption(true)
	s.waitEncryptionFinding("network old", "GRE cannot be encrypted")
	s.waitEncryption(model.EncryptionOff, 3)
	s.Delete("network", gre.ID)
	s.NoError(testsite.Contains(fmt.Sprint(s.Write(s.Ctx, http.MethodPost, server.NetworkingPath+"/network", gre.Body())), "use VXLAN or GENEVE"))
	s.waitEncryptionFinding("node w2", "its agent reports no key")

	occupant := s.listenUDP(s.Node(w2).NS, netip.MustParseAddrPort("0.0.0.0:8186"))
	s.Agents[w2].Start()
	s.waitEncryptionFinding("node w2", "UDP port 8186 is in use", "--wireguard-port")

	s.Shell(w2, dropIn("inet", "input", "udp dport 8186"))
	s.NoError(occupant.Close())
	s.waitEncryptionFinding("node w2", "no encrypted probe arrives from gw1, w1", "allow UDP port 8186")

	// The network's full packets need fragments. The last of these rules stands for a firewall that trusts only the NIC.
	for _, rule := range []string{"udp dport 8186 meta length gt 1500", "iifname kvnet-wg"} {
		s.Shell(w2, "nft 'flush chain inet fault c; add rule inet fault c "+rule+" drop'")
		time.Sleep(12 * time.Second)
		s.waitEncryptionFinding("node w2", "no encrypted probe arrives")
		s.waitEncryption(model.EncryptionReceive, 3)
	}
	s.Shell(w2, "nft delete table inet fault")
	s.waitEncryption(model.EncryptionRequire, 0)
	s.expectAllAnswered(pings)
	s.testPackets = true
	s.waitFindings("encrypt", 0)
	s.waitFindings("is blocked", 0)

	s.Shell(w2, dropIn("inet", "input", "udp dport 8186"))
	t.Logf("%+v", s.waitFindings("WireGuard's UDP port 8186) is blocked", 1))
}

const (
	loseLink  = "ip link del kvnet-wg"
	loseRules = "while ip rule del table 8186 2>/dev/null; do :; done; ip route flush table 8186"
	loseTable = "nft delete table inet kvnet-wg"
)

func TestEncryptionFailsClosed(t *testing.T) {
	harness.Long(t)
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2})
	s.StartAgentsOn(s.Nodes(), "--tunnel-filter=false")
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	tap := s.wiretap(red)
	tap.expect(true)
	restore := s.BackUp()
	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	c := s.watchCables()
	defer s.pingAcross(red.vm1, vm2IP).Stop()
	defer s.pingAcross(red.vm2, vm1IP).Stop()
	a := s.Agents[w2]
	expectRecovery := func(after string) {
		t.Helper()
		a.WaitPage("/readyz", "")
		s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
		tap.expect(false)
		c.expectEncrypted("after " + after)
	}

	for _, damage := range []string{loseLink, loseRules, loseTable, "ip link set kvnet-wg down", loseLink + "; " + loseTable} {
		a.Kill()
		s.Shell(w2, damage)
		time.Sleep(time.Second)
		a.Start()
		expectRecovery(damage)
	}
	s.Shell(w2, loseLink+"; "+loseTable)
	expectRecovery("damage beside a running agent")

	s.Shell(w2, strings.Replace(dropIn("inet", "input", "udp dport 4789"), " drop", " reject", 1))
	time.Sleep(time.Second)
	s.Shell(w2, "nft delete table inet fault")
	expectRecovery("a firewall has rejected decrypted packets")

	a.Kill()
	s.rebootWithoutAgent(w2)
	time.Sleep(20 * time.Second)
	a.Start()
	expectRecovery("a reboot")

	const publicKey = "wg show kvnet-wg public-key"
	former := s.Shell(w2, publicKey)
	a.Kill()
	s.NoError(os.Remove(a.Path("agent/wireguard.key")))
	a.Start()
	expectRecovery("a new key")
	if peers := s.Shell(w1, "wg show kvnet-wg peers"); peers == former || peers != s.Shell(w2, publicKey) {
		t.Errorf("w1 has the peers %s, and the former key is %s", peers, former)
	}

	pings := s.pingAcross(red.vm1, vm2IP)
	restore()
	s.waitEncryption(model.EncryptionRequire, 0)
	time.Sleep(10 * time.Second) // agents have reached the server again
	s.expectAllAnswered(pings)
	expectRecovery("the restore of a backup without encryption")

	s.loseStore()
	time.Sleep(10 * time.Second)
	expectRecovery("the loss of the store")
}

// rebootWithoutAgent takes from a host what a reboot would, and starts Open vSwitch with its former database.
func (s *site) rebootWithoutAgent(name string) {
	s.T.Helper()
	node := s.Node(name)
	s.NoError(node.Stop())
	s.Shell(name, "ovs-dpctl del-dp ovs-system; nft flush ruleset; rm -r $OVS_RUNDIR/kvnet-tls; "+loseLink+"; "+loseRules)
	s.NoError(node.StartDatabase(s.Ctx))
	s.NoError(node.StartSwitch(s.Ctx))
}

func TestEncryptionAdmitsANewNodeAndExcludesADeletedOne(t *testing.T) {
	harness.Long(t)
	const w3 = "w3"
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}, encryptTunnels)
	c := s.watchCables()
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	pings := s.pingAcross(red.vm1, vm2IP)

	s.NoError(s.AddWorker(s.Ctx, w3))
	const routing = "ip rule; ip -4 route show table all; ip link show type wireguard; nft list tables; find $OVS_RUNDIR -name 'wireguard*' -o -name kvnet-tls"
	before := s.Shell(w3, routing)
	body := s.NodeBody()
	body.Nodes = body.Nodes[2:]
	s.Must(s.Ctx, http.MethodPost, server.NodePath, body)
	s.StartAgentsOn([]string{w3})
	s.waitComplete(w3)
	s.addVMOn(w3, red)

	s.Shell(w2, `nft 'add table ip test; add chain ip test c { type filter hook input priority 0; }; add counter ip test w3
		add rule ip test c iifname kvnet-wg ip saddr 10.0.0.13 counter name w3'`)
	keyWorks := func() bool {
		s.Shell(w2, "nft reset counter ip test w3")
		s.sendUDP(s.Node(w3).NS, "10.0.0.12:4789", s.vxlanToVM2(red, "from w3"))
		time.Sleep(6 * time.Second) // for another handshake
		return !strings.Contains(s.Shell(w2, "nft list counter ip test w3"), "packets 0 ")
	}
	if !keyWorks() {
		t.Error("the key of a new node does not work")
	}
	s.Agents[w3].Kill()
	s.Must(s.Ctx, http.MethodDelete, server.NodePath+"/"+w3, nil)
	s.WaitOutput(w2, "wg show kvnet-wg peers | wc -l", "1")
	if keyWorks() {
		t.Error("the key of a deleted node still works")
	}
	s.Shell(w3, "ovs-vsctl del-port tap-third") // cleanup keeps the bridge of a VM that it has not attached
	s.cleanUp(w3)
	if got := s.Shell(w3, routing); got != before {
		t.Errorf("after cleanup the host has:\n%s\nand at first:\n%s", got, before)
	}

	s.Agents[w1].Kill()
	s.Agents[w2].Kill()
	s.NoError(s.Server.Stop())
	time.Sleep(190 * time.Second) // outlasts a session of WireGuard
	s.expectAllAnswered(pings)
	c.expectEncrypted("since the cluster's start")
}
