package kubelets

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
)

// testEncryption follows the manual to turn encryption on, reboots the second node, and turns it off again.
// The first team's VM must be on that node, and its router on the other.
func (c *qemuCluster) testEncryption(t *testing.T) {
	team := qemuTeams[0]
	node := c.Nodes[1]
	if c.vms[team].Simulated.Node() != node || c.gateway(t, team) == node {
		t.Fatalf("the traffic of %s crosses no tunnel to %s", team, node)
	}
	expectPlaintext := func() {
		t.Helper()
		stop := c.tapLAN(t)
		c.requireConnections(t)
		if _, readable := stop(); len(readable) == 0 {
			t.Fatal("the wiretap reads nothing without encryption")
		}
	}
	expectPlaintext()

	switches := c.Run(t, switchContainers)
	c.setEncryption(t, true)
	if after := c.Run(t, switchContainers); after != switches {
		t.Errorf("the switches were %s, and are %s", switches, after)
	}
	stop := c.tapLAN(t)
	c.requireConnections(t)
	c.Until(t, "kubectl -n kvnet exec "+c.waitPod(t, "kvnet-switch", node)+" -- ovs-vsctl get-ssl", "/run/openvswitch/kvnet-tls/node.pem")

	stopSending := c.sendSecretsTo(t, team)
	c.testReboot(t)
	stopSending()
	c.requireNoDenials(t, node)
	encrypted, readable := stop()
	t.Logf("through the reboot: %d encrypted and %d readable frames", encrypted, len(readable))
	if encrypted == 0 || len(readable) > 0 {
		t.Errorf("the tunnels are not encrypted: %v", readable[:min(len(readable), 3)])
	}

	c.setEncryption(t, false)
	expectPlaintext()
}

func (c *qemuCluster) setEncryption(t *testing.T, on bool) {
	t.Helper()
	c.Run(t, withLongTimeouts(fromManual(t, "docs/tasks/encrypt.md", fmt.Sprintf("(helm upgrade .*encryptTunnels=%t)", on))))
	step := "kvnet_encryption_step 0"
	if on {
		step = "kvnet_encryption_step 3"
	}
	c.Until(t, fmt.Sprintf("curl -fsS --max-time 120 http://%s:9300/metrics | grep ^kvnet_encryption", c.NodeIP(c.Nodes[0])), step, "kvnet_encryption_pending_nodes 0")
	c.waitComplete(t)
}

const tenantSecret = "a tenant's secret"

// sendSecretsTo streams datagrams to a team's VM through its router, so that packets reach its node at each stage of a boot.
func (c *qemuCluster) sendSecretsTo(t *testing.T, team string) (stop func()) {
	t.Helper()
	address := netip.AddrPortFrom(testcluster.ExternalIP, 7001)
	service, err := probe.ServeUDP(c.External, address)
	must(t, err)
	must(t, probe.AskUDP(harness.Context(t, testcluster.Limit), c.vms[team].NS, 0, address))
	router := net.UDPAddrFromAddrPort(service.Peers()[0])
	must(t, service.Close())
	var conn *net.UDPConn
	must(t, c.External.Bind(func() (err error) {
		conn, err = net.DialUDP("udp4", net.UDPAddrFromAddrPort(address), router)
		return err
	}))
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		defer conn.Close()
		for pause.For(ctx, 200*time.Millisecond) {
			_, _ = conn.Write([]byte(tenantSecret)) // it may be refused
		}
	})
	return func() {
		cancel()
		sender.Wait()
	}
}

// tapLAN records what the nodes send to each other. stop returns the number of WireGuard's frames, and those that show a tenant's.
func (c *qemuCluster) tapLAN(t *testing.T) (stop func() (encrypted int, readable []probe.Frame)) {
	t.Helper()
	// A node's cable goes with its power. A promiscuous bridge also receives what it forwards.
	const lan = "net1"
	must(t, c.External.IP(t.Context(), "link", "set", lan, "promisc", "on"))
	capture, err := probe.StartCapture(c.External, lan)
	must(t, err)
	return func() (encrypted int, readable []probe.Frame) {
		t.Helper()
		frames, err := capture.Stop()
		must(t, err)
		must(t, c.External.IP(t.Context(), "link", "set", lan, "promisc", "off"))
		for _, f := range frames {
			p := f.Packet()
			if udp, ok := p.Layer(layers.LayerTypeUDP).(*layers.UDP); ok && udp.DstPort == 8186 {
				encrypted++
			}
			if showsTenantFrame(p) {
				readable = append(readable, f)
			}
		}
		return encrypted, readable
	}
}

// showsTenantFrame also finds one that an ICMP error quotes. Key 0 has only BFD and probes.
func showsTenantFrame(p gopacket.Packet) bool {
	if tunnel, ok := p.Layer(layers.LayerTypeVXLAN).(*layers.VXLAN); ok {
		return tunnel.VNI != 0
	}
	ip, ok := p.NetworkLayer().(*layers.IPv4)
	outside := testcluster.ExternalIP.AsSlice()
	return ok && !ip.SrcIP.Equal(outside) && !ip.DstIP.Equal(outside) && bytes.Contains(p.Data(), []byte(tenantSecret))
}
