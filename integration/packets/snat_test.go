package packets

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// A VM reaches the outside by TCP, UDP and ICMP with the router's address, and
// the answers come back.
func TestSNAT1(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat1, "FLAT", "VXLAN")
}

func snat1(t *testing.T, internal []network) {
	w := newSNATWorldOf(t, internal, vmB)
	b := w.Host("vmb")
	capture := w.capture(w.ext)

	seen, err := w.askTCP(w.within(soon), b.NS, 5000, w.services.tcp.Address)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.askUDP(w.within(soon), b.NS, 5001, w.services.udp.Address); err != nil {
		t.Fatal(err)
	}
	if err := w.ping(w.within(soon), b.NS, internet); err != nil {
		t.Fatal(err)
	}
	for peer, port := range map[netip.AddrPort]uint16{seen: 5000, w.services.udp.Peers()[0]: 5001} {
		if peer != netip.AddrPortFrom(snatIP, port) {
			t.Errorf("seen as %s, want %s and the VM's port %d", peer, snatIP, port)
		}
	}
	protocols := map[layers.IPProtocol]bool{}
	for _, f := range capture.Matching(anyIPv4) {
		p := f.Packet()
		ethernet := p.Layer(layers.LayerTypeEthernet).(*layers.Ethernet)
		ip := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		protocols[ip.Protocol] = true
		if ip.SrcIP.String() != snatIP.String() || ethernet.SrcMAC.String() != outside.String() || ethernet.DstMAC.String() != peerMAC.String() {
			t.Errorf("left with other addresses than the router's: %s", f)
		}
	}
	if len(protocols) != 3 {
		t.Errorf("captured protocols %v, want TCP, UDP and ICMP", protocols)
	}
}

// Two VMs that use the same port get different ones outside, and both are served.
func TestSNAT2(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat2, "VLAN", "FLAT")
}

func snat2(t *testing.T, internal []network) {
	w := newSNATWorldOf(t, internal, vmA, vmB)
	hold := func(v vm) netip.AddrPort {
		t.Helper()
		seen, err := w.askTCP(w.within(soon), w.Host(v.name).NS, 5000, w.services.tcp.Address)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.askUDP(w.within(soon), w.Host(v.name).NS, 5000, w.services.udp.Address); err != nil {
			t.Fatal(err)
		}
		return seen
	}
	if a, b := hold(vmA), hold(vmB); a.Port() == b.Port() || a.Addr() != snatIP || b.Addr() != snatIP {
		t.Errorf("TCP: both are seen as %s and %s, want %s with different ports", a, b, snatIP)
	}
	ports := map[uint16]bool{}
	for _, p := range w.services.udp.Peers() {
		ports[p.Port()] = true
	}
	if len(ports) != 2 {
		t.Errorf("UDP: seen from ports %v, want two", ports)
	}
}

// The outside finds the router's address by ARP.
func TestSNAT3(t *testing.T) {
	harness.Long(t)
	repeatInTunnels(t)
	t.Parallel()
	w := newSNATWorld(t)
	reply, err := probe.RequestARP(w.within(soon), w.ext.NS, "eth0", peerMAC, peerIP, snatIP)
	if err != nil {
		t.Fatal(err)
	}
	if reply.SenderMAC != outside || reply.EthernetSource != outside || reply.TargetMAC != peerMAC || reply.EthernetTarget != peerMAC {
		t.Errorf("answer %+v, want %s", reply, outside)
	}
}

// Nobody outside can open a connection inward.
func TestSNAT4(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	w := newSNATWorld(t, vmA, vmB)
	capture := w.capture(w.ext)
	miss := func() uint64 {
		for _, f := range w.flows(lab.Gateway, lab.BrInt) {
			if f.Table == 32 && f.Priority == 0 {
				return f.Packets
			}
		}
		t.Fatal("table 32 has no miss")
		return 0
	}
	before := miss()
	w.expectNoConnection(w.ext, netip.AddrPortFrom(snatIP, 22), vmA, vmB)
	harness.Eventually(t, soon, "the miss of table 32 counts the packets", func() error {
		if miss() == before {
			return fmt.Errorf("still %d", before)
		}
		return nil
	})
	if frames := capture.Matching(anyIPv4ButMarkers); len(frames) > 0 {
		t.Errorf("something answered:\n%s", describe(frames))
	}
}

