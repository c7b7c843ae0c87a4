package health

import (
	"encoding/binary"
	"net/netip"
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// end names the end of a check at which its answers arrive.
type end struct {
	router model.MAC // whose networks may have the same addresses as those of others
	member netip.Addr
	// The port of TCP, or the id of a ping.
	protocol uint8
	port     uint16
}

// answers knows who waits for answers.
type answers struct {
	mu   sync.Mutex
	ends map[end]func(packet header.IPv4)
}

// open has f get the packets that come to an end. If others have it, the next free port of checks is
// taken. f must not block or retain packets. close ends it.
func (a *answers) open(at end, f func(header.IPv4)) (port uint16, close func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ends == nil {
		a.ends = map[end]func(header.IPv4){}
	}
	for a.ends[at] != nil { // there are fewer checks at once than ports
		at.port = nextPort(at.port)
	}
	a.ends[at] = f
	return at.port, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.ends, at)
	}
}

// deliver hands a packet to who waits for it. Everybody else's is dropped.
func (a *answers) deliver(at end, packet header.IPv4) {
	a.mu.Lock()
	f := a.ends[at]
	a.mu.Unlock()
	if f != nil {
		f(packet)
	}
}

// nextPort is the port of checks after p.
func nextPort(p uint16) uint16 {
	ports := loadbalancer.CheckPorts
	return ports.Value | (p+1)&^ports.Mask
}

const (
	ethernetLen = 14
	tagLen      = 4
)

// parse reads a frame that a member has sent to a check. Members may send anything.
func parse(frame []byte) (to end, packet header.IPv4, ok bool) {
	if len(frame) < ethernetLen+tagLen {
		return end{}, nil, false
	}
	rest := frame[ethernetLen:]
	if binary.BigEndian.Uint16(frame[ethernetLen-2:]) == flow.EthTypeVLAN {
		rest = rest[tagLen:]
	}
	packet = header.IPv4(rest)
	if !packet.IsValid(len(rest)) || packet.More() || packet.FragmentOffset() != 0 {
		return end{}, nil, false
	}
	packet = packet[:packet.TotalLength()] // without padding
	to = end{router: model.MAC(frame[:6]), member: netip.AddrFrom4(packet.SourceAddress().As4()), protocol: packet.Protocol()}
	switch payload := packet.Payload(); {
	case packet.Protocol() == flow.ProtoTCP && len(payload) >= header.TCPMinimumSize:
		to.port = header.TCP(payload).DestinationPort()
	case packet.Protocol() == flow.ProtoICMP && len(payload) >= header.ICMPv4MinimumSize && header.ICMPv4(payload).Type() == header.ICMPv4EchoReply:
		to.port = header.ICMPv4(payload).Ident()
	default:
		return end{}, nil, false
	}
	return to, packet, true
}
