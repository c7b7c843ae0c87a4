package handlers

import (
	"cmp"
	"net/netip"

	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Site says how a router is served: on which gateway, and with which addresses and
// numbers. What is not known is zero, and Check says so.
type Site struct {
	Router  string
	MAC     model.MAC  // the router's in its networks
	SNATIP  netip.Addr // its external address, which SNAT gives its VMs
	PeerIP  netip.Addr // the upstream router's
	PeerMAC model.MAC
	Zone    uint16 // of its SNAT on its gateway: a number that no other router has there
	// WorkerZone is the stored zone, from which its zones on workers follow. Only on a combined node is Zone another.
	WorkerZone uint16

	External    string // the external network; empty: none is named
	ExternalTag uint16 // the VLAN id of its packets; 0: none

	Gateway
	Patch       string    // the port of Integration to the outside
	ExternalMAC model.MAC // what it speaks to the outside with
	// Secondary says that the node is not the router's elected gateway, and translates only floating IPs. See SiteOn.
	Secondary bool

	externalPrefix netip.Prefix // the IPv4 prefix of External

	noGateway, noTag, noSNAT, noPatch, noZone *model.Problem
}

// Gateway is the gateway that a router is on.
type Gateway struct {
	Hostname string // empty: none, or its br-int is not known
	// Integration is the bridge with the router's rules: br-int, or br-gw of a combined node.
	Integration, Tunnel model.DPID
	// Combined says that the node runs VMs too, which share Tunnel with the router.
	Combined bool
}

// GatewayOf returns the gateway role of a node.
func GatewayOf(n *model.Node) Gateway {
	return Gateway{Hostname: n.Hostname, Integration: n.GatewayDPID(), Tunnel: n.TunnelDPID(), Combined: n.IsCombined()}
}

// TunnelPatch returns both ends of the patch port between Integration and Tunnel.
func (g Gateway) TunnelPatch() (onIntegration, onTunnel flow.Port) {
	port, peer := model.GatewayTunnelPatch(g.Combined)
	return flow.NamedPort(port), flow.NamedPort(peer)
}

// SiteOf returns the site of a router; its zero value if there is no such router.
func SiteOf(db state.View, router string) Site { return sites.Of(db, router) }

var sites *state.Fact[string, Site]

func init() { sites = state.NewFamilyFact(siteOf) } // the IPv6 site reads the IPv4 one

func siteOf(db state.View, router string) Site {
	r := db.Router(router)
	if r == nil {
		return Site{}
	}
	if db.Family() == model.IPv6 {
		return siteInIPv6(db, r)
	}
	s := Site{Router: r.Name, MAC: db.ActiveRouterMAC(r), SNATIP: r.SNATIP()}
	if s.noSNAT = CheckSNATAddress(db, r); s.noSNAT != nil {
		s.SNATIP = netip.Addr{}
	}
	if r.Peer != nil && r.Peer.IP.Is4() {
		s.PeerIP = r.Peer.IP
	}
	if r.External != nil {
		s.External = r.External.NetworkID
	}
	if s.External != "" {
		s.ExternalTag, s.noTag = VLANTag(db, s.External)
		if n := NetworkOf(db, s.External); n != nil {
			s.externalPrefix = n.Prefix()
		}
	}
	st := db.RouterStatus(router)
	s.PeerMAC = decide.PeerMAC(r, st)
	if st == nil {
		s.noGateway = waitfor.Gateway(router)
		return s
	}
	s.Zone, s.WorkerZone = st.Zone, st.Zone
	n := db.Node(st.Gateway)
	switch {
	case st.Gateway == "", n != nil && n.RunsVMs() && !n.IsGateway(): // the status may still name a former gateway
		s.noGateway = waitfor.Gateway(router)
	case n == nil:
		s.noGateway = model.NotFound(model.KindNode, st.Gateway)
	case n.IntegrationDPID() == 0:
		s.noGateway = waitfor.IntegrationBridge(n.Hostname)
	default:
		s.Gateway = GatewayOf(n)
		s.Zone, s.noZone = zoneOn(db, n, st)
		s.Patch, s.noPatch = patchOn(db, n, s.External)
		s.ExternalMAC = ExternalMAC(db, n)
	}
	return s
}

// patchOn is ExternalPatch, and says why there is none.
func patchOn(db state.View, gateway *model.Node, external string) (patch string, missing *model.Problem) {
	switch patch = ExternalPatch(db, gateway, external); {
	case patch != "":
		return patch, nil
	case gateway.ExternalPatchPort() == "":
		return "", waitfor.Field(model.KindNode, gateway.Hostname, "gatewayBridgeName", "a gatewayBridgeName on node %s", gateway.Hostname)
	}
	return "", waitfor.Field(model.KindNode, gateway.Hostname, "phyIntfs",
		"the physical network of network %s in phyIntfs of node %s", external, gateway.Hostname)
}

// siteInIPv6 is the IPv4 site with IPv6 addresses. The switch learns the MAC of the IPv6 next hop itself. Until then,
// packets go to the IPv4 next hop, which is mostly the same router, or else to the gateway's own MAC, which nobody takes.
func siteInIPv6(db state.View, r *model.Router) Site {
	s := SiteOf(db.In(model.IPv4), r.Name)
	s.SNATIP, s.PeerIP, s.noSNAT = netip.Addr{}, netip.Addr{}, CheckSNATAddress(db, r)
	if r.External == nil {
		s.External, s.ExternalTag, s.noTag = "", 0, nil
		return s
	}
	if s.PeerIP = r.Peer.IP; s.noSNAT == nil {
		s.SNATIP = r.SNATIP()
	}
	if s.PeerMAC.IsZero() || s.PeerMAC.IsMulticast() {
		s.PeerMAC = s.ExternalMAC
	}
	return s
}

// zoneOn returns the SNAT zone of a router on a gateway. It has none if another router's workers use that there:
// the two would share connections.
func zoneOn(db state.View, gateway *model.Node, st *model.RouterStatus) (zone uint16, missing *model.Problem) {
	zone = st.ZoneOn(gateway)
	if zone == st.Zone {
		return zone, nil
	}
	taken := zone == 0
	for name := range db.RoutersByZone(zone) {
		taken = taken || name != st.Name
	}
	if taken {
		return 0, waitfor.Decision(model.KindRouter, st.Name, "another conntrack zone for router %s, because zone %d has no free counterpart on the combined node %s; recreate the router",
			st.Name, st.Zone, gateway.Hostname)
	}
	return zone, nil
}

// ExternalMAC is the address with which a gateway speaks to the outside. Until it is
// decided, it is that which all gateways had before each got one of its own.
func ExternalMAC(db state.View, gateway *model.Node) model.MAC {
	return externalMACs.Of(db, gateway.Hostname)
}

var externalMACs = state.NewFact(desired.ExternalMAC)

// Requirement is something of a Site that rules can't do without. It returns nil if it is met.
type Requirement func(Site) *model.Problem

// Check returns the problems of the requirements that are not met.
func (s Site) Check(requirements ...Requirement) (missing []*model.Problem) {
	for _, require := range requirements {
		if p := require(s); p != nil {
			missing = append(missing, p)
		}
	}
	return missing
}

// requireField returns the problem that a field of the router is unusable, unless ok.
func (s Site) requireField(ok bool, field, what string) *model.Problem {
	if ok {
		return nil
	}
	return waitfor.Field(model.KindRouter, s.Router, field, "%s on router %s", what, s.Router)
}

// RequireGateway is met if the gateway is elected, and its br-int is a switch.
func RequireGateway(s Site) *model.Problem { return s.noGateway }

// RequirePatch is met if the gateway has a port to the outside.
func RequirePatch(s Site) *model.Problem { return s.noPatch }

// RequireMAC is met if the router has a MAC, and not that of a group, which clients of ONOS give
// too. A rule for one would take everybody's broadcasts.
func RequireMAC(s Site) *model.Problem {
	return cmp.Or(s.requireField(!s.MAC.IsZero(), "mac", "a mac"), s.requireField(!s.MAC.IsMulticast(), "mac", "a unicast mac"))
}

// RequireSNATIP is met if the router has an IPv4 address outside.
func RequireSNATIP(s Site) *model.Problem {
	return cmp.Or(s.noSNAT, s.requireField(s.SNATIP.IsValid(), "external.ip", "an IPv4 external.ip"))
}

// RequireExternal is met if an external network is named.
func RequireExternal(s Site) *model.Problem {
	return s.requireField(s.External != "", "external.network", "an external.network")
}

// RequireExternalTag is met if the tag of the external network is known, if one is named.
func RequireExternalTag(s Site) *model.Problem { return s.noTag }

// RequirePeer is met if the MAC of the upstream router is known.
func RequirePeer(s Site) *model.Problem {
	switch {
	case !s.PeerIP.IsValid() && s.External == "":
		return RequireExternal(s)
	case !s.PeerIP.IsValid():
		return s.requireField(false, "peerRouter.ip", "an IPv4 peerRouter.ip")
	case s.PeerMAC.IsZero():
		return model.Problemf(model.CodeNoNextHop, model.Ref{Kind: model.KindRouter, Key: s.Router}, "an ARP reply from upstream router %s", s.PeerIP)
	case s.PeerMAC.IsMulticast():
		return waitfor.Field(model.KindRouter, s.Router, "peerRouter.mac", "a unicast peerRouter.mac for %s", s.PeerIP)
	}
	return nil
}

// RequireZone is met if the router has a conntrack zone.
func RequireZone(s Site) *model.Problem {
	if s.Zone != 0 {
		return nil
	}
	return cmp.Or(s.noZone, waitfor.Decision(model.KindRouter, s.Router, "the leader to assign a conntrack zone to router %s", s.Router))
}
