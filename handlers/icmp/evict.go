package icmp

import (
	"encoding/binary"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// Conntrack deletes an entry when a response is committed by force, and then creates one for that packet, unless it
// is an ICMP error. No rule can build an error, so the leader does. Unlike a flush, that touches only one entry.

// Evict returns the actions that have the leader delete the conntrack entry of a request, which is lost. The
// packet must have passed the NAT of the router's zone, and goes on in flow.TableGwMetered.
func Evict(router model.MAC, zone uint16) []flow.Action {
	p := handlers.Punt{Router: router, Reason: handlers.PuntStale}
	binary.BigEndian.PutUint16(p.Argument[:], zone)
	return p.Actions()
}

// evict passes an error about a packet through its zone, on the router's gateway or on a worker.
func evict(db state.View, site handlers.Site, p punted) []output {
	zone, first := binary.BigEndian.Uint16(p.Argument[:]), site.Zone
	if p.sw != site.Integration {
		if !handlers.IsTunnelBridge(db, p.sw) {
			return nil
		}
		first = site.WorkerZone
	}
	if first == 0 || !slices.Contains(model.RouterZones(first), zone) {
		return nil
	}
	if p.ip.family() == model.IPv4 { // the userspace conntrack relates no error to a fragment
		ip := header.IPv4(p.ip)
		ip.SetFlagsFragmentOffset(0, ip.FragmentOffset())
		setChecksum(ip)
	}
	_, receiver := p.ip.ends()
	return frames(packet.Ethernet{Src: site.MAC, Dst: site.MAC}, DeleteEntry(zone), p.ip.expired(receiver))
}

// DeleteEntry returns the actions for an ICMP error that delete the entry of the request which it quotes.
func DeleteEntry(zone uint16) []flow.Action {
	// Force works only on a packet that has just been looked up, and in userspace only if that has translated it.
	return []flow.Action{flow.CT{Zone: zone, NAT: flow.NAT{Kind: flow.NATKnown}}, flow.CT{Commit: true, Force: true, Zone: zone}}
}
