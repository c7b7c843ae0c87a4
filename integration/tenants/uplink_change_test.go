package tenants

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/cluster/store"
	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

func TestANewUplinkIsAnnounced(t *testing.T) {
	t.Parallel()
	s := newSite(t).overIPv6()
	s.run("of a worker and a gateway", true, func(s *site) { newUplinks(s, gw1) })
	s.run("for unbound ports that name their worker", true, newUplinkOfUnboundPorts)
	s.run("for a port from Kubernetes", true, newUplinkOfAKubernetesPort)
	s.run("not for a VM that may run elsewhere", false, newUplinkDuringMigration)
	s.run("whose carrier comes later", false, func(s *site) {
		lateUplink(s, func(n nic) (name string, start func()) {
			s.NoError(n.fabric.IP(s.Ctx, "link", "set", n.end, "down"))
			return n.name, func() { s.NoError(n.fabric.IP(s.Ctx, "link", "set", n.end, "up")) }
		})
	})
	s.run("whose carrier comes without a leader", true, func(s *site) {
		lateUplink(s, func(n nic) (name string, start func()) {
			s.NoError(n.fabric.IP(s.Ctx, "link", "set", n.end, "down"))
			return n.name, func() {
				s.whileServerIsDown(func() {
					s.NoError(n.fabric.IP(s.Ctx, "link", "set", n.end, "up"))
					s.WaitOutput(w1, "ovs-vsctl get interface "+n.name+" link_state", "up")
				})
			}
		})
	})
	s.run("not after a restart alone", false, restartAnnouncesNoUplink)
	s.run("that appears later", false, func(s *site) {
		lateUplink(s, func(n nic) (name string, start func()) {
			return "late0", func() { s.Shell(w1, "ip link set "+n.name+" down; ip link set "+n.name+" name late0 up") }
		})
	})
	s.run("that is an Open vSwitch bridge", false, func(s *site) {
		vms := s.addWaitingVMs(w1)
		n := s.addNIC(w1, lab.SegmentProvider)
		datapath := s.Shell(w1, "ovs-vsctl get bridge br-int datapath_type")
		s.Shell(w1, "ovs-vsctl add-br host0 -- set bridge host0 datapath_type="+datapath+" -- add-port host0 "+n.name)
		s.setUplinks(w1, map[string]string{"flt": "host0"})
		s.expectWaitingVMs(vms)
	})
}

func TestTheNewUplinksOfACombinedNodeAreAnnounced(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	newUplinks(newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}).overIPv6(), w1)
}

func TestANewUplinkThatIsALinuxBridgeIsAnnounced(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newAgentSite(t, gatewayAndWorkers)
	vms := s.addWaitingVMs(w1)
	n := s.addNIC(w1, lab.SegmentProvider)
	s.Shell(w1, "ip link add host0 up type bridge; ip link set "+n.name+" master host0")
	s.setUplinks(w1, map[string]string{"flt": "host0"})
	s.expectWaitingVMs(vms)

	time.Sleep(4 * time.Second) // the repeats must not do the work; counting them fails if the new bridge port has lost one
	next := s.addNIC(w1, lab.SegmentProvider)
	cable := s.Watch("the next cable", next.fabric, next.end)
	s.Agents[w1].Kill() // so that it sees no lost carrier
	s.Shell(w1, "ip link set "+n.name+" nomaster; ip link set "+next.name+" master host0")
	s.Agents[w1].Start()
	s.awaitClaims(cable, 1, vms.claims()...)
	s.expectWaitingVMs(vms)
}

