package asker

import (
	"net/netip"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	frames "kvnet/southbound/packet"
)

// Several frontends of load balancers may lead to one port of a member. If that member continues a connection that the
// gateway does not know, its client gets a keepalive from each frontend. It acknowledges one, and so names the entry
// to commit. Its resets of the others reach no member. The member's own address may be a frontend too, and then the
// gateway's rules commit the entry.

// clientEnd names a connection of a router by its client.
type clientEnd struct {
	router  string
	address netip.AddrPort
}

// frontendSearch is a member's segment whose client has been probed.
type frontendSearch struct {
	response  segment
	frontends []netip.AddrPort
}

// takeBalanced handles the segments of a load balancer's unknown connections, from either end.
func (w *work) takeBalanced(db state.View, r *model.Router, p packet, now time.Time) {
	site := handlers.SiteOf(db, r.Name)
	if site.Integration != p.sw || site.Zone == 0 {
		return // the router has moved
	}
	if p.router == loadbalancer.UnknownRequest {
		w.takeUnknownRequest(db, r, site, p, now)
		return
	}
	frontends := loadbalancer.Frontends(db, r, p.to.Addr(), p.far)
	response := p.segment
	p.router, p.member = site.MAC, p.far.Addr()
	if network := networkOfGateway(db, r, p.to.Addr()); network != "" {
		// The client's answer restores its translation to the gateway address. The member's next segment then names it.
		for _, p.far = range frontends {
			w.askClients(db, r, network, p, now)
		}
		return
	}
	if !w.router(r.Name).limit.AllowN(now, len(frontends)) || !w.limit.AllowN(now, len(frontends)) ||
		!w.searches.add(clientEnd{r.Name, p.to}, frontendSearch{response, frontends}, now) {
		w.count(dropped)
		return
	}
	for _, p.far = range frontends {
		if p.far == response.far {
			w.probeDirect(db, r, site, p)
		} else {
			w.send(p, site, segment.keepaliveOfMember, asResponse(site))
		}
	}
}

// takeUnknownRequest handles a client's segment, which the gateway has also copied to the members.
func (w *work) takeUnknownRequest(db state.View, r *model.Router, site handlers.Site, p packet, now time.Time) {
	if w.restoreBalanced(db, site, p) || w.restoreHairpin(db, r, site, p, now) {
		return
	}
	p.router = site.MAC
	switch {
	case w.isUnclaimed(db, r, p.segment, now):
		w.refuse(p, site)
	case p.ends: // conntrack does not translate an unknown FIN, so a keepalive recovers the connection for its retransmission
		zone, _ := model.ZonesOfBalancers(site.Zone)
		w.send(p, site, segment.keepalive, []flow.Action{act.Translate(zone, flow.TableFlowService)})
	}
}

// probeDirect sends a keepalive from the member's own address. The reset of a client that has used another frontend does
// reach the member, and has the number that the keepalive has acknowledged. So that is one which the member ignores.
func (w *work) probeDirect(db state.View, r *model.Router, site handlers.Site, p packet) {
	p.ack -= 2 // Linux accepts a reset with one less after a FIN
	for _, network := range r.Internal {
		if port := db.HolderOfAddress(network, p.member); port != nil {
			asMember := []flow.Action{act.SetEthSrc(handlers.LinkAddress(db, port)), reg.SecondPass.Load()}
			w.send(p, site, segment.keepaliveOfMember, append(asMember, asResponse(site)...))
		}
	}
}

// restoreBalanced commits the connection of a client's segment, and reports whether a member has sent one that belongs to it.
func (w *work) restoreBalanced(db state.View, site handlers.Site, p packet) bool {
	k := clientEnd{site.Router, p.far}
	search, ok := w.searches.get(k)
	if !ok || !slices.Contains(search.frontends, p.to) || !p.continues(search.response) {
		return false
	}
	w.searches.remove(k)
	w.count(found)
	zone, _ := model.ZonesOfBalancers(site.Zone)
	member := search.response.far
	// A socket of the client for the member itself has answered its probe too, and may have taken the member's tuple.
	// The userspace datapath would delete only an entry that its rules have restored meanwhile, and so end the connection.
	if status := db.NodeStatus(site.Hostname); status != nil && status.KernelDatapath {
		direct := p
		direct.to = member
		w.send(direct, site, segment.unreachable, icmp.DeleteEntry(zone))
	}
	w.send(p, site, segment.keepalive, []flow.Action{flow.CT{Commit: true, Zone: zone, NAT: act.DNAT(member.Addr(), member.Port())}})
	return true
}

// continues reports whether s has the sequence numbers of the connection in which the other end has sent a segment. A
// client may use one port for several frontends.
func (s segment) continues(other segment) bool {
	const window = 1 << 26 // more than a host has in flight
	near := func(a, b uint32) bool { return a-b+window < 2*window }
	return near(s.ack, other.seq) && near(s.seq, other.ack)
}

// keepaliveOfMember is a keepalive that enters the router like a member's response.
func (s segment) keepaliveOfMember() ([]byte, error) {
	return s.keepaliveOn(frames.Ethernet{Dst: s.router, VLAN: s.tag})
}

// asResponse returns the actions that route a frame like a member's response. Conntrack knows which address the client has asked.
func asResponse(site handlers.Site) []flow.Action {
	zone, _ := model.ZonesOfBalancers(site.Zone)
	return []flow.Action{act.Translate(zone, flow.TableGwEntry)}
}
