package agent

import (
	"net/http"
	"testing"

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
	s.startAgents(s.nodes())
	s.waitComplete(s.nodes()...)
	s.waitEncryption(model.EncryptionRequire, 0)
	red := s.addTenant(1)
	c := s.watchCables()
	a := s.agents[w2]
	// The first damage leaves only the nftables table, and the second only the blackhole route.
	for _, damage := range []string{loseRules, loseLink + "; " + loseTable} {
		a.kill()
		s.shell(w2, damage)
		s.sendUDP(red.vm2.NS, vm1IP.String()+":9", []byte("a tenant's secret"))
		ovs.WaitForUpcalls()
		a.start()
		a.waitPage("/readyz", "")
		s.must(probe.Ping(s.within(timeout), red.vm2.NS, vm1IP))
		c.expectEncrypted("after " + damage)
	}

	// A reboot empties this directory, so the switch gets no rules before the agent has diverted its tunnels.
	s.must(contains(s.shell(w2, "ovs-vsctl --bare --columns=private_key list ssl"), s.shell(w2, "echo $OVS_RUNDIR/kvnet-tls/")))

	const peers = "wg show kvnet-wg peers | wc -l"
	s.waitOutput(w1, peers, "1")
	a.kill()
	s.Must(s.ctx, http.MethodDelete, server.NodePath+"/"+w2, nil)
	s.waitOutput(w1, peers, "0")
}
