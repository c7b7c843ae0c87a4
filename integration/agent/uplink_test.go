package agent

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// newHosts starts a server that requires agents, and creates no node.
func newHosts(t *testing.T, c lab.BareConfig, flags ...string) *site {
	t.Helper()
	ctx := harness.Context(t, ovs.Patience(10*time.Minute))
	return &site{Site: testsite.NewEmpty(t, ctx, c, harness.Options{Members: 1, SecurityGroups: server.Default, Args: append([]string{agentListen, tlsOnly}, flags...)})}
}

var management = map[string]netip.Addr{
	gw1: netip.MustParseAddr("192.0.2.3"), w1: netip.MustParseAddr("192.0.2.11"), w2: netip.MustParseAddr("192.0.2.12"),
}

// putNodes writes the lab's nodes with other interfaces for one physical network, by node. An empty
// one removes the uplink. oneNIC moves the tunnels to the management address.
func (s *site) putNodes(method, network string, intfs map[string]string, oneNIC bool) {
	s.T.Helper()
	body := s.NodeBody()
	for i := range body.Nodes {
		n := &body.Nodes[i]
		if oneNIC {
			n.DataIP = n.ManagementIP
		}
		for j, p := range n.PhysIntfs {
			if intf, named := intfs[n.Hostname]; named && p.Network == network {
				if n.PhysIntfs[j].Intf = intf; intf == "" {
					n.PhysIntfs = nil
					break
				}
			}
		}
	}
	s.Must(s.Ctx, method, server.NodePath, body)
}

// addLinuxBridge puts a NIC into a new Linux bridge.
func (s *site) addLinuxBridge(node, bridge, nic string) {
	s.T.Helper()
	s.Shell(node, fmt.Sprintf("ip link add %s type bridge; ip link set %s master %[1]s; ip link set %[1]s up", bridge, nic))
}

// addOVSBridge puts a NIC into a new Open vSwitch bridge that has no controller.
func (s *site) addOVSBridge(node, bridge, nic string, settings ...string) {
	s.T.Helper()
	if !ovs.InKernel() {
		settings = append(settings, "datapath_type=netdev")
		s.Shell(node, "ip link set "+nic+" arp off") // Linux sees the NIC's frames too
		if nic == "mgmt" {
			fabric, port := s.SegmentPort(node, lab.SegmentManagement)
			s.NoError(fabric.DisableOffloads(port))
		}
	}
	s.Shell(node, fmt.Sprintf("ovs-vsctl add-br %s -- add-port %[1]s %s -- set bridge %[1]s stp_enable=false %[3]s; ip link set %[1]s up",
		bridge, nic, strings.Join(settings, " ")))
}

// moveAddress moves a node's management address to a bridge, as its administrator does beforehand.
func (s *site) moveAddress(node, bridge string) {
	s.T.Helper()
	s.Shell(node, fmt.Sprintf("ip address flush dev mgmt; ip address add %s/24 dev %s", management[node], bridge))
	s.NoError(s.ServerNS.IP(s.Ctx, "neighbour", "flush", "all"))
}

// watchAddress pings a node's management address. The result checks that nothing was lost.
func (s *site) watchAddress(node string) (requireNoLoss func()) {
	s.T.Helper()
	testenv.RequireAlone(s.T)
	s.NoError(probe.Ping(s.Within(timeout), s.ServerNS, management[node]))
	stream, err := probe.StartPing(s.ServerNS, management[node], ovs.Patience(20*time.Millisecond))
	s.NoError(err)
	return func() {
		s.T.Helper()
		if result := stream.Stop(); result.Sent == 0 || len(result.Lost) > 0 || result.Err != nil {
			s.T.Errorf("pings of %s: %s", node, result)
		} else {
			s.T.Logf("pings of %s: %s", node, result)
		}
	}
}

func (s *site) cleanUp(node string) {
	s.T.Helper()
	s.Agents[node].Kill()
	out, err := s.Agents[node].Command("agent", "cleanup").CombinedOutput()
	if err != nil {
		s.T.Fatalf("cleanup of %s: %v: %s", node, err, out)
	}
}

