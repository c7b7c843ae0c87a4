package asker

import (
	"net/netip"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	frames "kvnet/southbound/packet"
)

// A gateway reports the SYN of a remapped connection, or a datagram of a remapped flow, without the VM's port. The leader passes an ICMP error
// about that connection through the gateway's conntrack, and gets it back with the VM's address and port.

// portLookup names a connection whose lookup has not returned yet. A short connection ends before that, and
// must not be stored afterwards. The lookup of one that conntrack has forgotten never returns.
type portLookup struct {
	connection
	udp bool
}

// takePortReport handles what a gateway reports about a connection whose port may be remapped: its SYN, the
// result of its lookup, or its end.
func (w *work) takePortReport(db state.View, r *model.Router, p packet, now time.Time) {
	site := handlers.SiteOf(db, r.Name)
	if site.Integration != p.sw || site.Zone == 0 || !site.SNATIP.Is4() {
		return // the router has moved
	}
	k := portLookup{connection{router: r.Name, far: p.to, port: p.far.Port()}, p.udp}
	if p.origin.IsValid() {
		if awaited := w.lookups.remove(k); awaited || !p.quoted {
			w.ports.note(db, r, p)
		}
		return
	}
	if !w.lookups.add(k, struct{}{}, now) {
		w.count(dropped)
		return
	}
	p.far = netip.AddrPortFrom(site.SNATIP, k.port)
	// Without its mark, the connection cannot pass for a later one of the VM that kept this port.
	actions := []flow.Action{flow.CT{Commit: true, Zone: site.Zone, Table: flow.TableGwOtherPort, MarkFrom: reg.SNATMark.Field()}}
	if p.udp { // otherwise the register stays 0
		actions = append([]flow.Action{reg.SNATMark.Is(handlers.MarkReported).Load()}, actions...)
	}
	w.send(p, site, segment.unreachable, actions)
}

// unreachable is an ICMP error from the receiver of s that quotes s. It has the MAC addresses of s.
func (s segment) unreachable() ([]byte, error) {
	const ethernetHeader = 14
	quote, err := frame(frames.Ethernet{}, s.far, s.to, defaultTTL, &layers.TCP{Seq: s.seq, SYN: true})
	if s.udp {
		ip := frames.IP{Src: s.far.Addr(), Dst: s.to.Addr(), Protocol: flow.ProtoUDP, TTL: defaultTTL}
		quote, err = ip.Frame(&layers.UDP{SrcPort: layers.UDPPort(s.far.Port()), DstPort: layers.UDPPort(s.to.Port())}, nil)
	}
	if err != nil {
		return nil, err
	}
	return s.portUnreachable(frames.Ethernet{Src: s.router, Dst: s.next}, quote[ethernetHeader:])
}

// quotedIn returns the datagram that an ICMP error quotes, with the link header of the error.
func quotedIn(d frames.Datagram) (frames.Datagram, bool) {
	icmp := d.ICMP()
	if icmp == nil || icmp.TypeCode.Type() != layers.ICMPv4TypeDestinationUnreachable {
		return frames.Datagram{}, false
	}
	inner, err := d.Link.WrapIPv4(icmp.Payload)
	if err != nil {
		return frames.Datagram{}, false
	}
	return frames.ParseIPv4(inner)
}
