package liveness

import (
	"cmp"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/network"
	"kvnet/handlers/snat"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// voice is an address for which a gateway answers ARP on behalf of a router.
type voice struct {
	network  *model.Network // inside; nil: the address is outside
	external string         // the network of an address outside
	ip       netip.Addr
	mac      model.MAC // with which it answers
	tag      uint16    // of the VLAN; 0: none
	path     path
}

// voicesOf lists the addresses of a router on its gateway gw. before is the last state in which gw responded.
func voicesOf(before, db state.View, r *model.Router, gw *model.Node) (out []voice) {
	site := handlers.SiteOf(db, r.Name)
	if ip, tag, ok := snat.Answers(db, r); ok && !db.Network(site.External).IsNodeEgress() { // there, gateways share no wire
		out = append(out, voice{external: r.External.NetworkID, ip: ip, mac: handlers.ExternalMAC(db, gw), tag: tag, path: externalPath(before, site)})
	}
	for _, id := range r.Internal {
		n := db.Network(id)
		if tag, ok := network.Answers(db, site, n); ok {
			out = append(out, voice{network: n, ip: n.GatewayIP, mac: site.MAC, tag: tag, path: internalPath(before, db, gw, id)})
		}
	}
	return out
}

// sign is how an answer is recognised: the switch that it comes to, and its sender.
type sign struct {
	sw  model.DPID
	ip  netip.Addr
	mac model.MAC
	tag uint16
}

// question asks for one address.
type question struct {
	sign  sign
	ports []string
	frame []byte
}

// questionFor is the question for v that the gateway asker can ask; ok is false if it
// has no way to the network, or that is down or on another wire.
func questionFor(snap state.Snapshot, asker *model.Node, v voice) (q question, ok bool) {
	db := snap.View
	if n := cmp.Or(v.network, db.Network(v.external)); n != nil && decide.LacksCarrier(snap, asker, n, v.network == nil) {
		return q, false
	}
	if v.path.onOtherWire(db, asker) {
		return q, false
	}
	ports := []flow.Port{flow.NamedPort(handlers.ExternalPatch(db, asker, v.external))}
	if v.network != nil {
		ports = handlers.Site{Gateway: handlers.GatewayOf(asker), Patch: asker.ExternalPatchPort()}.PortsTo(db, v.network)
	}
	for _, p := range ports {
		if db.SwitchPort(asker.GatewayDPID(), p.Name) != nil {
			q.ports = append(q.ports, p.Name)
		}
	}
	// From the router's MAC the answer would never arrive: switches on the way have
	// learned that it is at the gateway that is asked.
	q.frame = packet.Tagged(packet.ProbeFrame(handlers.ExternalMAC(db, asker), v.mac, v.ip), v.tag)
	q.sign = sign{asker.GatewayDPID(), v.ip, v.mac, v.tag}
	return q, len(q.ports) > 0
}

// echo is an answer that a gateway gives itself through its own rules. It shows that
// answers would come to the controller.
func echo(db state.View, asker *model.Node, number uint32) question {
	own := handlers.ExternalMAC(db, asker)
	// No machine has an address that begins with 0 (RFC 1122, 3.2.1.3).
	ip := netip.AddrFrom4([4]byte{0, byte(number >> 16), byte(number >> 8), byte(number)})
	return question{
		sign:  sign{sw: asker.GatewayDPID(), ip: ip, mac: own},
		frame: packet.ReplyFrame(packet.ARP{SenderMAC: own, SenderIP: ip, TargetMAC: own, TargetIP: netip.IPv4Unspecified()}),
	}
}
