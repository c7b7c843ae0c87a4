package dhcp

import (
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// reply is an answer before it is encoded. Its options are not in the message, because that
// would sort them, and clients have always seen them in ONOS's order.
type reply struct {
	server  netip.Addr
	message dhcpv4.DHCPv4
	options []dhcpv4.Option
}

// answer is what the VM of a lease gets for a request; nil: nothing.
func answer(q *dhcpv4.DHCPv4, l lease, times LeaseTimes) *reply {
	kind := judge(q, l)
	if kind == dhcpv4.MessageTypeNone {
		return nil
	}
	r := &reply{
		l.server,
		dhcpv4.DHCPv4{
			OpCode: dhcpv4.OpcodeBootReply, HWType: q.HWType, ClientHWAddr: q.ClientHWAddr,
			TransactionID: q.TransactionID, Flags: q.Flags, GatewayIPAddr: q.GatewayIPAddr,
		},
		[]dhcpv4.Option{dhcpv4.OptMessageType(kind), dhcpv4.OptServerIdentifier(l.server.AsSlice())},
	}
	// RFC 6842. The limit leaves room for the other options in the smallest message.
	if id := q.Options.Get(dhcpv4.OptionClientIdentifier); len(id) > 0 && len(id) <= maxClientID {
		r.options = append(r.options, dhcpv4.OptClientIdentifier(id))
	}
	if kind == dhcpv4.MessageTypeNak {
		return r
	}
	r.message.ServerIPAddr = l.server.AsSlice()
	r.message.ClientIPAddr = q.ClientIPAddr
	if q.MessageType() != dhcpv4.MessageTypeInform { // who informs has its address from elsewhere
		r.message.YourIPAddr = l.ip.AsSlice()
		r.options = append(r.options, times.options()...)
	}
	r.options = l.appendTo(r.options, room(q, l))
	r.addConfigured(q, l, room(q, l))
	return r
}

// judge says what a request gets: RFC 2131, section 4.3.
func judge(q *dhcpv4.DHCPv4, l lease) dhcpv4.MessageType {
	switch q.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		return dhcpv4.MessageTypeOffer
	case dhcpv4.MessageTypeInform:
		return dhcpv4.MessageTypeAck
	case dhcpv4.MessageTypeRequest:
	default:
		return dhcpv4.MessageTypeNone
	}
	if s := q.ServerIdentifier(); s != nil && !s.Equal(l.server.AsSlice()) {
		return dhcpv4.MessageTypeNone // the client has taken the offer of another server
	}
	wanted := q.RequestedIPAddress()
	if !specified(wanted) {
		wanted = q.ClientIPAddr // the client renews its lease
	}
	if specified(wanted) && !wanted.Equal(l.ip.AsSlice()) {
		return dhcpv4.MessageTypeNak
	}
	return dhcpv4.MessageTypeAck
}

func specified(ip net.IP) bool { return len(ip) != 0 && !ip.IsUnspecified() }

const (
	headerLen  = 240 // of a DHCP message, up to its options
	minLen     = 300 // of a whole message (RFC 951)
	maxOption  = 255 // bytes of a value; longer ones are several options (RFC 3396)
	optionHead = 2   // code and length

	maxClientID = 135 // the longest of RFC 4361: type, IAID and DUID

	everyClient = 576  // the datagram that each client takes (RFC 2131)
	ethernetMTU = 1500 // that of a network that says no sensible one
)

// room is how many bytes of options the client takes. One that says nothing about that gets
// what the network carries, as in ONOS.
func room(q *dhcpv4.DHCPv4, l lease) int {
	most := ethernetMTU
	if l.mtu >= everyClient && l.mtu < ethernetMTU {
		most = int(l.mtu)
	}
	if n, err := q.MaxMessageSize(); err == nil {
		most = min(most, max(int(n), everyClient))
	}
	return most - ipv4Len - udpLen - headerLen - 1
}

// encode returns the bytes of the message.
func (r *reply) encode() []byte {
	b := r.message.ToBytes()[:headerLen]
	for _, o := range r.options {
		value := o.Value.ToBytes()
		for {
			n := min(len(value), maxOption)
			b = append(b, o.Code.Code(), byte(n))
			b = append(b, value[:n]...)
			if value = value[n:]; len(value) == 0 {
				break
			}
		}
	}
	b = append(b, dhcpv4.OptionEnd.Code())
	return append(b, make([]byte, max(0, minLen-len(b)))...)
}
