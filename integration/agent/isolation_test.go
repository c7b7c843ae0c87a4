package agent

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// addPod adds a namespace that a node routes for, as a pod network does.
func (s *site) addPod(node string) *netns.NS {
	s.T.Helper()
	pod, err := s.AddNamespace(s.Ctx, "pod")
	s.NoError(err)
	s.NoError(lab.Veth(s.Ctx, pod, "eth0", s.Node(node).NS, "pod0"))
	s.NoError(pod.IP(s.Ctx, "address", "add", "10.244.0.2/24", "dev", "eth0"))
	s.NoError(pod.IP(s.Ctx, "route", "add", "default", "via", "10.244.0.1"))
	s.Shell(node, `ip address add 10.244.0.1/24 dev pod0
		echo 1 >/proc/sys/net/ipv4/ip_forward
		nft add table ip pods
		nft add chain ip pods out '{ type nat hook postrouting priority srcnat; }'
		nft add rule ip pods out ip saddr 10.244.0.0/24 masquerade`)
	return pod
}

// vxlanToVM2 returns a VXLAN payload with a datagram from a tenant's first VM to its second.
func (s *site) vxlanToVM2(t tenant, text string) []byte {
	s.T.Helper()
	from, err := net.ParseMAC(t.mac(1))
	s.NoError(err)
	to, err := net.ParseMAC(t.mac(2))
	s.NoError(err)
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: vm1IP.AsSlice(), DstIP: vm2IP.AsSlice()}
	udp := &layers.UDP{SrcPort: 9, DstPort: 9}
	s.NoError(udp.SetNetworkLayerForChecksum(ip))
	payload, err := probe.Serialize(&layers.VXLAN{ValidIDFlag: true, VNI: uint32(t.segment)},
		&layers.Ethernet{SrcMAC: from, DstMAC: to, EthernetType: layers.EthernetTypeIPv4}, ip, udp, gopacket.Payload(text))
	s.NoError(err)
	return payload
}

func (s *site) sendUDP(from *netns.NS, to string, payload []byte) {
	s.T.Helper()
	conn, err := from.Dial(s.Ctx, "udp", to)
	s.NoError(err)
	defer conn.Close()
	_, err = conn.Write(payload)
	s.NoError(err)
}

func TestNoTunnelPacketOfAPodReachesAVM(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes(), "--tunnel-filter=false")
	s.waitComplete(s.Nodes()...)
	tenant, pod := s.addTenant(1), s.addPod(w1)
	capture, err := probe.StartCapture(tenant.vm2.NS, "eth0")
	s.NoError(err)
	defer func() { _, _ = capture.Stop() }()
	arrived := func(text string) error {
		if len(capture.Matching(func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(text)) })) == 0 {
			return fmt.Errorf("%q has not arrived", text)
		}
		return nil
	}
	const endpoint = "10.0.0.12:4789"
	s.Eventually("without the filter, the masqueraded pod reaches the VM", func() error {
		s.sendUDP(pod, endpoint, s.vxlanToVM2(tenant, "unfiltered"))
		return arrived("unfiltered")
	})

	a := s.Agents[w1]
	a.Kill()
	a.Flags = nil
	a.Start()
	a.WaitPage("/readyz", "")
	s.Shell(w1, "nft delete table inet kvnet") // as a firewall tool might
	s.WaitOutput(w1, "nft list tables", "kvnet")
	s.sendUDP(pod, endpoint, s.vxlanToVM2(tenant, "from the pod"))
	ovs.WaitForUpcalls()
	s.Eventually("the node's own packet arrives", func() error {
		s.sendUDP(s.Node(w1).NS, endpoint, s.vxlanToVM2(tenant, "marker"))
		return arrived("marker")
	})
	if arrived("from the pod") == nil {
		t.Error("a tunnel packet of the pod reached the VM")
	}
	a.WaitPage("/metrics", "kvnet_agent_tunnel_packets_dropped_total 1")

	// The pod's other traffic, and a tunnel between the VMs, pass.
	s.NoError(probe.Ping(s.Within(timeout), pod, netip.MustParseAddr("10.0.0.12")))
	service, err := probe.ServeUDP(tenant.vm2.NS, netip.AddrPortFrom(vm2IP, 4789))
	s.NoError(err)
	defer service.Close()
	s.NoError(probe.AskUDP(s.Within(timeout), tenant.vm1.NS, 0, service.Address))
}

