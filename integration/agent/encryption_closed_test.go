package agent

import (
	"net/http"
	"testing"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// This is the short form of TestEncryptionFailsClosed and TestEncryptionAdmitsANewNodeAndExcludesADeletedOne.
func TestEncryptionLeaksNothingWithoutAnAgentAndForgetsADeletedNode(t *testing.T) {
	t.Parallel()
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}, encryptTunnels)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.waitEncryption(model.EncryptionRequire, 0)
	red := s.addTenant(1)
	c := s.watchCables()
	a := s.Agents[w2]
	// The first damage leaves only the nftables table, and the second only the blackhole route.
	for _, damage := range []string{loseRules, loseLink + "; " + loseTable} {
		a.Kill()
		s.Shell(w2, damage)
		s.sendUDP(red.vm2.NS, vm1IP.String()+":9", []byte("a tenant's secret"))
		ovs.WaitForUpcalls()
		a.Start()
		a.WaitPage("/readyz", "")
		s.NoError(probe.Ping(s.Within(timeout), red.vm2.NS, vm1IP))
		c.expectEncrypted("after " + damage)
	}

	// A reboot empties this directory, so the switch gets no rules before the agent has diverted its tunnels.
	s.NoError(testsite.Contains(s.Shell(w2, "ovs-vsctl --bare --columns=private_key list ssl"), s.Shell(w2, "echo $OVS_RUNDIR/kvnet-tls/")))

	const peers = "wg show kvnet-wg peers | wc -l"
	s.WaitOutput(w1, peers, "1")
	a.Kill()
	s.Must(s.Ctx, http.MethodDelete, server.NodePath+"/"+w2, nil)
	s.WaitOutput(w1, peers, "0")
}
