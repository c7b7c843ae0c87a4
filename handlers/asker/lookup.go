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

// A gateway reports the SYN of a remapped connection without the VM's port. The leader passes an ICMP error
// about that connection through the gateway's conntrack, and gets it back with the VM's address and port.

const (
	lookupTimeout = 10 * time.Second // at least
	maxLookups    = 1 << 16          // that begin within one lookupTimeout
)

// portLookups are the connections whose lookup has not returned yet. A short connection ends before that, and
// must not be stored afterwards. The lookup of one that conntrack has forgotten never returns.
type portLookups struct {
	recent, older map[connection]bool
	since         time.Time // when recent was empty
}

// add reports whether there is room for a lookup.
func (l *portLookups) add(k connection, now time.Time) bool {
	if now.Sub(l.since) > lookupTimeout {
		l.recent, l.older, l.since = map[connection]bool{}, l.recent, now
	}
	if len(l.recent) >= maxLookups {
		return false
	}
	l.recent[k] = true
	return true
}

// remove reports whether the lookup was pending.
func (l *portLookups) remove(k connection) bool {
	pending := l.recent[k] || l.older[k]
	delete(l.recent, k)
	delete(l.older, k)
	return pending
}

// takePortReport handles what a gateway reports about a connection whose port may be remapped: its SYN, the
// result of its lookup, or its end.
func (w *work) takePortReport(db state.View, r *model.Router, p packet, now time.Time) {
	site := handlers.SiteOf(db, r.Name)
	if site.Integration != p.sw || site.Zone == 0 || !site.SNATIP.Is4() {
		return // the router has moved
	}
	k := connection{router: r.Name, far: p.to, port: p.far.Port()}
	if p.origin.IsValid() {
		if pending := w.lookups.remove(k); pending || !p.quoted {
			w.ports.note(db, r, p)
		}
		return
	}
	if !w.lookups.add(k, now) {
		w.count(dropped)
		return
	}
	p.far = netip.AddrPortFrom(site.SNATIP, k.port)
	// Without its mark, the connection cannot pass for a later one of the VM that kept this port.
	noMark := reg.SNATMark.Field() // registers begin as 0
	w.send(p, site, segment.unreachable, []flow.Action{flow.CT{Commit: true, Zone: site.Zone, Table: flow.TableGwOtherPort, MarkFrom: noMark}})
}

// unreachable is an ICMP error from the receiver of s that quotes s. It has the MAC addresses of s.
func (s segment) unreachable() ([]byte, error) {
	const ethernetHeader = 14
	quote, err := frame(frames.Ethernet{}, s.far, s.to, defaultTTL, &layers.TCP{Seq: s.seq, SYN: true})
	if err != nil {
		return nil, err
	}
	header := frames.IPv4{Link: frames.Ethernet{Src: s.router, Dst: s.next}, Src: s.to.Addr(), Dst: s.far.Addr(), Protocol: flow.ProtoICMP, TTL: defaultTTL}
	return header.Frame(&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeDestinationUnreachable, layers.ICMPv4CodePort)}, quote[ethernetHeader:])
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