func TestAFullConntrackZoneLeavesOtherTenantsWorking(t *testing.T) {
	testenv.Need(t, testenv.HostSwitch) // see TestAConntrackFloodLeavesRoomInTheKernelsTable
	harness.Long(t)
	t.Run("IPv4", func(t *testing.T) { floodUserspaceTable(t, model.IPv4) })
	t.Run("IPv6", func(t *testing.T) { floodUserspaceTable(t, model.IPv6) })
}

func floodUserspaceTable(t *testing.T, family model.Family) {
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.dualStack = family == model.IPv6
	target := inFamily(family, vm2IP)
	// The default of 20% applies: to the small table, and after a restart to the standard one.
	const tableSize, limitAfterRestart = 1000, 600000
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	greedy, other := s.addTenant(1), s.addTenant(2)
	const limits = "ovs-appctl dpctl/ct-get-limits"
	for _, node := range s.Nodes() {
		s.Shell(node, fmt.Sprint("ovs-appctl dpctl/ct-set-maxconns ", tableSize))
		s.WaitOutput(node, limits+" | grep limit=200, | wc -l", "2")
	}
	service, err := probe.ServeTCP(other.vm2.NS, netip.AddrPortFrom(target, 80))
	s.NoError(err)
	defer service.Close()

	// More connections than the whole table holds, in batches that the switch keeps up with.
	port := 1024
	flood := func() {
		for range 50 {
			port++
			s.sendUDP(greedy.vm1.NS, netip.AddrPortFrom(target, uint16(port)).String(), []byte("x"))
		}
	}
	for port < 1024+3*tableSize {
		flood()
		_, err = probe.AskTCP(s.Within(timeout), other.vm1.NS, 0, service.Address)
		s.NoError(err)
	}
	s.Eventually("the full zone is reported", func() error {
		flood()
		return testsite.Contains(s.Shell(w1, "ovs-vsctl --if-exists get open_vswitch . external_ids:kvnet-agent-problems"), "limit of 200 entries")
	})
	s.waitFinding("it belongs to network net1")
	var entries int
	for line := range strings.Lines(s.Shell(w1, "ovs-appctl dpctl/dump-conntrack")) {
		if strings.HasPrefix(line, "udp,") && strings.Contains(line, "zone=") {
			entries++
		}
	}
	if entries == 0 || entries >= tableSize/2 {
		t.Errorf("the tenant has %d entries with a limit of 200", entries)
	}
	s.Agents[w1].WaitPage("/metrics", `,zone="49`)
	if lines := strings.Fields(s.Shell(w1, limits)); !slices.Contains(lines, "limit=0") || slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, "zone=0,") }) {
		t.Errorf("the default or zone 0 has a limit: %q", lines)
	}

	// The limits return after a restart of the switch, and go when they are turned off.
	s.NoError(s.Node(w1).KillSwitch())
	s.NoError(s.Node(w1).StartSwitch(s.Ctx))
	s.WaitOutput(w1, fmt.Sprintf("%s | grep limit=%d, | wc -l", limits, limitAfterRestart), "2")
	a := s.Agents[w1]
	a.Kill()
	a.Flags = []string{"--conntrack-zone-limit=0"}
	a.Start()
	s.WaitOutput(w1, limits+" | grep zone= | wc -l", "0")
}

func TestAgentLeavesTheSwitchOfOthersAloneAndSaysWhy(t *testing.T) {
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.Shell(w1, "ovs-vsctl del-manager -- set open_vswitch . external_ids:ovn-remote=unix:/nonexistent")
	s.Shell(w2, "ovs-vsctl del-manager -- set-ssl /own/key.pem /own/cert.pem /own/ca.pem")
	const state = "ovs-vsctl show; ovs-vsctl list ssl"
	before := s.Shell(w1, state) + s.Shell(w2, state)
	s.StartAgentsOn(s.Nodes())
	s.waitReason(w1, "OVN has set external_ids:ovn-remote")
	s.waitReason(w2, "ovs-vsctl del-ssl")
	if after := s.Shell(w1, state) + s.Shell(w2, state); after != before {
		t.Errorf("the hosts have changed to:\n%s\nfrom:\n%s", after, before)
	}
	s.Agents[w1].WaitPage("/readyz", "")
	s.Shell(w2, "ovs-vsctl del-ssl")
	s.waitComplete(w2)
}
