package packets

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

func TestRebindingAFormerAddressGetsANAK(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, lab.FlatConfig{Workers: 1}, harness.Options{SecurityGroups: server.Default}, overlay()[0])
	guest, readdressed := oA, oA
	mac, former := mustMAC(guest.mac), netip.MustParseAddr(guest.ip)
	readdressed.ip = former.Next().String()
	w.plug(guest)
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/port", readdressed.port())
	w.waitInstalled()

	request, err := dhcpv4.New(dhcpv4.WithHwAddr(mac[:]), dhcpv4.WithClientIP(former.AsSlice()), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest))
	if err != nil {
		t.Fatal(err)
	}
	frame, err := packet.IP{
		Link: packet.Ethernet{Src: mac, Dst: packet.Broadcast},
		Src:  former, Dst: netip.MustParseAddr("255.255.255.255"), Protocol: flow.ProtoUDP, TTL: 64,
	}.Frame(&layers.UDP{SrcPort: dhcpv4.ClientPort, DstPort: dhcpv4.ServerPort}, request.ToBytes())
	if err != nil {
		t.Fatal(err)
	}
	isNAK := func(p gopacket.Packet) bool {
		if !isDHCP(p) {
			return false
		}
		response, err := dhcpv4.FromBytes(p.TransportLayer().LayerPayload())
		return err == nil && response.MessageType() == dhcpv4.MessageTypeNak
	}
	capture := w.capture(w.Host(guest.name))
	harness.Eventually(t, soon, "a NAK", func() error {
		if err := probe.SendFrame(w.Host(guest.name).NS, "eth0", frame); err != nil {
			return err
		}
		_, err := capture.Wait(w.within(soon/60), 1, isNAK)
		return err
	})
}
