package agent

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// vxlanPort prints the UDP port of a switch's VXLAN tunnel.
const vxlanPort = `echo port=$(ovs-vsctl --if-exists get interface vxlan options:dst_port).`

var podAddresses = map[string]netip.Addr{w1: netip.MustParseAddr("10.244.0.1"), w2: netip.MustParseAddr("10.244.0.2")}

// startPodNetwork gives both hosts a new VXLAN device on the standard port, as Calico does.
func (s *site) startPodNetwork() (err error) {
	for node, peer := range map[string]string{w1: w2, w2: w1} {
		_, failure := s.Node(node).Shell(s.Ctx, fmt.Sprintf(`ip link del vxlan.calico || true
			ip link add vxlan.calico type vxlan id 4096 dstport 4789 remote %s noudpcsum
			ip address add %s/24 dev vxlan.calico; ip link set vxlan.calico up`, management[peer], podAddresses[node]))
		err = errors.Join(err, failure)
	}
	return err
}

func (s *site) requireBothNetworks(red tenant) {
	s.T.Helper()
	for _, node := range s.Nodes() {
		s.WaitOutput(node, vxlanPort, `port="14789".`)
		s.WaitOutput(node, "nft list chain inet kvnet forward", "dport 14789")
	}
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.NoError(probe.Ping(s.Within(timeout), s.Node(w1).NS, podAddresses[w2]))
	s.waitFindings("UDP port", 0)
}

func TestANewClusterLeavesThePodNetworkItsPort(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.NoError(s.startPodNetwork())
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.requireBothNetworks(red)

	removeDevices := func() {
		s.NoError(s.Kill())
		for _, node := range s.Nodes() {
			s.Shell(node, "ip link del vxlan.calico; ovs-vsctl del-port vxlan")
			s.WaitOutput(node, "echo ports=$(ovs-vsctl --if-exists get open_vswitch . external_ids:kvnet-agent-udp-ports).", "ports=.")
		}
	}
	removeDevices()
	s.NoError(s.Start(s.Ctx))
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.NoError(s.startPodNetwork())
	s.requireBothNetworks(red)

	removeDevices()
	s.NoError(s.startPodNetwork())
	s.NoError(s.Start(s.Ctx))
	s.requireBothNetworks(red)

	// A new store takes the port from the switches, although the standard one is free now.
	s.NoError(errors.Join(s.Kill(), os.RemoveAll(s.DataDir())))
	for _, node := range s.Nodes() {
		s.Shell(node, "ip link del vxlan.calico")
	}
	s.NoError(s.Start(s.Ctx))
	s.NoError(os.Truncate(s.LogFile(), 0))
	s.Must(s.Ctx, http.MethodPost, server.NodePath, s.NodeBody())
	for _, node := range s.Nodes() {
		s.WaitOutput(node, "echo ports=$(ovs-vsctl --if-exists get open_vswitch . external_ids:kvnet-agent-udp-ports).", "ports=.")
	}
	s.Create(s.Ctx, "network", tenantNetwork("net1", 1).Body())
	s.waitLog(s.LogFile(), "14789")
}

func TestAClusterKeepsThePortOfALaterPodNetworkUntilItIsTold(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	if err := s.startPodNetwork(); (err != nil) != ovs.InKernel() { // the userspace datapath binds no port
		t.Fatalf("the pod network's start: %v", err)
	}
	s.NoError(errors.Join(s.Kill(), s.Start(s.Ctx)))
	s.waitComplete(s.Nodes()...)
	found := s.waitFindings("vxlan.calico", 1)[0]
	if port := s.Shell(w1, vxlanPort); found.Severity != api.SeverityProblem || port != "port=." {
		t.Errorf("the tunnel has %s kvnet check says %+v", port, found)
	}
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))

	s.NoError(s.Stop())
	s.Args = append(s.Args, regexp.MustCompile(`--vxlan-port=\d+`).FindString(found.Cure))
	s.NoError(s.Start(s.Ctx))
	s.Eventually("the pod network starts", s.startPodNetwork)
	s.requireBothNetworks(red)
}
