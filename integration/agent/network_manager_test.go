package agent

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
)

// A network manager may set the port up, and run DHCP on it. The host would then respond to ARP for its addresses there.
func TestTheInternalPortOfTheEgressBridgeCarriesNothing(t *testing.T) {
	t.Parallel()
	s, _ := newEgressSite(t)
	red := s.tenants[0]
	s.requireSource(red, red.vm1)
	node := s.gateway(red)
	port := model.PhysicalBridge(model.NodeEgress)
	const isolated = "ovs-vsctl --bare --columns=name find port 'trunks!=[]'"
	s.Shell(node, "ovs-vsctl clear port "+port+" trunks") // as v0.7.0 has made it
	s.WaitOutput(node, isolated, port)
	if got := s.Shell(node, isolated); got != port {
		t.Errorf("the isolated ports are %s", got)
	}

	s.Shell(node, "ovs-vsctl set bridge "+port+" external_ids:applied=yes; ip link set "+port+" up") // ovs-vsctl waits for the switch
	capture, err := probe.StartCapture(s.Node(node).NS, model.NodeEgress)
	s.NoError(err)
	for _, from := range []string{port, model.NodeEgress} { // broadcasts in both directions
		s.Shell(node, "busybox arping -D -c 1 -w 1 -I "+from+" 169.254.200.1")
	}
	ovs.WaitForUpcalls()
	s.requireSource(red, red.vm1)
	mac := s.Shell(node, "ip -br link show "+port+" | awk '{print $3}'")
	sent := capture.Matching(func(p gopacket.Packet) bool { return p.LinkLayer().(*layers.Ethernet).SrcMAC.String() == mac })
	if all, err := capture.Stop(); len(sent) > 0 || len(all) == 0 || err != nil {
		t.Errorf("of %d frames, these came from %s: %v, %v", len(all), port, sent, err)
	}
	if received := s.Shell(node, "awk '$1 == \""+port+":\" {print $3}' /proc/net/dev"); received != "0" {
		t.Errorf("%s has received %s frames", port, received)
	}
}

func TestCheckNamesAnUplinkThatKeepsGoingDown(t *testing.T) {
	t.Parallel()
	s := newHosts(t, lab.BareConfig{Workers: 1})
	s.putNodes(http.MethodPost, "flt", nil, false)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	for range 3 {
		s.Shell(w1, "ip link set eth1 down")
		s.WaitOutput(w1, "ip link show eth1", ",UP")
	}
	if f := s.waitFindings("keeps setting uplink eth1 down", 1)[0]; f.Key != w1 || !strings.Contains(f.Cure, "#network-managers") {
		t.Errorf("the finding is %+v", f)
	}
}