// pair is a provider network with a VM on w1 and one on w2.
type pair struct {
	vms       [2]*lab.Host
	addresses [2]netip.Addr
}

func (s *site) addPair(n testbed.Network) pair {
	s.T.Helper()
	p := s.plugPair(n)
	s.ping(p)
	return p
}

// plugPair is addPair for VMs that may not reach each other yet.
func (s *site) plugPair(n testbed.Network) (p pair) {
	s.T.Helper()
	s.Create(s.Ctx, "network", n.Body())
	s.Create(s.Ctx, "security-group", testbed.GroupBody(n.ID, testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"}))
	for i, worker := range []string{w1, w2} {
		p.addresses[i] = n.Address(101 + i)
		c := n.Guest(fmt.Sprint(n.ID, i), fmt.Sprintf("fa:16:3e:02:%02x:%02x", n.Segment, i), p.addresses[i].String())
		p.vms[i] = s.AddGuest(n, worker, c, n.ID)
	}
	return p
}

func (s *site) ping(p pair) {
	s.T.Helper()
	s.NoError(probe.Ping(s.Within(timeout), p.vms[0].NS, p.addresses[1]))
}

var group = &net.UDPAddr{IP: net.IPv4(239, 1, 1, 2), Port: 5000}

func (s *site) join(ns *netns.NS, intf string) (conn *net.UDPConn) {
	s.T.Helper()
	s.NoError(ns.Do(func() error {
		i, err := net.InterfaceByName(intf)
		if err == nil {
			conn, err = net.ListenMulticastUDP("udp4", i, group)
		}
		return err
	}))
	s.T.Cleanup(func() { conn.Close() })
	return conn
}

// requireMulticast has both VMs join a group, and then send to each other.
func (s *site) requireMulticast(p pair) {
	s.T.Helper()
	var conns [2]*net.UDPConn
	for i, vm := range p.vms {
		capture, err := probe.StartCapture(s.Node(lab.Worker(i+1)).NS, vm.Tap)
		s.NoError(err)
		conns[i] = s.join(vm.NS, "eth0")
		s.Eventually("the VM's membership report", func() error {
			if len(capture.Matching(func(p gopacket.Packet) bool {
				return p.Layer(layers.LayerTypeIGMP) != nil && bytes.Contains(p.Data(), group.IP.To4())
			})) == 0 {
				return errors.New("none was sent")
			}
			return nil
		})
		_, _ = capture.Stop()
	}
	s.ping(p) // follows the reports through the switches
	for i := range conns {
		_, err := conns[i].WriteToUDP([]byte("hello"), group)
		s.NoError(err)
		s.NoError(conns[1-i].SetReadDeadline(time.Now().Add(timeout)))
		for from := netip.IPv4Unspecified(); from != p.addresses[i]; {
			_, sender, err := conns[1-i].ReadFromUDPAddrPort(make([]byte, 16))
			if err != nil {
				s.T.Fatalf("multicast from %s to %s: %v", p.addresses[i], p.addresses[1-i], err)
			}
			from = sender.Addr().Unmap()
		}
	}
}

var (
	flatNetwork = testbed.Network{ID: "flat", CIDR: "192.0.2.0/24", MTU: 1400}
	vlanNetwork = testbed.Network{ID: "vlan", CIDR: "10.20.0.0/24", Type: model.NetworkVLAN, Segment: 20, MTU: 1400}
)

// bridgeState lists what kvnet might change on a host whose address is on br0.
const bridgeState = `ovs-vsctl show | sed 1d | sort
ovs-vsctl get open_vswitch . external_ids
ovs-vsctl --columns=name,fail_mode,protocols,mcast_snooping_enable,other_config,external_ids list bridge | sort
ovs-ofctl --no-stats dump-flows br0 2>/dev/null || true
nft list ruleset
ip -br link show br0 | awk '{print $3}'; ip -br link show master br0; ip -o link show br0 | grep -o 'mtu [0-9]*'`

func TestUplinkIsTheBridgeThatHasTheNodesAddress(t *testing.T) {
	testenv.Alone(t)
	s := newHosts(t, lab.BareConfig{Workers: 2})
	s.Shell(w1, "ip link set mgmt mtu 1460 address fe:00:00:00:00:11") // higher than most random MACs
	s.addLinuxBridge(w1, "br0", "mgmt")
	s.Shell(w1, "ip link set br0 type bridge mcast_query_response_interval 100 mcast_querier 1") // so that it snoops
	s.addOVSBridge(w2, "br0", "mgmt", "mcast_snooping_enable=true")
	s.Shell(w2, "ovs-ofctl add-flow br0 priority=7,dl_type=0x88b5,actions=drop")
	before := map[string]string{}
	for _, node := range s.Nodes() {
		s.moveAddress(node, "br0")
		defer s.watchAddress(node)()
		before[node] = s.Shell(node, "ovs-vsctl del-manager\n"+bridgeState)
	}
	both := map[string]string{w1: "br0", w2: "br0"}
	s.putNodes(http.MethodPost, "flt", both, true)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.WaitOutput(w1, "ip -o link show master br0 | grep fe:ff:", "mtu 1460")
	if got := s.Shell(w2, "ovs-vsctl get-controller br0; ovs-vsctl get-fail-mode br0"); got != "" {
		t.Errorf("the host's bridge has got %q", got)
	}

	flat, vlan := s.addPair(flatNetwork), s.addPair(vlanNetwork)
	service := harness.ServeTCP(t, flat.vms[0].NS, netip.AddrPortFrom(flat.addresses[0], 80))
	_, err := probe.AskTCP(s.Within(timeout), s.Node(w1).NS, 0, service.Address) // the host leaves checksums to its interfaces
	s.NoError(err)
	s.join(s.Node(w1).NS, "br0")
	s.requireMulticast(flat)
	s.requireMulticast(vlan)
	s.requireTunnelsClosedTo(flat)
	s.requireUntracked(flat)
	// A separate VLAN may reuse the address of a node.
	s.Must(s.Ctx, http.MethodPost, server.NodePath, testbed.Object{"nodes": []testbed.Object{{"hostname": "twin", "type": "OTHER", "managementIp": vlan.addresses[0]}}})
	s.WaitInstalled(s.Ctx)
	s.ping(vlan)

	// A restart of Open vSwitch, and then what a reboot leaves of the veth pair.
	node := s.Node(w1)
	for _, reboot := range []bool{false, true} {
		s.NoError(node.Stop())
		if reboot {
			s.Agents[w1].Kill()
			s.Shell(w1, "ip link del kvv0-br0")
		}
		s.NoError(node.StartDatabase(s.Ctx))
		s.NoError(node.StartSwitch(s.Ctx))
		if reboot {
			s.Agents[w1].Start()
		}
		s.WaitInstalled(s.Ctx)
		s.ping(flat)
	}

	s.putNodes(http.MethodPut, "flt", map[string]string{w1: "", w2: ""}, true)
	s.WaitOutput(w1, "ip -o link | grep -c kvv || true", "0")
	s.WaitOutput(w2, "echo $(ovs-vsctl list-ports br0).", "mgmt.")
	s.putNodes(http.MethodPut, "flt", both, true)
	s.ping(vlan)

	for _, node := range s.Nodes() {
		s.Shell(node, "for port in $(ovs-vsctl --bare --columns=name find interface 'external_ids:iface-id!=none'); do ovs-vsctl del-port $port; done")
		s.cleanUp(node)
		if after := s.Shell(node, bridgeState); after != before[node] {
			t.Errorf("%s after cleanup:\n%s\nand before:\n%s", node, after, before[node])
		}
	}
}

// requireUntracked checks that rules like kube-proxy's on w1 do not see the connections of its VM.
func (s *site) requireUntracked(p pair) {
	s.T.Helper()
	if s.Shell(w1, "modprobe br_netfilter 2>/dev/null || true; cat /proc/sys/net/bridge/bridge-nf-call-iptables 2>/dev/null || true") != "1" {
		s.T.Log("the kernel has no br_netfilter")
		return
	}
	s.WaitOutput(w1, "nft list tables", "bridge kvnet")
	s.Shell(w1, `nft add table ip proxy
		nft add chain ip proxy services '{ type nat hook prerouting priority dstnat; }'
		nft add rule ip proxy services tcp dport 81 dnat to 192.0.2.11:82
		nft add chain ip proxy through '{ type filter hook forward priority 0; }'
		nft add rule ip proxy through ct state != untracked drop`)
	for i, vm := range p.vms {
		service := harness.ServeTCP(s.T, vm.NS, netip.AddrPortFrom(p.addresses[i], 81))
		_, err := probe.AskTCP(s.Within(timeout), p.vms[1-i].NS, 0, service.Address)
		s.NoError(err)
	}
	// What is sent to the host itself is still translated.
	harness.ServeTCP(s.T, s.Node(w1).NS, netip.AddrPortFrom(management[w1], 82))
	_, err := probe.AskTCP(s.Within(timeout), p.vms[0].NS, 0, netip.AddrPortFrom(management[w1], 81))
	s.NoError(err)
	s.Shell(w1, "nft delete table ip proxy")
}

// requireTunnelsClosedTo checks that a VM on the underlay's wire can neither send into a tunnel network of w2
// nor claim a node's address, although its port allows all addresses.
func (s *site) requireTunnelsClosedTo(p pair) {
	s.T.Helper()
	const mac = "fa:16:3e:02:00:00"
	vm, own := p.vms[0], p.addresses[0]
	port := testbed.PortBody(vm.Name, flatNetwork.ID, mac, own.String(), "", flatNetwork.ID)
	port["allowedAddresses"] = []string{"0.0.0.0/0"}
	s.Must(s.Ctx, http.MethodPut, "/onos/kubevirtnetworking/port/"+mac, port)
	third := flatNetwork.Address(13) // w1's tunnel filter would drop its own address
	s.Must(s.Ctx, http.MethodPost, server.NodePath, testbed.Object{"nodes": []testbed.Object{{"hostname": "third", "type": "OTHER", "managementIp": third, "dataIp": third}}})
	t, n := tenant{segment: 1}, tenantNetwork("net1", 1)
	s.Create(s.Ctx, "network", n.Body())
	s.Create(s.Ctx, "security-group", testbed.GroupBody(n.ID, testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"}))
	var vms []*lab.Host
	for i, ip := range []netip.Addr{vm1IP, vm2IP} {
		c := n.Guest(fmt.Sprint("tunnel", i), t.mac(i+1), ip.String())
		vms = append(vms, s.AddGuest(n, lab.Worker(i+1), c, n.ID))
	}
	if ovs.InKernel() { // a tunnel of the userspace datapath cannot end on a Linux bridge
		s.NoError(probe.Ping(s.Within(timeout), vms[0].NS, vm2IP))
	}
	capture, err := probe.StartCapture(vms[1].NS, "eth0")
	s.NoError(err)
	defer func() { _, _ = capture.Stop() }()
	arrived := func(text string) bool {
		return len(capture.Matching(func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(text)) })) > 0
	}
	endpoint := netip.AddrPortFrom(management[w2], 4789)
	fromNode := func(text string) {
		s.Eventually("the tunnel packet of a node arrives", func() error {
			if s.sendUDP(s.Node(w1).NS, endpoint.String(), s.vxlanToVM2(t, text)); !arrived(text) {
				return errors.New("it has not")
			}
			return nil
		})
	}
	s.WaitInstalled(s.Ctx)
	fromNode("first marker")
	source, err := net.ParseMAC(mac)
	s.NoError(err)
	wire, err := probe.StartCapture(s.ServerNS, "eth0")
	s.NoError(err)
	defer func() { _, _ = wire.Stop() }()
	claims := func(ip netip.Addr) func(gopacket.Packet) bool {
		return func(p gopacket.Packet) bool {
			arp, ok := p.Layer(layers.LayerTypeARP).(*layers.ARP)
			return ok && bytes.Equal(arp.SourceHwAddress, source) && bytes.Equal(arp.SourceProtAddress, ip.AsSlice())
		}
	}
	sender, err := probe.StartCapture(vm.NS, "eth0")
	s.NoError(err)
	defer func() { _, _ = sender.Stop() }()
	free := flatNetwork.Address(150)
	s.NoError(errors.Join(sender.SendARPRequest(model.MAC(source), management[w2], management[w2]), sender.SendARPRequest(model.MAC(source), free, free)))
	_, err = wire.Wait(s.Within(timeout), 1, claims(free))
	if s.NoError(err); len(wire.Matching(claims(management[w2]))) > 0 {
		s.T.Error("a VM has claimed a node's address")
	}
	destination, err := net.ParseMAC(s.Shell(w2, "ip -br link show br0 | awk '{print $3}'"))
	s.NoError(err)
	for _, from := range []netip.Addr{own, management[w1], third} {
		ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: from.AsSlice(), DstIP: endpoint.Addr().AsSlice()}
		udp := &layers.UDP{SrcPort: 9, DstPort: layers.UDPPort(endpoint.Port())}
		s.NoError(udp.SetNetworkLayerForChecksum(ip))
		frame, err := probe.Serialize(&layers.Ethernet{SrcMAC: source, DstMAC: destination, EthernetType: layers.EthernetTypeIPv4},
			ip, udp, gopacket.Payload(s.vxlanToVM2(t, "from the VM")))
		s.NoError(err)
		s.NoError(probe.SendFrame(vm.NS, "eth0", frame))
	}
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, management[w2]))
	ovs.WaitForUpcalls()
	if fromNode("second marker"); arrived("from the VM") {
		s.T.Error("a VM of a provider network has sent into a tunnel network")
	}
}

