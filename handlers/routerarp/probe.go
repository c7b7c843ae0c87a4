package routerarp

import (
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// target is whom a router's probe asks, and where. A router that gets another
// target is a new case.
type target struct {
	sw       model.DPID
	port     string
	vlan     uint16     // the tag of the external network; 0: none
	mac      model.MAC  // the asking gateway's
	snat, ip netip.Addr // the asking address and the upstream router's
}

// probe is the search for the MAC of one router's upstream router.
type probe struct {
	router string
	member *member
	sight

	asked       bool          // since the MAC is unknown
	pause       time.Duration // after the last request for an unknown MAC
	lastRequest time.Time     // zero: none yet
	verifyUntil time.Time     // an answer before this time verifies
	learning    bool          // a result is being stored
	ended       bool          // the router has another target, or none
	confirmed   bool          // the known MAC has replied, or become known, since the last check began

	next task // sends a request
}

// verifying reports whether an answer at time now was asked for to verify the MAC.
func (p *probe) verifying(now time.Time) bool { return now.Before(p.verifyUntil) }

// sight is what the state says about a router's probe.
type sight struct {
	target target
	known  model.MAC // zero: none
	ready  bool      // the switch is connected and has the port
	// configured says that a client wrote the known MAC. No check replaces it.
	configured bool
}

// look finds what the state says about a router's probe. ok is false if the router has
// nobody to ask or no place to ask from.
func look(db state.View, router string) (s sight, ok bool) {
	site := handlers.SiteOf(db, router)
	if !site.PeerIP.IsValid() || len(site.Check(handlers.RequireGateway, handlers.RequireSNATIP, handlers.RequireExternal, handlers.RequireExternalTag)) != 0 {
		return sight{}, false
	}
	return sight{
		target: target{sw: site.Integration, port: site.Patch, vlan: site.ExternalTag, mac: site.ExternalMAC, snat: site.SNATIP, ip: site.PeerIP},
		known:  site.PeerMAC,

		configured: !site.PeerMAC.IsZero() && site.PeerMAC == db.Router(router).Peer.MAC,
		// The ports of a switch are known as long as it is connected.
		ready: db.SwitchPort(site.Integration, site.Patch) != nil,
	}, true
}
