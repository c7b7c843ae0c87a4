package handlers

import (
	"cmp"
	"net/netip"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// Site says how a router is served: on which gateway, and with which addresses and
// numbers. What is not known is zero, and Lacks says so in words.
type Site struct {
	Router  string
	MAC     model.MAC  // the router's in its networks
	SNATIP  netip.Addr // what its VMs are seen with outside
	PeerIP  netip.Addr // the upstream router's
	PeerMAC model.MAC
	Zone    uint16 // a number that no other router has

	External    string // the external network; empty: none is named
	ExternalTag uint16 // the VLAN id of its packets; 0: none

	Gateway
	Patch       string    // the port of its br-int to the outside
	ExternalMAC model.MAC // what it speaks to the outside with

	noGateway, noTag, noSNAT, noPatch Waiting
}

// Gateway is the gateway that a router is on.
type Gateway struct {
	Hostname            string // empty: none, or its br-int is not known
	Integration, Tunnel model.DPID
}

// SiteOf returns the site of a router; its zero value if there is no such router.
func SiteOf(db state.View, router string) Site { return sites.Of(db, router) }

var sites = state.NewFact(func(db state.View, router string) Site {
	r := db.Router(router)
	if r == nil {
		return Site{}
	}
	s := Site{Router: r.Name, MAC: db.RouterMAC(r), SNATIP: r.SNATIP()}
	if s.noSNAT = SNATConflict(db, r); s.noSNAT != "" {
		s.SNATIP = netip.Addr{}
	}
	if r.Peer != nil && r.Peer.IP.Is4() {
		s.PeerIP = r.Peer.IP
	}
	if r.External != nil {
		s.External = r.External.NetworkID
	}
	if s.External != "" {
		s.ExternalTag, s.noTag = Tag(db, s.External)
	}
	st := db.RouterStatus(router)
	s.PeerMAC = decide.PeerMAC(r, st)
	if st == nil {
		s.noGateway = Waitf("gateway for router %s", router)
		return s
	}
	s.Zone = st.Zone
	n := db.Node(st.Gateway)
	switch {
	case st.Gateway == "":
		s.noGateway = Waitf("gateway for router %s", router)
	case n == nil:
		s.noGateway = Waitf("node %s", st.Gateway)
	case n.IntegrationDPID() == 0:
		s.noGateway = Waitf("integration bridge of node %s", n.Hostname)
	default:
		s.Gateway = Gateway{n.Hostname, n.IntegrationDPID(), n.TunnelDPID()}
		s.Patch, s.ExternalMAC = ExternalPatch(db, n, s.External), ExternalMAC(db, n)
		if s.noPatch = unless(s.Patch != "", "gatewayBridgeName of node %s", n.Hostname); s.noPatch != "" && n.ExternalPatchPort() != "" {
			s.noPatch = Waitf("the physical network of network %s in phyIntfs of node %s", s.External, n.Hostname)
		}
	}
	return s
})

// ExternalMAC is the address with which a gateway speaks to the outside. Until it is
// decided, it is that which all gateways had before each got one of its own.
func ExternalMAC(db state.View, gateway *model.Node) model.MAC {
	return externalMACs.Of(db, gateway.Hostname)
}

var externalMACs = state.NewFact(desired.ExternalMAC)

// Need is something of a Site that rules can't do without. It returns what is missing;
// empty: nothing.
type Need func(Site) Waiting

// Lacks returns what is missing of what is needed.
func (s Site) Lacks(needs ...Need) (missing []Waiting) {
	for _, need := range needs {
		if w := need(s); w != "" {
			missing = append(missing, w)
		}
	}
	return missing
}

func unless(ok bool, format string, args ...any) Waiting {
	if ok {
		return ""
	}
	return Waitf(format, args...)
}

// NeedGateway is met if the gateway is elected, and its br-int is a switch.
func NeedGateway(s Site) Waiting { return s.noGateway }

// NeedPatch is met if the gateway has a port to the outside.
func NeedPatch(s Site) Waiting { return s.noPatch }

// NeedMAC is met if the router has a MAC, and not that of a group, which clients of ONOS give
// too. A rule for one would take everybody's broadcasts.
func NeedMAC(s Site) Waiting {
	if s.MAC.IsZero() {
		return Waitf("MAC of router %s", s.Router)
	}
	return unless(!s.MAC.IsMulticast(), "unicast MAC of router %s", s.Router)
}

// NeedSNATIP is met if the router has an IPv4 address outside.
func NeedSNATIP(s Site) Waiting {
	return cmp.Or(s.noSNAT, unless(s.SNATIP.IsValid(), "external IPv4 address of router %s", s.Router))
}

// NeedExternal is met if an external network is named.
func NeedExternal(s Site) Waiting {
	return unless(s.External != "", "external network of router %s", s.Router)
}

// NeedExternalTag is met if the tag of the external network is known, if one is named.
func NeedExternalTag(s Site) Waiting { return s.noTag }

// NeedPeer is met if the MAC of the upstream router is known.
func NeedPeer(s Site) Waiting {
	if !s.PeerIP.IsValid() {
		return Waitf("IPv4 address of the peer router of router %s", s.Router)
	}
	if s.PeerMAC.IsZero() {
		return Waitf("MAC of peer router %s", s.PeerIP)
	}
	return unless(!s.PeerMAC.IsMulticast(), "unicast MAC of peer router %s", s.PeerIP)
}

// NeedZone is met if the router has a conntrack zone.
func NeedZone(s Site) Waiting { return unless(s.Zone != 0, "conntrack zone of router %s", s.Router) }
