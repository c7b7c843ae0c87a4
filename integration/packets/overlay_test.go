package packets

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// The networks of the overlay: net1 and net2 behind r1, alone with the prefix of net1
// behind no router.
func overlay() []network {
	kind := *inside
	if kind == "FLAT" || kind == "VLAN" {
		kind = "VXLAN"
	}
	return []network{
		{id: "net1", subnet: "10.10.0", tunnel: kind, segment: 1000},
		{id: "net2", subnet: "10.20.0", tunnel: kind, segment: 2000},
		{id: "alone", subnet: "10.10.0", tunnel: kind, segment: 3000},
	}
}

var (
	oA     = vm{"vma", "net1", "w1", vmAMAC, "10.10.0.11", "10.10.0.1"}
	oA2    = vm{"vma2", "net1", "w1", "fa:16:3e:00:00:13", "10.10.0.13", "10.10.0.1"}
	oB     = vm{"vmb", "net1", "w2", vmBMAC, "10.10.0.12", "10.10.0.1"}
	oC     = vm{"vmc", "net2", "w2", vmCMAC, "10.20.0.21", "10.20.0.1"}
	oLate  = vm{"late", "net1", "w3", "fa:16:3e:00:00:15", "10.10.0.15", "10.10.0.1"}
	oAlone = vm{"vmx", "alone", "w2", "fa:16:3e:00:00:41", "10.10.0.99", "10.10.0.1"}
)

// overlayWorld is a world with tunnel networks and captures of what leaves each worker.
type overlayWorld struct {
	*world
	kind     string
	underlay map[string]*probe.Capture
}

func TestOverlay(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	networks := overlay()
	plain := newWorldOf(t, lab.FlatConfig{Workers: 3, ControlledPhysical: true}, harness.Options{}, networks...)
	plain.router["internal"] = []string{"net1", "net2"}
	plain.connect(oA, oA2, oB, oC, oAlone)
	w := newOverlayWorld(plain, networks[0].tunnel)
	for _, c := range []struct {
		name string
		test func(*overlayWorld)
	}{
		{"TEN-1", (*overlayWorld).ten1}, {"TEN-2", (*overlayWorld).ten2}, {"TEN-3", (*overlayWorld).ten3},
		{"NET-1", (*overlayWorld).net1}, {"NET-3", (*overlayWorld).net3},
		{"TEN-4", (*overlayWorld).ten4}, {"TEN-5", (*overlayWorld).ten5}, {"NET-5", (*overlayWorld).net5},
	} {
		w.run(c.name, c.test)
	}
}

func newOverlayWorld(plain *world, kind string) *overlayWorld {
	w := &overlayWorld{plain, kind, map[string]*probe.Capture{}}
	for _, node := range slices.Concat(w.Gateways, w.Workers) {
		c, err := probe.StartCapture(w.Underlay(node))
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { _, _ = c.Stop() })
		w.underlay[node] = c
	}
	return w
}

// run runs a case in the world.
func (w *overlayWorld) run(name string, test func(*overlayWorld)) {
	w.t.(*testing.T).Run(name, func(t *testing.T) {
		sub, inner := *w, *w.world
		inner.t, inner.Flat = t, w.Flat.In(t)
		sub.world = &inner
		test(&sub)
	})
}

// A choice of the cases, with the types of tunnel that the others don't have.
func TestOtherTunnels(t *testing.T) {
	t.Parallel()
	if *inside != "FLAT" {
		t.Skipf("all cases run with %s", *inside)
	}
	networks := []network{
		{id: "gre", subnet: "10.30.0", tunnel: "GRE", segment: 4000},
		{id: "geneve", subnet: "10.40.0", tunnel: "GENEVE", segment: 5000},
	}
	vms := []vm{
		{"grea", "gre", "w1", "fa:16:3e:00:00:61", "10.30.0.11", "10.30.0.1"},
		{"greb", "gre", "w2", "fa:16:3e:00:00:62", "10.30.0.12", "10.30.0.1"},
		{"genevea", "geneve", "w1", "fa:16:3e:00:00:63", "10.40.0.11", "10.40.0.1"},
		{"geneveb", "geneve", "w2", "fa:16:3e:00:00:64", "10.40.0.12", "10.40.0.1"},
	}
	plain := newWorldOf(t, lab.FlatConfig{Workers: 2}, harness.Options{}, networks...)
	plain.connect(vms...)
	for i, n := range networks {
		pair, other := vms[2*i:2*i+2], vms[2-2*i]
		w := newOverlayWorld(plain, n.tunnel)
		w.run(n.tunnel, func(w *overlayWorld) {
			w.expectTCP(pair[0], pair[1])
			w.expectTunnels("w1", pair[1].ip, fmt.Sprintf("10.0.0.12 %d", n.segment))
			w.expectOutside(pair[0])
			w.expectTCP(pair[1], other)
			newBalancerWorld(w.world, pair, other).run("LB-1", (*balancerWorld).lb1)
		})
	}
}

