package packets

import (
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

// A gateway takes no packet for one of its router's own because of the source MAC. Such packets come
// from forgers, and from a former gateway that still has the router.
func TestNobodySpeaksToVMsWithTheMACOfTheirRouter(t *testing.T) {
	t.Parallel()
	w := newSNATWorld(t, vmA)
	forger := netip.MustParseAddr("198.51.100.66")
	frame, err := probe.Serialize(
		&layers.Ethernet{SrcMAC: routerMAC[:], DstMAC: outside[:], EthernetType: layers.EthernetTypeIPv4},
		&layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolICMPv4, SrcIP: forger.AsSlice(), DstIP: netip.MustParseAddr(vmA.ip).AsSlice()},
		&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeEchoReply, 0)})
	if err != nil {
		t.Fatal(err)
	}
	arrived := w.capture(w.Host(vmA.name))
	if err := probe.SendFrame(w.ext.NS, "eth0", frame); err != nil {
		t.Fatal(err)
	}
	// The answer takes the same way, behind the forged packet.
	if err := probe.Ping(w.within(soon), w.Host(vmA.name).NS, internet); err != nil {
		t.Fatal(err)
	}
	if got := arrived.Matching(isIPv4(func(_ *layers.Ethernet, ip *layers.IPv4) bool { return ip.SrcIP.Equal(forger.AsSlice()) })); len(got) > 0 {
		t.Errorf("the VM got\n%s", describe(got))
	}
}