func TestAnUplinkWithSpanningTreeIsAnnouncedOnceItForwards(t *testing.T) {
	t.Parallel()
	s := newAgentSite(t, gatewayAndWorkers)
	vms := s.addWaitingVMs(w1)
	n := s.addNIC(w1, lab.SegmentProvider)
	// Listening and learning take 3 s each, which outlasts the repeats of an early announcement.
	s.Shell(w1, "ip link add host0 up type bridge forward_delay 300 stp_state 1; ip link set "+n.name+" master host0")
	s.setUplinks(w1, map[string]string{"flt": "host0"})
	s.expectWaitingVMs(vms)

	s.Shell(w1, "ip link set host0 type bridge forward_delay 3000; ip link set "+n.name+" nomaster; ip link set "+n.name+" master host0")
	s.Eventually("kvnet check names the cause", func() error {
		return testsite.Contains(s.Request(http.MethodGet, "/kvnet/v1/check", nil).Body, "its spanning tree does not forward on "+n.name, "stp_state 0")
	})
}

func TestCheckWarnsOfAMigrationToANodeWithoutAWorkingUplink(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t)
	mobile, _ := s.addMigratingVM()
	const warning = "its migration would cut the VM off"
	check := func() string { return s.Request(http.MethodGet, "/kvnet/v1/check", nil).Body }
	if findings := check(); strings.Contains(findings, warning) {
		t.Errorf("both nodes have the uplink: %s", findings)
	}
	s.Shell(w2, "ip link set "+lab.IntfFlat+" down")
	s.Eventually("the warning", func() error { return testsite.Contains(check(), warning, "is down on node w2", "kvnet edit node w2") })
	s.NoError(mobile.Unplug(s.Ctx, s.Node(w2)))
	s.Eventually("its end", func() error {
		if findings := check(); strings.Contains(findings, warning) {
			return errors.New(findings)
		}
		return nil
	})
}

// BenchmarkPauseAfterAnUplinkChange pings a VM and a floating IP every 10 ms, while the uplink of their node changes.
func BenchmarkPauseAfterAnUplinkChange(b *testing.B) {
	s := newSite(b)
	lan, red := s.AddNetwork("lan", flat, "10.30.0"), s.AddTenant("red", vxlan)
	vm, behind := s.AddVM("vm", lan, w1, 11), s.AddVM("behind", red.First, w2, 12)
	floating, _ := s.AddFloatingIP("fip", red.Router, behind.Name, behind.Addr)
	client := s.AddMachine("client", lab.SegmentProvider, lan.Address(201))
	// Its own ARP would end the pause.
	s.RunIP(vm, "neigh", "replace", client.Addr.String(), "lladdr", client.MAC.String(), "dev", "eth0")
	s.Settle()
	for _, c := range []struct {
		unit, node, physical, segment string
		from                          *host
		to                            netip.Addr
	}{
		{"vm-pause-ms", w1, "flt", lab.SegmentProvider, client, vm.Addr},
		{"floating-ip-pause-ms", gw1, "external", lab.SegmentExternal, s.Upstream, floating},
	} {
		n := s.addNIC(c.node, c.segment)
		stream, err := probe.StartPing(c.from.NS, c.to, 10*time.Millisecond)
		s.NoError(err)
		awaitResponses := func(count int) {
			count += stream.Answered()
			s.Eventually("responses from "+c.to.String(), func() error {
				if stream.Answered() < count {
					return errors.New("too few")
				}
				return nil
			})
		}
		awaitResponses(400) // the first announcements end meanwhile
		s.setUplinks(c.node, map[string]string{c.physical: n.name})
		s.WaitOutput(c.node, "ovs-vsctl list-ports "+model.PhysicalBridge(c.physical), n.name)
		awaitResponses(100)
		b.ReportMetric(float64(stream.Stop().LongestGap.Milliseconds()), c.unit)
	}
}

// nic is a further interface of a node, with the other end of its cable.
type nic struct {
	name   string
	fabric *netns.NS
	end    string
}

func (s *site) addNIC(node, segment string) nic {
	s.T.Helper()
	n := nic{name: s.NewName("e")}
	n.fabric, n.end = s.SegmentPort(node+"-"+n.name, segment)
	s.NoError(lab.Veth(s.Ctx, s.Node(node).NS, n.name, n.fabric, n.end))
	s.NoError(n.fabric.IP(s.Ctx, "link", "set", n.end, "master", segment))
	return n
}

