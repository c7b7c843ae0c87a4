package virtualip

import (
	"iter"
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// link is a router in one of its internal networks, in one family.
type link struct {
	handlers.Subnet
	snap state.Snapshot
	db   state.View
	site handlers.Site
}

// linksOf iterates over the links on which a router answers for the gateway address, and so may ask from it.
func linksOf(snap state.Snapshot, router string) iter.Seq[link] {
	return func(yield func(link) bool) {
		for _, f := range []model.Family{model.IPv4, model.IPv6} {
			db := snap.In(f).CacheFacts()
			site := handlers.SiteOf(db, router)
			for _, s := range handlers.RoutingTableOf(db, router).Internal {
				answers := handlers.RequireMAC(site) == nil && (s.Tunnel || site.Hostname != "")
				if answers && f.Has(s.Gateway) && !s.Gateway.IsUnspecified() && !yield(link{s, snap, db, site}) {
					return
				}
			}
		}
	}
}

// request is an ARP request or a neighbour solicitation, and what a worker's bridge does with it.
type request struct {
	sw      model.DPID
	actions []flow.Action
	frame   []byte
}

// askAll returns the requests to all ports that may hold an address.
func (l link) askAll(ip netip.Addr) (out []request) {
	if l.db.PortByAddress(l.ID, ip) != nil {
		return nil
	}
	holder := l.db.HolderOfAddress(l.ID, ip)
	for p := range l.db.PortsWithOtherAddresses(l.ID) {
		holds := holder != nil && holder.MAC == p.MAC
		if holds || len(decide.Announced(l.snap, p.MAC, ip)) > 0 {
			out = append(out, l.askPort(p, ip)...)
		}
	}
	return out
}

// askPort returns the requests to a VM and to the machines inside it, which only a multicast reaches.
func (l link) askPort(p *model.Port, ip netip.Addr) []request {
	if len(p.AllowedMACs) > 0 {
		return l.ask(p, model.MAC{}, ip)
	}
	return l.ask(p, p.MAC, ip)
}

// ask returns the requests to one MAC of a port, or for the zero MAC to all.
func (l link) ask(p *model.Port, to model.MAC, ip netip.Addr) (out []request) {
	source := l.Gateway // Windows can take a probe from 0.0.0.0 for an address conflict
	if linkLocal := handlers.LinkLocalGateway(l.db, l.ID); ip.Is6() && linkLocal.IsValid() {
		source = linkLocal // the gateway would try to route a response to its other address
	}
	frame := packet.ResolveFrame(l.site.MAC, source, ip)
	attachments, _ := handlers.Attachments(l.db, p)
	for _, a := range attachments {
		actions := []flow.Action{handlers.SubjectOf(p.MAC).Load(), a.Segment.Load()}
		if !to.IsZero() {
			actions = append(actions, flow.SetMAC{Field: flow.FieldEthDst, MAC: to})
		}
		if a.Learning { // it may flood the frame, and no switch must learn that the router is on this worker
			actions = append(actions, flow.SetMAC{Field: flow.FieldEthSrc, MAC: handlers.GatewayMarker(l.site.MAC)})
			actions = append(actions, handlers.PushTag(a.Segment.Tag())...)
		}
		out = append(out, request{a.DPID, append(actions, flow.Resubmit{Table: flow.TableOutput}), frame})
	}
	return out
}

// watched returns the virtual addresses whose packets may go astray without a report: those with a holder, and those that
// an object names. The value is true for the latter.
func (l link) watched() map[netip.Addr]bool {
	named := map[netip.Addr]bool{}
	add := func(ip netip.Addr, isNamed bool) {
		if l.Prefix.Contains(ip) && l.db.PortByAddress(l.ID, ip) == nil {
			named[ip] = named[ip] || isNamed
		}
	}
	for p := range l.db.PortsWithOtherAddresses(l.ID) {
		for _, ip := range handlers.VirtualAddresses(l.db, p) {
			add(ip, false)
		}
		for _, a := range p.AllowedAddresses {
			if a.IsSingleIP() {
				add(a.Addr(), true)
			}
		}
	}
	for _, route := range handlers.RoutingTableOf(l.db, l.site.Router).Routes {
		add(route.Nexthop, true)
	}
	for f := range l.snap.FloatingIPsByRouter(l.site.Router) {
		add(f.FixedIP, true)
	}
	for lb := range l.snap.LoadBalancersByNetwork(l.ID) {
		for _, member := range lb.Members {
			add(member, true)
		}
	}
	return named
}

// receiver returns the port that gets the router's packets for a virtual address now, or nil. A floating IP leads to
// the VM that it names until the address has a holder.
func (l link) receiver(ip netip.Addr) *model.Port {
	if p := l.db.HolderOfAddress(l.ID, ip); p != nil {
		return p
	}
	for f := range l.snap.FloatingIPsByTarget(l.site.Router, ip) {
		if p := l.snap.PortOfFloatingIP(f); p != nil && p.NetworkID == l.ID {
			return p
		}
	}
	return nil
}

// askReceiver returns the requests to the receiver of an address. There are none unless its VM runs.
func (l link) askReceiver(ip netip.Addr) []request {
	p := l.receiver(ip)
	if p == nil {
		return nil
	}
	if l.db.HolderOfAddress(l.ID, ip) == nil {
		return l.askPort(p, ip)
	}
	return l.ask(p, handlers.LinkAddress(l.db, handlers.WithAddress(p, ip)), ip)
}