func TestUplinkWithAnAddressIsRefusedAndAnotherIsSetUp(t *testing.T) {
	testenv.Alone(t)
	s := newHosts(t, lab.BareConfig{Workers: 2})
	defer s.watchAddress(w1)()
	s.Shell(w2, "ip link set eth1 down")
	s.putNodes(http.MethodPost, "flt", map[string]string{w1: "mgmt"}, false)
	s.StartAgentsOn(s.Nodes())
	const refusal = "uplink mgmt has the address 192.0.2.11/24, which the host would lose"
	s.waitReason(w1, refusal)

	s.putNodes(http.MethodPut, "flt", nil, false)
	s.waitComplete(s.Nodes()...)
	s.requireMulticast(s.addPair(testbed.Network{ID: "flat", CIDR: "10.30.0.0/24"}))
	s.requireMulticast(s.addPair(vlanNetwork))

	s.Agents[w1].Kill()
	s.putNodes(http.MethodPut, "flt", map[string]string{w1: "mgmt"}, false)
	s.waitReason(w1, "uplink mgmt waits until the host's agent")
	s.Agents[w1].Start()
	s.waitReason(w1, refusal)
	// The database's log has all that was ever written.
	if got := s.Shell(w1, `grep -c '"name":"mgmt"' $OVS_RUNDIR/conf.db || true`); got != "0" {
		t.Errorf("mgmt was written to the database %s times", got)
	}
}