// setUplinks gives some physical networks of a node other interfaces, and the others those that the lab began with.
func (s *site) setUplinks(node string, intfs map[string]string) {
	s.T.Helper()
	body := s.NodeBody()
	for i, n := range body.Nodes {
		if n.Hostname != node {
			continue
		}
		for j, p := range n.PhysIntfs {
			if intf, ok := intfs[p.Network]; ok {
				n.PhysIntfs[j].Intf = intf
			}
		}
		s.Send(http.MethodPut, server.NodePath, lab.NodeBody{Nodes: body.Nodes[i : i+1]})
	}
}

// claim is a frame that says where something is.
type claim struct {
	name string
	tag  uint16
	is   func(frame []byte) bool
}

func rarpOf(name string, mac net.HardwareAddr, tag uint16) claim {
	return claim{"RARP of " + name, tag, func(frame []byte) bool { return bytes.Equal(frame, packet.RARPFrame(model.MAC(mac))) }}
}

// announcementOf is gratuitous ARP or an unsolicited advertisement. A nil MAC stands for any.
func announcementOf(name string, mac net.HardwareAddr, ip netip.Addr, tag uint16) claim {
	return claim{fmt.Sprintf("announcement of %s %s", name, ip), tag, func(frame []byte) bool {
		source := frame[6:12]
		return (mac == nil || bytes.Equal(source, mac)) && bytes.Equal(frame, packet.AnnouncementFrame(model.MAC(source), ip))
	}}
}

// listenerOf is an MLD report, which in version 1 goes to the group itself.
func listenerOf(ip netip.Addr, tag uint16) claim {
	group := packet.SolicitedNode(ip).AsSlice()
	return claim{"MLD report for " + ip.String(), tag, func(frame []byte) bool {
		p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.NoCopy)
		report, ok := p.Layer(layers.LayerTypeMLDv1MulticastListenerReport).(*layers.MLDv1MulticastListenerReportMessage)
		return ok && bytes.Equal(report.MulticastAddress, group)
	}}
}

func (c claim) countAt(h *host) (count int) {
	for _, f := range h.Capture.Frames() {
		var tag uint16
		if f.Tag != nil {
			tag = binary.BigEndian.Uint16(f.Tag[2:]) & 0xfff
		}
		if tag == c.tag && c.is(f.Data) {
			count++
		}
	}
	return count
}

// awaitClaims waits until a host has received each claim some times.
func (s *site) awaitClaims(at *host, times int, claims ...claim) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%s gets each claim %d times", at.Name, times), func() error {
		var missing []string
		for _, c := range claims {
			if c.countAt(at) < times {
				missing = append(missing, c.name)
			}
		}
		if len(missing) > 0 {
			return errors.New("missing: " + strings.Join(missing, "; "))
		}
		return nil
	})
}

// expectUnicast sends datagrams from a machine until one arrives. Unlike ExpectDelivery it sends no markers, from which switches would learn.
func (s *site) expectUnicast(from *host, to endpoint, tag uint16, at *host) {
	s.T.Helper()
	token := s.NewToken()
	ethernet, ip := testsite.Headers(from.Endpoint(), to, layers.IPProtocolUDP)
	udp := &layers.UDP{SrcPort: layers.UDPPort(10000 + s.Next()), DstPort: testsite.UDPPort}
	s.NoError(udp.SetNetworkLayerForChecksum(ip))
	frame, err := probe.Serialize(ethernet, ip, udp, gopacket.Payload(token))
	s.NoError(err)
	s.Eventually(fmt.Sprintf("a datagram for %s reaches %s", to.IP, at.Name), func() error {
		s.NoError(from.Capture.Send(packet.Tagged(frame, tag)))
		if len(at.Received(token)) == 0 {
			return errors.New("it does not")
		}
		return nil
	})
}

// ipv4 returns a host with its IPv4 address.
func ipv4(h *host) *host {
	if h.V4 != nil {
		return h.V4
	}
	return h
}