// expectTCP has a VM open a connection to another one, which must see its address.
func (w *world) expectTCP(from, to vm) {
	w.t.Helper()
	s, err := probe.ServeTCP(w.Host(to.name).NS, netip.AddrPortFrom(netip.MustParseAddr(to.ip), 80))
	if err != nil {
		w.t.Fatal(err)
	}
	defer s.Close()
	if seen, err := w.askTCP(w.within(soon), w.Host(from.name).NS, 0, s.Address); err != nil || seen.Addr().String() != from.ip {
		w.t.Errorf("%s to %s: seen as %s, %v, want %s", from.name, to.name, seen, err, from.ip)
	}
}

// tunnelled are the packets from or to an address that have left a node in tunnels, as
// "to data address, segment".
func (w *overlayWorld) tunnelled(node, address string) map[string]int {
	out := map[string]int{}
	for _, f := range w.underlay[node].Frames() {
		ip, ok := f.Packet().Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		if !ok || !involves(f.Packet(), address) {
			continue
		}
		if segment, ok := w.segment(ip); ok {
			out[fmt.Sprintf("%s %d", ip.DstIP, segment)]++
		}
	}
	return out
}

// involves reports whether an IPv4 or ARP header of a packet, also inside a tunnel, has an address.
func involves(p gopacket.Packet, address string) bool {
	if a, ok := probe.ParseARP(p); ok {
		return a.SenderIP.String() == address || a.TargetIP.String() == address
	}
	return slices.ContainsFunc(p.Layers(), func(l gopacket.Layer) bool {
		ip, ok := l.(*layers.IPv4)
		return ok && (ip.SrcIP.String() == address || ip.DstIP.String() == address)
	})
}

// segment reads the segment id of a packet of the world's type of tunnel.
func (w *overlayWorld) segment(ip *layers.IPv4) (id uint32, ok bool) {
	number := func(b []byte) uint32 { return uint32(b[0])<<16 | uint32(b[1])<<8 | uint32(b[2]) }
	if w.kind == "GRE" {
		p := gopacket.NewPacket(ip.Payload, layers.LayerTypeGRE, gopacket.Default)
		gre, ok := p.Layer(layers.LayerTypeGRE).(*layers.GRE)
		if ip.Protocol != layers.IPProtocolGRE || !ok || !gre.KeyPresent {
			return 0, false
		}
		return gre.Key, true
	}
	port := map[string]layers.UDPPort{"VXLAN": 4789, "GENEVE": 6081}[w.kind]
	p := gopacket.NewPacket(ip.Payload, layers.LayerTypeUDP, gopacket.Default)
	udp, isUDP := p.Layer(layers.LayerTypeUDP).(*layers.UDP)
	if ip.Protocol != layers.IPProtocolUDP || !isUDP || udp.DstPort != port || len(udp.Payload) < 8 {
		return 0, false
	}
	return number(udp.Payload[4:]), true
}

// expectTunnels compares where a node has sent packets from or to an address through tunnels. The
// address keeps out late packets of other cases.
func (w *overlayWorld) expectTunnels(node, address string, want ...string) {
	w.t.Helper()
	if len(want) == 0 {
		watch(never / 5)
	}
	harness.Eventually(w.t, soon, "packets in tunnels of "+node, func() error {
		got := w.tunnelled(node, address)
		for _, x := range want {
			if got[x] == 0 {
				return fmt.Errorf("%v, want %q", got, want)
			}
		}
		if len(got) != len(want) {
			return fmt.Errorf("%v, want %q", got, want)
		}
		return nil
	})
}