func TestUplinkOnTheKernelsDatapathLeavesTheHostItsAddresses(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // the userspace datapath takes no frames away from the host
	s := newHosts(t, lab.BareConfig{Workers: 1})
	fabric, port := s.SegmentPort(w1, lab.SegmentProvider)
	s.NoError(fabric.IP(s.Ctx, "link", "set", port, "master", lab.SegmentManagement))
	s.NoError(s.ServerNS.Batch(s.Ctx, "link add v5 link eth0 type vlan id 5\nlink set v5 up\naddress add 10.50.0.1/24 dev v5"))
	s.Shell(w1, "ip link set eth1 arp off; ip link add v5 link eth1 type vlan id 5; ip link set v5 arp on up; ip address add 10.50.0.11/24 dev v5")
	s.putNodes(http.MethodPost, "flt", nil, false)
	s.StartAgentsOn(s.Nodes())
	s.WaitOutput(w1, "ip -o link show eth1", "master ovs-system")
	s.NoError(probe.Ping(s.Within(timeout), s.ServerNS, netip.MustParseAddr("10.50.0.11")))

	// The management address comes to the attached NIC.
	s.Shell(w1, "ip link set eth1 arp on; ip link set mgmt down")
	s.moveAddress(w1, "eth1")
	s.NoError(probe.Ping(s.Within(timeout), s.ServerNS, management[w1]))
	s.WaitOutput(w1, "ovs-vsctl get open_vswitch . external_ids:kvnet-agent-uplinks", "uplink eth1 has the address")
}

