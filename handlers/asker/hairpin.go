package asker

import (
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
)

// hairpinEnd names the connection in which a member has sent a segment to the gateway address of its network.
type hairpinEnd struct {
	router     string
	member     netip.Addr
	clientPort uint16
}

// restoreHairpin takes a client's segment of a connection that may be older than its load balancer's preserveClientAddress.
// If a member has continued it towards the gateway address, it commits the connection and reports that. Otherwise it
// probes the members from that address. The response of one leads to askClients, and so to the client's next segment.
func (w *work) restoreHairpin(db state.View, r *model.Router, site handlers.Site, p packet, now time.Time) bool {
	hairpins := loadbalancer.Hairpins(db, r, p.far.Addr(), p.to)
	if len(hairpins) == 0 {
		return false
	}
	var members []netip.Addr
	for _, h := range hairpins {
		k := hairpinEnd{r.Name, h.Member.Addr(), p.far.Port()}
		if response, ok := w.hairpins.get(k); ok && p.continues(response) {
			w.hairpins.remove(k)
			w.count(found)
			w.send(p, site, segment.keepalive, h.Commit(site))
			return true
		}
		members = append(members, h.Member.Addr())
	}
	p.router = site.MAC
	p.far, p.to = netip.AddrPortFrom(hairpins[0].Gateway, p.far.Port()), hairpins[0].Member
	w.askAll(&question{packet: p, site: site}, members, w.router(r.Name), now)
	return false
}
