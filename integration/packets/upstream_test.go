package packets

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// replaceUpstream gives the upstream router another MAC. Linux does not announce that.
func (w *world) replaceUpstream(number int) model.MAC {
	w.t.Helper()
	mac := model.MAC{0x52, 0x54, 0, 0xaa, 0xcc, byte(number)}
	if err := w.ext.IP(w.ctx, "link", "set", "eth0", "address", mac.String()); err != nil {
		w.t.Fatal(err)
	}
	return mac
}

// expectUpstream waits until a router knows the upstream router's MAC.
func (w *world) expectUpstream(router string, mac model.MAC) {
	w.t.Helper()
	w.Eventually("the upstream MAC of "+router, func() error {
		r, err := w.Router(w.ctx, router)
		if err == nil && !sameMAC(r.Peer.MAC, mac.String()) {
			err = fmt.Errorf("it is %q, want %s", r.Peer.MAC, mac)
		}
		return err
	})
}

func (w *world) restartServerAround(f func()) {
	w.t.Helper()
	if err := w.Server.Stop(); err != nil {
		w.t.Fatal(err)
	}
	f()
	if err := w.Server.Start(w.ctx); err != nil {
		w.t.Fatal(err)
	}
}

func TestAReplacedUpstreamRouterIsFollowed(t *testing.T) {
	t.Parallel()
	lan := newSNATWorld(t, vmA)
	announce := func(w *world, mac model.MAC) {
		if err := probe.SendARPReply(w.ext.NS, "eth0", mac, peerIP, broadcast, peerIP); err != nil {
			w.t.Fatal(err)
		}
	}
	for i, c := range []struct {
		name    string
		replace func(w *world, number int) model.MAC
	}{
		{"silently", (*world).replaceUpstream},
		{"announced while the server restarts", func(w *world, number int) (mac model.MAC) {
			w.restartServerAround(func() { mac = w.replaceUpstream(number); announce(w, mac) })
			return mac
		}},
		{"announced while the switch is disconnected", func(w *world, number int) model.MAC {
			w.Relay.Hold(gw1 + "/" + lab.BrInt)
			mac := w.replaceUpstream(number)
			announce(w, mac)
			w.letIn(gw1 + "/" + lab.BrInt)
			return mac
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			harness.LongUnless(t, i == 0)
			w := *lan
			w.t, w.Flat = t, lan.In(t)
			w.expectUpstream("r1", c.replace(&w, i))
			w.expectOutside(vmA)
		})
	}
}

// Another router's check shows when kvnet has seen the change.
func TestAConfiguredUpstreamMACStays(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newSNATWorld(t, vmA)
	w.Create(w.ctx, "router", map[string]any{
		"name": "configured", "mac": secondRouterMAC, "enableSnat": true,
		"external": map[string]any{"ip": "172.16.0.101", "network": "ext-net"}, "peerRouter": map[string]any{"ip": lab.PeerIP, "mac": lab.PeerMAC},
	})
	w.waitInstalled()
	for i := range 2 {
		w.expectUpstream("r1", w.replaceUpstream(i))
	}
	w.expectUpstream("configured", peerMAC)
}

func TestARouterThatWasWrittenBackOrSetToAutoFollowsItsUpstream(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newSNATWorld(t, vmA)
	w.expectUpstream("r1", peerMAC)
	var shown map[string]any
	if err := w.Server.Read(w.ctx, server.ObjectPath("router", "r1"), &shown); err != nil {
		t.Fatal(err)
	}
	shown["description"] = "edited"
	w.Must(w.ctx, http.MethodPut, server.ObjectPath("router", "r1"), shown)
	mac := w.replaceUpstream(0)
	w.expectUpstream("r1", mac)
	w.expectOutside(vmA)

	for _, written := range []string{mac.String(), "auto"} {
		w.updateRouter(map[string]any{"peerRouter": map[string]any{"ip": lab.PeerIP, "mac": written}})
	}
	w.expectUpstream("r1", w.replaceUpstream(1))
	w.expectOutside(vmA)
}