// addExternalHost puts the upstream router on the management network.
func (s *site) addExternalHost() {
	s.T.Helper()
	_, err := s.AddSegmentHost(s.Ctx, lab.SegmentManagement, lab.HostConfig{
		Name: "upstream", MAC: lab.PeerMAC, Address: lab.PeerIP + "/24", Extra: []string{lab.InternetIP + "/32"},
	})
	s.NoError(err)
}

func TestUplinkOfACombinedNodeCarriesItsTunnelsToo(t *testing.T) {
	testenv.Alone(t)
	s := newHosts(t, lab.BareConfig{Workers: 2, Combined: 1})
	for _, node := range s.Nodes() {
		s.addOVSBridge(node, "br0", "mgmt")
		s.moveAddress(node, "br0")
	}
	s.waitCheck(w1, []string{"--uplink", "mgmt"}, 0, "warning +uplinks +mgmt is a port of an Open vSwitch bridge")
	s.putNodes(http.MethodPost, "external", map[string]string{w1: "br0"}, true)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	tenant, lan := s.addTenant(1), testbed.Network{ID: "lan", CIDR: "192.0.2.0/24"}
	s.Create(s.Ctx, "network", lan.Body())
	router := testbed.RouterBody("router", "fa:16:3e:01:00:01", lan.ID, lan.Address(100).String(), "net1")
	router["peerRouter"] = testbed.Object{"ip": lab.ServerIP}
	s.Create(s.Ctx, "router", router)
	requireSNAT := func() {
		t.Helper()
		for _, vm := range []*lab.Host{tenant.vm1, tenant.vm2} {
			s.NoError(probe.Ping(s.Within(timeout), vm.NS, netip.MustParseAddr(lab.ServerIP)))
		}
	}
	requireSNAT()

	// Like a probe of a node whose MAC the switch has not resolved yet. Its ARP request reaches br-gw.
	frame := "fe6b00000000020000000001" + "88b5" + strings.Repeat("00", 46)
	s.Shell(w1, "ovs-ofctl -O OpenFlow13 packet-out br-tun 'in_port=controller packet="+frame+" actions=set_field:192.0.2.99->tun_dst,output:vxlan'")
	requireSNAT()
}