// waitingVMs are VMs of physical networks that have spoken once, and a machine on their LAN.
type waitingVMs struct {
	flat, tagged *host
	vlan         *testsite.Network
	nested       endpoint // a machine inside tagged
	machine      *host
}

func (s *site) addWaitingVMs(worker string) waitingVMs {
	s.T.Helper()
	untagged := s.AddNetwork("flat", flat, "10.30.0")
	w := waitingVMs{vlan: s.AddNetwork("vlan", vlan, "10.40.0")}
	w.nested = endpoint{MAC: s.NewMAC(), IP: w.vlan.Address4(100)}
	allowMAC := func(v *testsite.VMSpec) { maps.Copy(v.Port, allowedMACs(w.nested.MAC)) }
	w.flat = ipv4(s.AddVM("flat", untagged, worker, 11))
	w.tagged = ipv4(s.AddVM("vlan", w.vlan, worker, 11, allowMAC, testsite.Allowed(testsite.HostPrefix(w.nested.IP))))
	w.machine = ipv4(s.AddMachine("lan", lab.SegmentProvider, untagged.Address4(201)))
	s.Settle()
	s.ExpectDelivery("an untagged broadcast", w.flat.UDPTo(testsite.Broadcast), hosts{w.machine}, nil)
	s.ExpectDelivery("a tagged broadcast", w.tagged.UDPTo(testsite.Broadcast), hosts{w.machine}, nil)
	s.ExpectDelivery("a broadcast from an allowed MAC", w.tagged.UDPAs(w.nested, testsite.Broadcast), hosts{w.machine}, nil)
	return w
}

func (w waitingVMs) claims() []claim {
	return []claim{rarpOf(w.flat.Name, w.flat.MAC, 0), rarpOf(w.tagged.Name, w.tagged.MAC, w.vlan.Tag), rarpOf("an allowed MAC", w.nested.MAC, w.vlan.Tag)}
}

func (s *site) expectWaitingVMs(w waitingVMs) {
	s.T.Helper()
	s.awaitClaims(w.machine, 1, w.claims()...)
	s.expectUnicast(w.machine, w.flat.Endpoint(), 0, w.flat)
	s.expectUnicast(w.machine, w.tagged.Endpoint(), w.vlan.Tag, w.tagged)
	s.expectUnicast(w.machine, w.nested, w.vlan.Tag, w.tagged)
}

// newUplinks changes the uplink of w1, and both of a gateway, which may be w1 too.
func newUplinks(s *site, gateway string) {
	formerLAN, formerWAN := s.WatchUplink(gateway, lab.SegmentProvider), s.WatchUplink(gateway, lab.SegmentExternal)
	red := s.addMixedTenant("red", layoutPair{vxlan, vlan})
	behind, member := ipv4(s.AddVM("behind", red.First, w2, 12)), s.AddVM("member", red.Second, w2, 21)
	s.balanceEcho(red.Second, 21)
	s.RouteExternal6(red)
	floating, _ := s.AddFloatingIP("fip", red.Router, behind.Name, behind.Addr)
	vms := s.addWaitingVMs(w1)

	tag := red.Second.Tag
	internal := []claim{
		announcementOf("gateway", red.MAC, red.Second.Address4(1), tag), announcementOf("gateway", red.MAC, red.Second.Address(1), tag),
		announcementOf("VIP", red.MAC, red.Second.Address4(221), tag), announcementOf("VIP", red.MAC, red.Second.Address(221), tag),
	}
	external := []claim{
		announcementOf("router", nil, red.SNAT, 0), announcementOf("router", nil, testsite.IPv6Of(red.SNAT), 0),
		announcementOf("floating IP", behind.MAC, floating, 0),
	}
	// The repeats of the first announcements must not do the work.
	s.awaitClaims(formerLAN, 6, internal...)
	s.awaitClaims(formerWAN, 3, external...)

	lan, wan := s.addNIC(gateway, lab.SegmentProvider), s.addNIC(gateway, lab.SegmentExternal)
	onLAN, onWAN := s.Watch("the new LAN cable", lan.fabric, lan.end), s.Watch("the new external cable", wan.fabric, wan.end)
	s.setUplinks(gateway, map[string]string{"flt": lan.name, "external": wan.name})
	if gateway != w1 {
		s.setUplinks(w1, map[string]string{"flt": s.addNIC(w1, lab.SegmentProvider).name})
	}
	s.awaitClaims(onLAN, 1, append(internal, listenerOf(red.Second.Address(1), tag))...)
	s.awaitClaims(onWAN, 1, append(external, listenerOf(testsite.IPv6Of(red.SNAT), 0))...)
	s.expectWaitingVMs(vms)
	s.expectUnicast(ipv4(s.Upstream), endpoint{MAC: behind.MAC, IP: floating}, 0, behind)
	s.expectNoClaim(vms.machine, rarpOf("a VM of another worker", member.MAC, tag), rarpOf("a VM of a tunnel network", behind.MAC, 0))
	s.expectNoClaim(onWAN, slices.Concat(internal, vms.claims())...)
	s.expectNoClaim(onLAN, external...)
}