// Both gateways probe from their own MACs and without an address, so the upstream router learns nothing.
func TestProbesOfAStandbyGatewayDivertNothing(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newGatewaysWorld(t, lab.FlatConfig{ExternalVLAN: externalVLAN}, []vm{vmVB}, vlan1, vlan2)
	capture := w.capture(w.ext)
	for _, gateway := range []model.MAC{outside, secondOutside} {
		if _, err := capture.Wait(w.within(soon), 3, probe.IsARP(func(a probe.ARP) bool {
			return a.SenderMAC == gateway && a.EthernetSource == gateway && a.EthernetTarget == peerMAC && a.TargetIP == peerIP
		})); err != nil {
			t.Fatalf("unicast probes of %s: %v", gateway, err)
		}
	}
	if claims := capture.Matching(probe.IsARP(func(a probe.ARP) bool { return a.SenderMAC == secondOutside && !a.SenderIP.IsUnspecified() })); len(claims) > 0 {
		t.Errorf("the standby gateway claims an address:\n%s", describe(claims))
	}
	w.expectGateway(gw1)
	w.expectOutside(vmVB)
}

// A host of the external network that never sends anything by itself changes its MAC.
func TestAReplacedHostOfTheExternalNetworkIsFollowed(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newSNATWorld(t, vmA)
	const before, after = "52:54:00:aa:dd:00", "52:54:00:aa:dd:01"
	address := netip.MustParseAddr("172.16.0.9")
	host, err := w.AddHost(w.ctx, w.Node(gw1), lab.BrExternal, lab.HostConfig{Name: "neighbour", MAC: before, Address: address.String() + "/24"})
	if err != nil {
		t.Fatal(err)
	}
	if err := host.Command(w.ctx, "sysctl", "-q", "net.ipv4.icmp_echo_ignore_all=1").Run(); err != nil {
		t.Fatal(err)
	}
	capture := w.capture(host)
	ping, err := probe.StartPing(w.Host(vmA.name).NS, address, 200*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer ping.Stop()
	to := func(mac string) func(gopacket.Packet) bool {
		return isIPv4(func(e *layers.Ethernet, ip *layers.IPv4) bool {
			return e.DstMAC.String() == mac && ip.DstIP.String() == address.String()
		})
	}
	if _, err := capture.Wait(w.within(soon), 1, to(before)); err != nil {
		t.Fatal(err)
	}
	// Packets that were under way when the MAC was learned have arrived when a later one has.
	w.FlushFlowCaches(w.ctx)
	w.expectOutside(vmA)
	upstream := w.capture(w.ext)
	if err := host.IP(w.ctx, "link", "set", "eth0", "address", after); err != nil {
		t.Fatal(err)
	}
	if _, err := capture.Wait(w.within(2*time.Minute), 1, to(after)); err != nil { // far less than a stale entry lasts
		t.Fatal(err)
	}
	if strays := upstream.Matching(to(lab.PeerMAC)); len(strays) > 0 {
		t.Errorf("while the MAC was checked, pings went to the upstream router:\n%s", describe(strays))
	}
}

// BenchmarkUpstreamMACGap prints how long a VM's pings go unanswered when the upstream router's MAC changes silently.
func BenchmarkUpstreamMACGap(b *testing.B) {
	for _, gateways := range []int{1, 2} {
		b.Run(fmt.Sprint(gateways, "-gateways"), func(b *testing.B) {
			w := newWorld(b, lab.FlatConfig{Workers: 1, Gateways: gateways}, harness.Options{})
			w.connect(vmA)
			var gaps []time.Duration
			for i := range 5 {
				ping, err := probe.StartPing(w.Host(vmA.name).NS, internet, 10*time.Millisecond)
				if err != nil {
					b.Fatal(err)
				}
				watch(2*time.Second + time.Duration(i)*1300*time.Millisecond%(5*time.Second)) // another phase of the probes each time
				w.expectUpstream("r1", w.replaceUpstream(i))
				w.expectOutside(vmA)
				watch(ovs.Patience(200 * time.Millisecond))
				gaps = append(gaps, ping.Stop().LongestGap.Round(time.Millisecond))
			}
			slices.Sort(gaps)
			b.Logf("median %s, worst %s, goal 60s", gaps[len(gaps)/2], gaps[len(gaps)-1])
		})
	}
}