func TestUplinkOfAGatewayWhoseAddressIsOnItsPhysicalBridge(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newHosts(t, lab.BareConfig{Gateways: 1, Workers: 2})
	s.addOVSBridge(gw1, lab.BrExternal, "mgmt", fmt.Sprintf("other_config:datapath-id=%016x", uint64(lab.BridgeDPID(gw1, lab.BrExternal))))
	s.moveAddress(gw1, lab.BrExternal)
	s.addExternalHost()
	requireNoLoss := s.watchAddress(gw1)
	s.putNodes(http.MethodPost, "external", map[string]string{gw1: "mgmt"}, false)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	tenant := s.addTenant(1)
	s.addRouter(tenant)
	requireNoLoss()
	s.WaitHealthy(s.Ctx)
	s.requireRouterClosedToNodes(tenant)

	node := s.Node(gw1)
	s.NoError(node.KillSwitch())
	s.NoError(node.StartSwitch(s.Ctx))
	s.NoError(probe.Ping(s.Within(timeout), s.ServerNS, management[gw1]))
	s.NoError(probe.Ping(s.Within(timeout), tenant.vm1.NS, internet))

	// An address on a bridge that kvnet has made outlives kvnet too.
	neighbour := s.PlugLANHost(s.Ctx, lab.HostConfig{Name: "lan", MAC: "02:00:00:00:30:01", Address: "10.30.0.1/24"})
	s.Shell(gw1, "ip link set eth1 arp off; ip address add 10.30.0.3/24 dev br-flt; ip link set br-flt up")
	s.WaitOutput(gw1, "ovs-vsctl list-br", "kv-flt")
	s.waitComplete(gw1)
	defer s.watchAddress(gw1)()
	s.cleanUp(gw1)
	s.NoError(probe.Ping(s.Within(timeout), neighbour.NS, netip.MustParseAddr("10.30.0.3")))
}

