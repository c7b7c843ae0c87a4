package dhcp

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const (
	clientPort = 68
	serverPort = 67

	ipv4Len = 20 // without options
	udpLen  = 8

	ttl = 127 // as in ONOS
)

// serverMAC is the address that answers come from, as in ONOS.
var serverMAC = model.ResponderMAC

// request is what a client has sent.
type request struct {
	message *dhcpv4.DHCPv4
	from    model.MAC // of the frame
	tag     uint16    // VLAN id; 0: none
}

var errNotDHCP = errors.New("the frame holds no request by DHCP over IPv4")

// parse reads the request of a frame, with or without one VLAN tag. It looks at no check
// sums: a VM leaves that of UDP to its network card, which doesn't exist.
func parse(b []byte) (request, error) {
	d, ok := packet.ParseIPv4(b)
	if !ok {
		return request{}, errNotDHCP
	}
	udp := d.UDP()
	if udp == nil || udp.SrcPort != clientPort || udp.DstPort != serverPort {
		return request{}, errNotDHCP
	}
	q := request{from: d.Link.Src, tag: d.Link.VLAN}
	m, err := dhcpv4.FromBytes(udp.Payload)
	if err != nil {
		return request{}, fmt.Errorf("read a DHCP message: %w", err)
	}
	if m.OpCode != dhcpv4.OpcodeBootRequest || len(m.ClientHWAddr) != len(q.from) {
		return request{}, errNotDHCP
	}
	q.message = m
	return q, nil
}

// client is the MAC that asks for an address.
func (q request) client() model.MAC { return model.MAC(q.message.ClientHWAddr) }

// frame is the answer on its way to who asked (RFC 2131, section 4.1).
func (q request) frame(r *reply) ([]byte, error) {
	dst, ip := q.from, r.message.YourIPAddr
	if had := r.message.ClientIPAddr; specified(had) {
		ip = had
	} else if ip == nil || q.message.IsBroadcast() {
		dst, ip = packet.Broadcast, net.IPv4bcast
	}
	to, _ := netip.AddrFromSlice(ip.To4())
	return packet.IP{
		Link: packet.Ethernet{Src: serverMAC, Dst: dst, VLAN: q.tag},
		Src:  r.server, Dst: to, Protocol: flow.ProtoUDP, TTL: ttl,
	}.Frame(&layers.UDP{SrcPort: serverPort, DstPort: clientPort}, r.encode())
}