// VMs on one worker reach each other without a tunnel.
func (w *overlayWorld) ten1() {
	w.expectTCP(oA, oA2)
	w.expectTunnels("w1", oA2.ip)
}

// VMs on two workers reach each other through the tunnel of their network's type.
func (w *overlayWorld) ten2() {
	w.expectTCP(oA, oB)
	w.expectTCP(oB, oA2)
	w.expectTunnels("w1", oB.ip, "10.0.0.12 1000")
	w.expectTunnels("w2", oB.ip, "10.0.0.11 1000")
	if reply, err := probe.RequestARP(w.within(soon), w.Host(oA.name).NS, "eth0", mustMAC(oA.mac), netip.MustParseAddr(oA.ip), netip.MustParseAddr(oB.ip)); err != nil || reply.SenderMAC != mustMAC(oB.mac) {
		w.t.Errorf("ARP: %+v, %v", reply, err)
	}
}

// A network with the same addresses is another one.
func (w *overlayWorld) ten3() {
	capture := w.capture(w.Host(oAlone.name))
	if err := w.ping(w.within(never/2), w.Host(oA.name).NS, netip.MustParseAddr(oAlone.ip)); err == nil {
		w.t.Error("a VM of another network answers")
	}
	if frames := capture.Frames(); len(frames) > 0 {
		w.t.Errorf("came to another network:\n%s", describe(frames))
	}
}

// A VM's own worker answers for the gateway address.
func (w *overlayWorld) net1() {
	a, gateway := w.Host(oA.name), netip.MustParseAddr(oA.gateway)
	capture := w.capture(a)
	if err := w.ping(w.within(soon), a.NS, gateway); err != nil {
		w.t.Fatal(err)
	}
	if reply, err := probe.RequestARP(w.within(soon), a.NS, "eth0", mustMAC(oA.mac), netip.MustParseAddr(oA.ip), gateway); err != nil || reply.SenderMAC != routerMAC {
		w.t.Errorf("the gateway's address is at %+v, %v, want the router's MAC", reply, err)
	}
	for _, f := range capture.Matching(anyIPv4) {
		if ip := f.Packet().Layer(layers.LayerTypeIPv4).(*layers.IPv4); ip.SrcIP.Equal(gateway.AsSlice()) && ip.TTL != 255 {
			w.t.Errorf("echo reply with TTL %d", ip.TTL)
		}
	}
	w.expectTunnels("w1", oA.gateway)
}

// The sender's worker routes from one tunnel network to the other, without the gateway.
func (w *overlayWorld) net3() {
	capture := w.capture(w.Host(oC.name))
	w.expectTCP(oA, oC)
	for _, f := range capture.Matching(anyIPv4) {
		if ethernet := f.Packet().Layer(layers.LayerTypeEthernet).(*layers.Ethernet); ethernet.SrcMAC.String() != routerMACText {
			w.t.Errorf("came from %s, want the router", ethernet.SrcMAC)
		}
	}
	w.expectTunnels("w1", oC.ip, "10.0.0.12 2000")
	w.expectTunnels(gw1, oC.ip)
}

// A worker comes after its VM's port: both ways work without touching a port.
func (w *overlayWorld) ten4() {
	w.Must(w.ctx, http.MethodDelete, server.NodePath+"/w3", nil)
	w.WaitBridge(w.ctx, "w3", lab.BrInt, false)
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/port", oLate.port())
	body := w.NodeBody()
	body.Nodes = body.Nodes[len(body.Nodes)-1:]
	w.Must(w.ctx, http.MethodPost, server.NodePath, body)
	w.plug(oLate)
	w.expectReached(oA, oLate)
	w.expectTCP(oLate, oA)
	w.expectTCP(oB, oLate)
}

// expectReached waits until one VM reaches another one, and returns after how long.
func (w *world) expectReached(from, to vm) time.Duration {
	w.t.Helper()
	began := time.Now()
	if err := w.ping(w.within(soon), w.Host(from.name).NS, netip.MustParseAddr(to.ip)); err != nil {
		w.t.Fatal(err)
	}
	return time.Since(began)
}