func TestUplinkThroughAHostBridgeHasTheCarrierOfItsNIC(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	for name, c := range map[string]struct {
		hosts    lab.BareConfig
		gateways []string
	}{
		"dedicated": {lab.BareConfig{Gateways: 2, Workers: 3}, []string{gw1, lab.GatewayName(2)}},
		"combined":  {lab.BareConfig{Workers: 3, Combined: 2}, []string{w1, w2}},
	} {
		t.Run(name, func(t *testing.T) {
			s, w3 := newHosts(t, c.hosts), lab.Worker(3)
			s.addLinuxBridge(c.gateways[0], "br0", lab.IntfExternal)
			s.addOVSBridge(c.gateways[1], "br0", lab.IntfExternal)
			s.addLinuxBridge(w3, "br1", lab.IntfFlat)
			body := s.NodeBody() // the gateways come first, and w3 last
			body.Nodes[0].PhysIntfs[1].Intf, body.Nodes[1].PhysIntfs[1].Intf, body.Nodes[len(body.Nodes)-1].PhysIntfs[0].Intf = "br0", "br0", "br1"
			s.Must(s.Ctx, http.MethodPost, server.NodePath, body)
			s.StartAgentsOn(s.Nodes())
			s.waitComplete(s.Nodes()...)
			tenant := s.addTenant(1)
			s.addRouter(tenant)
			for _, gateway := range c.gateways {
				s.NoError(s.SetLink(s.Ctx, gateway, lab.IntfExternal, false))
				s.waitReason(gateway, "interface br0 to physical network external is down")
				s.NoError(probe.Ping(s.Within(timeout), tenant.vm1.NS, internet))
				s.NoError(s.SetLink(s.Ctx, gateway, lab.IntfExternal, true))
				s.waitComplete(gateway)
			}
			s.NoError(s.SetLink(s.Ctx, w3, lab.IntfFlat, false))
			s.waitReason(w3, "interface br1 to physical network flt is down")
		})
	}
}

// requireRouterClosedToNodes checks that a router which has got a node's address sends nothing to the nodes.
func (s *site) requireRouterClosedToNodes(t tenant) {
	s.T.Helper()
	wire, err := probe.StartCapture(s.Lab.Host("upstream").NS, "eth0")
	s.NoError(err)
	defer func() { _, _ = wire.Stop() }()
	sent := func(text string) bool {
		s.sendUDP(t.vm1.NS, netip.AddrPortFrom(management[w2], 4789).String(), []byte(text))
		s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, internet))
		return len(wire.Matching(func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(text)) })) > 0
	}
	if !sent("from an ordinary address") {
		s.T.Fatal("the router does not forward to a node")
	}
	s.Must(s.Ctx, http.MethodPost, server.NodePath, testbed.Object{"nodes": []testbed.Object{{"hostname": "late", "type": "OTHER", "managementIp": "172.16.0.10"}}})
	s.Eventually("the router stops forwarding to a node", func() error {
		if sent(fmt.Sprint("from a node's address at ", time.Now().UnixNano())) {
			return errors.New("it still does")
		}
		return nil
	})
}
