package health

import (
	"net/netip"
	"sync"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/packet"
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
	ends map[end]func(d packet.Datagram)
}

// open has f get the packets that come to an end. If others have it, the next free port of checks is
// taken. f must not block or retain packets. close ends it.
func (a *answers) open(at end, f func(packet.Datagram)) (port uint16, close func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ends == nil {
		a.ends = map[end]func(packet.Datagram){}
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
func (a *answers) deliver(at end, d packet.Datagram) {
	a.mu.Lock()
	f := a.ends[at]
	a.mu.Unlock()
	if f != nil {
		f(d)
	}
}

// nextPort is the port of checks after p.
func nextPort(p uint16) uint16 {
	ports := loadbalancer.CheckPorts
	return ports.Value | (p+1)&^ports.Mask
}

// parse reads a frame that a member has sent to a check. Members may send anything.
func parse(frame []byte) (to end, d packet.Datagram, ok bool) {
	d, ok = packet.ParseIP(frame)
	if !ok || d.Missing > 0 {
		return end{}, d, false
	}
	to = end{router: d.Link.Dst, member: d.Src, protocol: d.Protocol}
	switch tcp, icmp, icmp6 := d.TCP(), d.ICMP(), d.ICMPv6(); {
	case tcp != nil:
		to.port = uint16(tcp.DstPort)
	case icmp != nil && icmp.TypeCode.Type() == layers.ICMPv4TypeEchoReply:
		to.port = icmp.Id
	case icmp6 != nil && icmp6.Type() == header.ICMPv6EchoReply:
		to.port = icmp6.Ident()
	default:
		return end{}, d, false
	}
	return to, d, true
}