// A VM moves to another worker and back while it says nothing by itself. VMs on both
// workers and the outside follow.
func (w *overlayWorld) ten5() {
	b, place := oB, oB.worker
	for _, to := range []string{"w1", "w2", "w1"} {
		w.move(b, place, to)
		place = to
		b.worker = to
		w.Must(w.ctx, http.MethodPut, server.ObjectPath("port", b.mac), b.port())
		took := []time.Duration{w.expectReached(oA, b), w.expectReached(oLate, b), w.expectReached(oC, b)}
		w.t.Logf("moved to %s: reached by its old neighbours after %s", to, took)
		w.expectOutside(b)
	}
}

// move unplugs a VM from one worker and plugs it in at another one. The VM notices
// nothing.
func (w *world) move(v vm, from, to string) {
	w.t.Helper()
	tap := w.Host(v.name).Tap
	if err := w.Node(from).RemovePort(w.ctx, tap); err != nil {
		w.t.Fatal(err)
	}
	if err := w.Node(from).NS.IP(w.ctx, "link", "set", tap, "netns", w.Node(to).NS.Name); err != nil {
		w.t.Fatal(err)
	}
	if err := w.Node(to).NS.IP(w.ctx, "link", "set", tap, "up"); err != nil {
		w.t.Fatal(err)
	}
	if err := w.Node(to).AddPort(w.ctx, w.bridgeOf(v), ovs.Port{Name: tap}); err != nil {
		w.t.Fatal(err)
	}
}

// Nothing stays of a network that is deleted, but its bridge as long as a VM is plugged in,
// and the others work.
func (w *overlayWorld) net5() {
	w.Must(w.ctx, http.MethodDelete, server.ObjectPath("network", "net2"), nil)
	for _, node := range []string{gw1, "w1", "w2", "w3"} {
		harness.Eventually(w.t, soon, "no rule of net2 on "+node, func() error {
			rules, err := w.Node(node).Flows(w.ctx, lab.BrTun)
			if err != nil {
				return err
			}
			return noRule(func(f ovs.Flow) bool { return strings.Contains(f.String(), "0x7d0") })(rules)
		})
	}
	bridge := w.bridgeOf(oC)
	w.WaitBridge(w.ctx, "w1", bridge, false)
	if err := w.Node(oC.worker).RemovePort(w.ctx, w.Host(oC.name).Tap); err != nil {
		w.t.Fatal(err)
	}
	w.WaitBridge(w.ctx, oC.worker, bridge, false)
	w.expectTCP(oA, oLate)
	w.expectOutside(oA)
}

// One router leads between networks of all kinds, with the source's address (NET-4 and
// PHY-2 among others).
func TestRouting(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	second := "GENEVE"
	if *inside == second {
		second = "GRE"
	}
	first := overlay()[0]
	networks := []network{
		first, {id: "net2", subnet: "10.20.0", tunnel: second, segment: 2000},
		{id: "lan", subnet: "192.168.10", flat: true}, vlan1, {id: "vlan2", subnet: "192.168.13", vlan: 102},
	}
	vms := []vm{
		oA, oC, {"vmf", "lan", "w1", vmFMAC, "192.168.10.31", "192.168.10.1"}, vmVB2,
		{"vmw", "vlan2", "w1", "fa:16:3e:00:00:52", "192.168.13.52", "192.168.13.1"},
	}
	w := newWorldOf(t, lab.FlatConfig{Workers: 2, ControlledPhysical: true}, harness.Options{}, networks...)
	w.router["enableSnat"] = false
	for _, v := range vms {
		w.startVM(v)
	}
	w.createRouter()
	w.expectReached(vms[len(vms)-1], vms[0])
	for _, from := range vms {
		for _, to := range vms {
			if from != to {
				w.expectTCP(from, to)
			}
		}
	}

	// A machine of the provider's in the VLAN takes and gives packets with its tag only.
	machine := vm{"lanhost", "vlan1", "", "fa:16:3e:00:00:59", "192.168.11.59", "192.168.11.1"}
	w.PlugLANHost(w.ctx, lab.HostConfig{Name: machine.name, MAC: machine.mac, Address: machine.ip + "/24", VLAN: vlan1.vlan})
	w.expectTCP(vmVB2, machine)
	w.expectTCP(machine, vmVB2)
}

// vmVB2 is in vlan1 on w2.
var vmVB2 = vm{"vmv", "vlan1", "w2", "fa:16:3e:00:00:51", "192.168.11.51", "192.168.11.1"}