// A new SNAT address is announced, and nothing is announced for nothing.
func TestSNAT5(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat5, "FLAT", "VXLAN")
}

func snat5(t *testing.T, internal []network) {
	w := newWorldOf(t, lab.FlatConfig{Workers: 1, ControlledPhysical: true}, harness.Options{}, internal...)
	capture := w.capture(w.ext)
	announced := func(ip netip.Addr) []probe.Frame {
		return capture.Matching(probe.IsARP(func(a probe.ARP) bool { return a.Reply && a.SenderIP == ip && a.TargetIP == ip }))
	}
	created := time.Now()
	w.createRouter()
	w.waitSNAT(snatIP)
	harness.Eventually(t, soon, "an announcement with the rule and 1 s and 3 s later", func() error {
		if n := len(announced(snatIP)); n != 3 {
			return fmt.Errorf("%d announcements", n)
		}
		return nil
	})
	frames := announced(snatIP)
	for _, f := range frames {
		a, _ := probe.ParseARP(f.Packet())
		want := probe.ARP{
			Reply: true, SenderMAC: outside, SenderIP: snatIP, TargetMAC: outside, TargetIP: snatIP,
			EthernetSource: outside, EthernetTarget: broadcast, Length: 42, HardwareAndLengths: true,
		}
		if a != want {
			t.Errorf("announced %+v\nwant %+v", a, want)
		}
	}
	for i, want := range []time.Duration{time.Second, 3 * time.Second} {
		if got := frames[i+1].Time.Sub(created); got < want {
			t.Errorf("announced again after %s, want at least %s", got, want)
		}
	}

	w.updateRouter(map[string]any{"description": "nothing that the switches need to know"})
	watch(never)
	if n := len(announced(snatIP)); n != 3 {
		t.Errorf("an update that changes nothing outside made %d announcements more", n-3)
	}

	other := netip.MustParseAddr("172.16.0.101")
	w.updateRouter(map[string]any{"external": map[string]any{"ip": other.String(), "network": "ext-net"}})
	harness.Eventually(t, soon, "an announcement of the new address", func() error {
		if len(announced(other)) == 0 {
			return fmt.Errorf("none")
		}
		return nil
	})
}

// When SNAT goes off nothing leaves any more, in old connections neither, and no
// rule stays.
func TestSNAT6(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat6, "VXLAN", "FLAT")
}

func snat6(t *testing.T, internal []network) {
	w := newSNATWorldOf(t, internal, vmA, vmB)
	stream, err := probe.StartUDP(w.Host("vmb").NS, w.services.udp.Address, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, soon, "the connection works", func() error {
		if stream.Answered() == 0 {
			return fmt.Errorf("no answer")
		}
		return nil
	})
	w.updateRouter(map[string]any{"enableSnat": false})
	w.waitRules("no SNAT rule on br-int", noRule(isSNAT))
	w.waitInstalled()
	if left := slices.DeleteFunc(w.flows(lab.Gateway, lab.BrTun), func(f ovs.Flow) bool { return !isSNAT(f) }); len(left) > 0 {
		t.Errorf("left on br-tun: %v", left)
	}
	capture := w.capture(w.ext)
	// No marker can pass the router now.
	if _, err := w.askTCP(w.within(never), w.Host("vma").NS, 0, w.services.tcp.Address); err == nil {
		t.Error("a new connection was made")
	}
	if frames := capture.Matching(anyIPv4ButMarkers); len(frames) > 0 {
		t.Errorf("left the router:\n%s", describe(frames))
	}
	stream.Stop()
}

// isSNAT recognises Snat-A, U, D, P and T. The rules of tables 36 and 37 are on each gateway.
func isSNAT(f ovs.Flow) bool {
	_, fromPort := f.Field("in_port")
	return f.Priority == 40500 && f.Table != 36 && f.Table != 37 ||
		f.Priority == 41000 && strings.Contains(f.Actions, outside.String()) ||
		f.Table == 0 && f.Priority == 30000 && !fromPort
}

