package packets

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// silenceExternal makes the upstream router answer no ARP.
func (w *world) silenceExternal() {
	w.t.Helper()
	if err := w.ext.IP(w.ctx, "link", "set", "eth0", "arp", "off"); err != nil {
		w.t.Fatal(err)
	}
}

// asksForPeer accepts a router's request for the upstream router's MAC, but no gateway's probe.
func asksForPeer(p gopacket.Packet) bool {
	a, ok := probe.ParseARP(p)
	return ok && !a.Reply && a.TargetIP == peerIP && !a.SenderIP.IsUnspecified()
}

// The upstream router is asked for its MAC at once and again; with its reply the rules come.
// The tests of handlers/routerarp check the intervals with a fake clock.
func TestARP1(t *testing.T) {
	t.Parallel()
	w := newWorld(t, lab.FlatConfig{Workers: 1, ControlledPhysical: true}, harness.Options{})
	w.silenceExternal()
	capture := w.capture(w.ext)
	w.createRouter()
	frames, err := capture.Wait(w.within(soon), 1, asksForPeer)
	if err != nil {
		t.Fatal(err)
	}
	a, _ := probe.ParseARP(frames[0].Packet())
	want := probe.ARP{
		SenderMAC: outside, SenderIP: snatIP, TargetIP: peerIP,
		EthernetSource: outside, EthernetTarget: broadcast, Length: 60, HardwareAndLengths: true,
	}
	if a != want {
		t.Errorf("asked %+v\nwant  %+v", a, want)
	}
	if _, err := capture.Wait(w.within(soon), 3, asksForPeer); err != nil {
		t.Fatal(err)
	}
	if rules := w.flows(lab.Gateway, lab.BrInt); noRule(isSNAT)(rules) != nil {
		t.Errorf("SNAT rules though the peer's MAC is unknown: %v", rules)
	}

	harness.Eventually(t, soon, "the router shows the MAC", func() error {
		if err := probe.SendARPReply(w.ext.NS, "eth0", peerMAC, peerIP, outside, snatIP); err != nil {
			return err
		}
		r, err := w.Router(w.ctx, "r1")
		if err == nil && !sameMAC(r.Peer.MAC, lab.PeerMAC) {
			err = fmt.Errorf("it is %q", r.Peer.MAC)
		}
		return err
	})
	w.waitSNAT(snatIP)
}

// Nobody asks for a router that was deleted.
func TestARP2(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newWorld(t, lab.FlatConfig{Workers: 1, ControlledPhysical: true}, harness.Options{})
	w.silenceExternal()
	capture := w.capture(w.ext)
	w.createRouter()
	if _, err := capture.Wait(w.within(soon), 1, asksForPeer); err != nil {
		t.Fatal(err)
	}
	w.Must(w.ctx, http.MethodDelete, server.ObjectPath("router", "r1"), nil)
	w.waitRules("no rule of the router", noRule(ofRouter))
	known := len(capture.Matching(asksForPeer))
	watch(7 * time.Second)
	if n := len(capture.Matching(asksForPeer)); n != known {
		t.Errorf("asked %d times more for a router that is gone", n-known)
	}
}

// The upstream router's new MAC is followed when it announces itself; an
// announcement that it does not confirm itself is not believed, nor an answer of
// another machine.
func TestPeerThatAnnouncesAnotherMACIsFollowed(t *testing.T) {
	t.Parallel()
	w := newSNATWorld(t, vmA)
	moved := mustMAC("52:54:00:aa:bb:02")
	for name, forged := range map[string]struct{ sender, target netip.Addr }{
		"answer of another machine": {netip.MustParseAddr("172.16.0.9"), snatIP},
		"announcement":              {peerIP, peerIP},
		"answer nobody asked for":   {peerIP, snatIP},
	} {
		if err := probe.SendARPReply(w.ext.NS, "eth0", moved, forged.sender, outside, forged.target); err != nil {
			t.Fatal(err)
		}
		watch(never / 3)
		if r, err := w.Router(w.ctx, "r1"); err != nil || !sameMAC(r.Peer.MAC, lab.PeerMAC) {
			t.Errorf("%s: the peer is at %s, %v", name, r.Peer.MAC, err)
		}
	}

	if err := w.ext.IP(w.ctx, "link", "set", "eth0", "address", moved.String()); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, soon, "the router shows the new MAC", func() error {
		// A router that moves announces itself more than once.
		if err := probe.SendARPReply(w.ext.NS, "eth0", moved, peerIP, broadcast, peerIP); err != nil {
			return err
		}
		watch(never / 3)
		r, err := w.Router(w.ctx, "r1")
		if err == nil && !sameMAC(r.Peer.MAC, moved.String()) {
			err = fmt.Errorf("it is %q", r.Peer.MAC)
		}
		return err
	})
	if err := w.ping(w.within(soon), w.Host(vmA.name).NS, internet); err != nil {
		t.Error(err)
	}
}

func sameMAC(a, b string) bool {
	x, err := model.ParseMAC(a)
	y, err2 := model.ParseMAC(b)
	return err == nil && err2 == nil && x == y
}