func (s *site) expectNoClaim(at *host, claims ...claim) {
	s.T.Helper()
	for _, c := range claims {
		if count := c.countAt(at); count > 0 {
			s.T.Errorf("%s got %s %d times, want never", at.Name, c.name, count)
		}
	}
}

// lateUplink names an uplink of w1 that does not work until start is called.
func lateUplink(s *site, prepare func(nic) (name string, start func())) {
	vms := s.addWaitingVMs(w1)
	name, start := prepare(s.addNIC(w1, lab.SegmentProvider))
	s.setUplinks(w1, map[string]string{"flt": name})
	s.WaitOutput(w1, "ovs-vsctl list-ports "+lab.BrFlt, name)
	time.Sleep(4 * time.Second) // announcements that began now would be over
	start()
	s.expectWaitingVMs(vms)
}

// addMigratingVM adds a VM of a FLAT network that is bound on w1, and plugged in on w2 too.
func (s *site) addMigratingVM() (*lab.Mobile, net.HardwareAddr) {
	s.T.Helper()
	n := s.AddNetwork("red", flat, testsite.FirstSubnet)
	name, mac := s.NewName("mobile"), s.NewMAC()
	mobile, err := s.AddMobile(s.Ctx, lab.HostConfig{Name: name, MAC: mac.String(), Address: n.Address4(11).String() + "/24"})
	s.NoError(err)
	s.Add("port", mac.String(), testsite.PortBody(name, n, mac, n.Address4(11)))
	for _, worker := range []string{w1, w2} {
		_, err = mobile.Plug(s.Ctx, s.Node(worker), n.Bridge)
		s.NoError(err)
		s.Settle()
	}
	s.T.Cleanup(func() { s.NoError(mobile.Unplug(s.Ctx, s.Node(w1))) })
	return mobile, mac
}

func newUplinkDuringMigration(s *site) {
	vms := s.addWaitingVMs(w1)
	mobile, mac := s.addMigratingVM()
	s.setUplinks(w1, map[string]string{"flt": s.addNIC(w1, lab.SegmentProvider).name})
	s.awaitClaims(vms.machine, 3, vms.claims()...)
	s.expectNoClaim(vms.machine, rarpOf("the migrating VM", mac, 0))
	s.NoError(mobile.Unplug(s.Ctx, s.Node(w2)))
	s.awaitClaims(vms.machine, 1, rarpOf("the migrating VM", mac, 0))
}

func (s *site) whileServerIsDown(do func()) {
	s.T.Helper()
	s.NoError(s.Kill())
	do()
	s.NoError(s.Start(s.Ctx))
	s.HTTP.CloseIdleConnections()
	s.WaitHealthy(s.Ctx)
}