func noRule(match func(ovs.Flow) bool) func([]ovs.Flow) error {
	return func(rules []ovs.Flow) error {
		if i := slices.IndexFunc(rules, match); i >= 0 {
			return fmt.Errorf("there is %s", rules[i])
		}
		return nil
	}
}

// Another SNAT address takes the place of the old one, which falls silent.
func TestSNAT7(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat7, "VLAN", "FLAT")
}

func snat7(t *testing.T, internal []network) {
	w := newSNATWorldOf(t, internal, vmB)
	other := netip.MustParseAddr("172.16.0.101")
	w.updateRouter(map[string]any{"external": map[string]any{"ip": other.String(), "network": "ext-net"}})
	w.waitSNAT(other)
	w.waitRules("no rule of the old address", noRule(func(f ovs.Flow) bool {
		return strings.Contains(f.String(), snatIP.String()+",") || strings.Contains(f.String(), snatIP.String()+" ")
	}))
	w.expectNoARPReply(snatIP, vmB)
	capture := w.capture(w.ext)
	w.expectNoConnection(w.ext, netip.AddrPortFrom(snatIP, 22), vmB)
	if frames := capture.Matching(anyIPv4ButMarkers); len(frames) > 0 {
		t.Errorf("the old address answers:\n%s", describe(frames))
	}
	if reply, err := probe.RequestARP(w.within(soon), w.ext.NS, "eth0", peerMAC, peerIP, other); err != nil || reply.SenderMAC != outside {
		t.Errorf("the new address: %+v, %v", reply, err)
	}
	seen, err := w.askTCP(w.within(soon), w.Host("vmb").NS, 0, w.services.tcp.Address)
	if err != nil || seen.Addr() != other {
		t.Errorf("seen as %s, %v, want %s", seen, err, other)
	}
}

// What is meant for inside doesn't leave with the router's address (S-5).
func TestSNAT10(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	w := newSNATWorld(t, vmB)
	b := w.Host("vmb")
	capture := w.capture(w.ext)
	for _, inside := range []netip.AddrPort{
		netip.AddrPortFrom(gatewayFlat2, 22),
		netip.AddrPortFrom(gatewayFlat1, 22),
		netip.MustParseAddrPort("192.168.10.99:80"),
	} {
		w.expectNoConnection(b, inside, vmB)
	}
	if frames := capture.Matching(anyIPv4ButMarkers); len(frames) > 0 {
		t.Errorf("left the router:\n%s", describe(frames))
	}
	// The same VM does reach the outside, so the silence means something.
	if _, err := w.askTCP(w.within(soon), b.NS, 0, w.services.tcp.Address); err != nil {
		t.Error(err)
	}
}

// The rules of a VM come and go with its port.
func TestSNAT11(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	forTypes(t, snat11, "FLAT", "VLAN", "VXLAN")
}

func snat11(t *testing.T, internal []network) {
	w := newSNATWorldOf(t, internal, vmB)
	isOfD := func(f ovs.Flow) bool { return f.Table == 32 && f.Has("nw_dst="+vmD.ip) }
	w.waitRules("no rule of a VM that isn't there", noRule(isOfD))
	w.startVM(vmD)
	w.waitRules("the VM's rule", func(rules []ovs.Flow) error {
		for _, f := range rules {
			if isOfD(f) && strings.Contains(f.Actions, vmDMAC) {
				return nil
			}
		}
		return fmt.Errorf("none")
	})
	d := w.Host("vmd")
	if seen, err := w.askTCP(w.within(soon), d.NS, 0, w.services.tcp.Address); err != nil || seen.Addr() != snatIP {
		t.Errorf("seen as %s, %v", seen, err)
	}
	w.Must(w.ctx, http.MethodDelete, server.ObjectPath("port", vmDMAC), nil)
	w.waitRules("no rule of a VM whose port is gone", noRule(isOfD))
	if err := w.ping(w.within(never), d.NS, internet); err == nil {
		t.Error("a VM without port is answered")
	}
	if err := w.ping(w.within(soon), w.Host("vmb").NS, internet); err != nil {
		t.Errorf("the other VM: %v", err)
	}
}
