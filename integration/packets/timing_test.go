package packets

import (
	"net/netip"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// This file keeps the tests independent of the machine's speed.

// latencyGoal is the limit for a delay that a test measures. The short run may be on a busy machine, so it
// only checks that the delay ends.
func latencyGoal(goal time.Duration) time.Duration {
	if testing.Short() {
		return soon
	}
	return goal
}

// lossGoal is the limit for the packets of a stream that an adoption may drop. On a busy machine more
// of them are in flight, so the short run allows those of half a second.
func lossGoal(goal int) int {
	if testing.Short() {
		return int(500 * time.Millisecond / pulse)
	}
	return goal
}

// waitFlowCache waits until packets follow the rules that a node lists, and not cached older ones.
func (w *world) waitFlowCache(node string) {
	w.t.Helper()
	if err := w.Node(node).WaitRevalidated(w.ctx); err != nil {
		w.t.Fatal(err)
	}
}

// waitInstalled waits until all switches have the rules that the server has computed so far.
func (w *world) waitInstalled() {
	w.t.Helper()
	w.WaitInstalled(w.ctx)
}

// sendMarkers pings the external host from each VM. Switches forward in order, so earlier packets
// on these paths have arrived or were dropped when it returns.
func (w *world) sendMarkers(vms ...vm) {
	w.t.Helper()
	const roundTrips = 3 // for a probe's ARP exchange, the probe and its response
	for range roundTrips {
		ovs.WaitForUpcalls()
		for _, v := range vms {
			if err := probe.Ping(w.within(soon), w.Host(v.name).NS, peerIP); err != nil {
				w.t.Fatalf("marker: %v", err)
			}
		}
	}
}

// isMarker accepts the packets of sendMarkers at the external host.
func isMarker(p gopacket.Packet) bool {
	icmp, ok := p.Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4)
	return ok && icmp.TypeCode.Type() == layers.ICMPv4TypeEchoRequest
}

// anyIPv4ButMarkers accepts all other IPv4 packets.
func anyIPv4ButMarkers(p gopacket.Packet) bool { return anyIPv4(p) && !isMarker(p) }

// expectNoConnection checks that a host cannot connect to a service. Markers of the VMs end the probe.
func (w *world) expectNoConnection(from *lab.Host, service netip.AddrPort, markers ...vm) {
	w.t.Helper()
	if connected, err := probe.ConnectsBefore(from.NS, service, func() { w.sendMarkers(markers...) }); err != nil || connected {
		w.t.Errorf("%s connects to %s: %t, %v, want no connection", from.Name, service, connected, err)
	}
}

// expectNoARPReply checks that the external host cannot resolve an address. Markers of the VM end the probe.
func (w *world) expectNoARPReply(address netip.Addr, marker vm) {
	w.t.Helper()
	capture := w.capture(w.ext)
	if err := capture.SendARPRequest(peerMAC, peerIP, address); err != nil {
		w.t.Fatal(err)
	}
	w.sendMarkers(marker)
	if replies := capture.Matching(probe.IsARPReply(address, peerIP)); len(replies) > 0 {
		w.t.Errorf("%s is resolved:\n%s", address, describe(replies))
	}
}