// restartAnnouncesNoUplink takes the announcements of w2 for a marker.
func restartAnnouncesNoUplink(s *site) {
	vms := s.addWaitingVMs(w1)
	marker := s.AddVM("marker", vms.vlan, w2, 12)
	s.Settle()
	machine := ipv4(s.AddMachine("late", lab.SegmentProvider, vms.vlan.Address4(202)))
	changeW2 := func(times int) {
		s.setUplinks(w2, map[string]string{"flt": s.addNIC(w2, lab.SegmentProvider).name})
		s.awaitClaims(machine, times, rarpOf(marker.Name, marker.MAC, vms.vlan.Tag))
	}
	changeW2(3) // what an earlier case has begun on w1 ends meanwhile
	before := vms.claims()[0].countAt(machine)
	s.whileServerIsDown(func() {})
	changeW2(6)
	if count := vms.claims()[0].countAt(machine) - before; count > 0 {
		s.T.Errorf("a VM of w1 was announced %d times after a restart", count)
	}
}

func namingWorker(worker string) testsite.VMOption {
	return func(v *testsite.VMSpec) { v.Port["deviceId"] = lab.BridgeDPID(worker, lab.BrInt).String() }
}

func newUplinkOfUnboundPorts(s *site) {
	vms := s.addWaitingVMs(w1)
	tag := vms.vlan.Tag
	named := ipv4(s.AddVM("named", vms.vlan, w1, 12, testsite.Unbound, namingWorker(w1)))
	elsewhere := s.AddVM("else", vms.vlan, w2, 13, testsite.Unbound)
	empty := s.AddNetwork("empty", vlan, "10.50.0")
	stopped := s.AddVM("stopped", empty, w1, 14, testsite.Unbound, namingWorker(w1))
	s.Unplug(stopped)
	s.Settle()
	s.ExpectDelivery("a broadcast", named.UDPTo(testsite.Broadcast), hosts{vms.machine}, nil)

	s.setUplinks(w1, map[string]string{"flt": s.addNIC(w1, lab.SegmentProvider).name})
	s.awaitClaims(vms.machine, 3, rarpOf(named.Name, named.MAC, tag))
	s.expectUnicast(vms.machine, named.Endpoint(), tag, named)
	s.expectNoClaim(vms.machine, rarpOf(elsewhere.Name, elsewhere.MAC, tag), rarpOf(stopped.Name, stopped.MAC, empty.Tag))
}

// setOrigin writes into the store, because REST cannot set an origin.
func (s *site) setOrigin(vm *host, origin model.Origin) {
	s.T.Helper()
	s.whileServerIsDown(func() {
		config := store.Config{Dir: s.DataDir(), Name: s.Server.Name, Listen: "127.0.0.1:0", MinFree: -1, Logger: slog.New(slog.DiscardHandler)}
		st, err := store.Open(s.Ctx, config, state.New())
		s.NoError(err)
		_, err = st.Update(s.Ctx, model.KindPort, vm.MAC.String(), func(old model.Object) (model.Object, error) {
			p := *old.(*model.Port)
			p.Origin = origin
			return &p, nil
		})
		s.NoError(errors.Join(err, st.Close()))
	})
}

func newUplinkOfAKubernetesPort(s *site) {
	vms := s.addWaitingVMs(w1)
	tag := vms.vlan.Tag
	vm := ipv4(s.AddVM("kube", vms.vlan, w1, 12, namingWorker(w1)))
	s.setOrigin(vm, model.Origin{Kind: "VirtualMachine", UID: "uid", Namespace: "default", Name: vm.Name})
	s.T.Cleanup(func() { s.setOrigin(vm, model.Origin{}) }) // so that REST may delete it
	rarp := rarpOf(vm.Name, vm.MAC, tag)
	s.awaitClaims(vms.machine, 6, rarp) // those of its binding must not do the work

	n := s.addNIC(w1, lab.SegmentProvider)
	cable := s.Watch("the new cable", n.fabric, n.end)
	s.setUplinks(w1, map[string]string{"flt": n.name})
	s.awaitClaims(cable, 1, rarp)
	s.expectUnicast(vms.machine, vm.Endpoint(), tag, vm)
}
