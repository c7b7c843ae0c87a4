package packets

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// A VM is reached from outside by its floating IP, and leaves with it (FIP-1, FIP-2). The
// address follows when it is given to another VM (FIP-3) and when the gateway dies (FIP-4).
func TestFIP(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	for name, c := range map[string]struct {
		config   lab.FlatConfig
		internal []network
		vms      [2]vm
	}{
		"FLAT": {lab.FlatConfig{}, []network{{id: "flat1", subnet: "192.168.10"}, {id: "flat2", subnet: "192.168.20"}}, [2]vm{vmB, vmF}},
		"VLAN": {lab.FlatConfig{ExternalVLAN: externalVLAN}, []network{vlan1, vlan2}, [2]vm{vmVB, vmVC}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "FLAT")
			t.Parallel()
			w := newGatewaysWorld(t, c.config, c.vms[:], c.internal...)
			first, second := c.vms[0], c.vms[1]
			for _, v := range c.vms {
				harness.ServeTCP(t, w.Host(v.name).NS, netip.AddrPortFrom(netip.MustParseAddr(v.ip), 80))
			}
			w.giveFloatingIP(http.MethodPost, server.NetworkingPath+"/floating-ip", first)
			w.expectFloating("it has a floating IP", first)
			w.expectOutside(second)

			path := server.ObjectPath("floating-ip", "f1")
			w.giveFloatingIP(http.MethodPut, path, second)
			w.expectFloating("it has the floating IP now", second)
			w.expectOutside(first)

			w.killGateway(gw1)
			w.waitSNATOn(gw2, snatIP)
			w.expectFloating("its gateway is dead", second)

			w.Must(w.ctx, http.MethodDelete, path, nil)
			w.waitRulesOn(gw2, "no rule for the floating IP", noRule(func(f ovs.Flow) bool { return strings.Contains(f.String(), secondFIP.String()) }))
			w.expectOutside(second)
		})
	}
}

// giveFloatingIP writes floating IP f1, secondFIP, for a VM.
func (w *world) giveFloatingIP(method, path string, v vm) {
	w.t.Helper()
	body := floatingIP("f1", "r1", secondFIP, v.ip)
	body["vmName"] = v.name
	w.Must(w.ctx, method, path, body)
}

// expectFloating waits until the outside finds the floating IP at a VM, and has packets go
// both ways.
func (w *world) expectFloating(when string, v vm) {
	w.t.Helper()
	harness.Eventually(w.t, soon, when+": the floating IP is at "+v.name, func() error {
		reply, err := probe.RequestARP(w.within(soon), w.ext.NS, "eth0", peerMAC, peerIP, secondFIP)
		if err == nil && reply.SenderMAC.String() != v.mac {
			err = errors.New("it is at " + reply.SenderMAC.String())
		}
		return err
	})
	if seen, err := w.askTCP(w.within(soon), w.ext.NS, 0, netip.AddrPortFrom(secondFIP, 80)); err != nil || seen.Addr() != peerIP {
		w.t.Errorf("%s: %s sees %s, %v, want %s", when, v.name, seen, err, peerIP)
	}
	capture := w.capture(w.ext)
	if seen, err := w.askTCP(w.within(soon), w.Host(v.name).NS, 0, w.services.tcp.Address); err != nil || seen.Addr() != secondFIP {
		w.t.Errorf("%s: %s is seen as %s, %v, want %s", when, v.name, seen, err, secondFIP)
	}
	if err := w.ping(w.within(soon), w.Host(v.name).NS, internet); err != nil {
		w.t.Errorf("%s: %v", when, err)
	}
	frames := capture.Matching(func(p gopacket.Packet) bool { // others have connections, too
		ip, ok := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		return ok && ip.SrcIP.String() == secondFIP.String()
	})
	if i := slices.IndexFunc(frames, func(f probe.Frame) bool {
		return f.Packet().Layer(layers.LayerTypeEthernet).(*layers.Ethernet).SrcMAC.String() != v.mac
	}); i >= 0 || len(frames) == 0 {
		w.t.Errorf("%s: of %d frames not all came from %s:\n%s", when, len(frames), v.mac, describe(frames))
	}
}
