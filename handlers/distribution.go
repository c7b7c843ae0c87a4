package handlers

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers/internal/byaddress"
	"kvnet/model"
	"kvnet/model/state"
)

// Distribution says which nodes translate a floating IP. That needs no state, so several nodes can do it at once, and it
// does not matter which of them gets a packet. The router's gateway always does.
type Distribution struct {
	// Enabled says that the router's external network distributes floating IPs. Otherwise the other fields are zero.
	Enabled bool
	// Home is the VM's node if that answers for the address. Otherwise the router's gateway does, and Reason says why.
	Home   string
	Reason model.FallbackReason
	// Nodes translate it for a VM of their own: Home, and the VM's migration targets. They are sorted.
	Nodes []string
}

// DistributesFloatingIPs reports whether an external network has VMs' own nodes translate their floating IPs.
func DistributesFloatingIPs(db state.View, network string) bool { return distributing.Of(db, network) }

var distributing = state.NewFact(func(db state.View, network string) bool {
	return db.Network(network).DistributesFloatingIPs()
})

// AnsweringNode returns the node that answers ARP for a floating IP, or "" if there is none.
func AnsweringNode(db state.View, f *model.FloatingIP) string {
	return cmp.Or(DistributionOf(db, f.ID).Home, SiteOf(db, f.RouterName).Hostname)
}

// DistributionOf returns the distribution of a floating IP. It does not depend on the router's gateway.
func DistributionOf(db state.View, id string) Distribution { return distributions.Of(db, id) }

var distributions = state.NewFact(func(db state.View, id string) Distribution {
	f := db.FloatingIP(id)
	if f == nil {
		return Distribution{}
	}
	r := db.Router(f.RouterName)
	if r == nil || r.External == nil || !DistributesFloatingIPs(db, r.External.NetworkID) {
		return Distribution{}
	}
	p := db.PortOfFloatingIP(f)
	if reason := fallbackOnAllNodes(db, r, f, p); reason != "" {
		return Distribution{Enabled: true, Reason: reason}
	}
	d := Distribution{Enabled: true}
	for i, place := range PlacesOf(db, p) {
		reason := fallbackOnNode.Of(db, routerOnNode{r.Name, place.Worker})
		if reason == "" {
			d.Nodes = append(d.Nodes, place.Worker)
		}
		switch {
		case i > 0: // a migration target
		case reason == "":
			d.Home = place.Worker
		default:
			d.Reason = reason
		}
	}
	slices.Sort(d.Nodes)
	d.Nodes = slices.Compact(d.Nodes)
	return d
})

// fallbackOnAllNodes returns the reason that holds wherever the floating IP's port is, or "". p may be nil.
func fallbackOnAllNodes(db state.View, r *model.Router, f *model.FloatingIP, p *model.Port) model.FallbackReason {
	switch {
	case p == nil || PlaceOf(db, p).Worker == "" || len(byaddress.BalancersBehind(db, r.Name, f.FixedIP)) > 0:
		return model.FallbackNoVM
	case TunnelOf(db, p.NetworkID) == Tunnel{}:
		return model.FallbackNotTunnelNetwork
	case !NetworkOf(db, r.External.NetworkID).Prefix().Contains(f.FloatingIP):
		return model.FallbackOutsideSubnet
	case model.BandwidthOf(r).Rates() != model.Rates{}:
		return model.FallbackRouterBandwidth
	case isMember(db, p.NetworkID, f.FixedIP):
		return model.FallbackLoadBalancerMember
	}
	return ""
}

// isMember reports whether a load balancer may have connections with an address. Its status lags behind a new member, and
// keeps a former one.
func isMember(db state.View, network string, ip netip.Addr) bool {
	for range db.LoadBalancersByMember(network, ip) {
		return true
	}
	return len(byaddress.BalancersWithKnownMember(db, network, ip)) > 0
}

// FloatingSites returns the sites that translate a floating IP. The first answers for the address. While a VM's node
// does, the router's gateway is among the others only if it has the uplink.
func FloatingSites(db state.View, f *model.FloatingIP) []Site {
	gateway, d := SiteOf(db, f.RouterName), DistributionOf(db, f.ID)
	sites := []Site{gateway}
	if d.Home != "" && d.Home != gateway.Hostname {
		sites[0] = SiteOn(db, f.RouterName, d.Home)
		if len(gateway.Check(RequireGateway, RequirePatch)) == 0 {
			sites = append(sites, gateway)
		}
	}
	for _, hostname := range d.Nodes {
		if hostname != d.Home && hostname != gateway.Hostname {
			sites = append(sites, SiteOn(db, f.RouterName, hostname))
		}
	}
	return sites
}

// FloatingNodes returns the nodes that translate any of a router's floating IPs for a VM of their own, sorted.
func FloatingNodes(db state.View, router string) []string { return floatingNodes.Of(db, router) }

var floatingNodes = state.NewFact(func(db state.View, router string) (nodes []string) {
	if !DistributesFloatingIPs(db, externalNetworks.Of(db, router)) {
		return nil
	}
	for f := range db.FloatingIPsByRouter(router) {
		nodes = append(nodes, DistributionOf(db, f.ID).Nodes...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
})

var externalNetworks = state.NewFact(func(db state.View, router string) string { return SiteOf(db, router).External })

type routerOnNode struct{ router, hostname string }

// fallbackOnNode has the reason why a node translates none of a router's floating IPs for its VMs, or "".
var fallbackOnNode = state.NewFact(func(db state.View, k routerOnNode) model.FallbackReason {
	site := SiteOn(db, k.router, k.hostname)
	if !site.Combined || site.Patch == "" {
		return model.FallbackNodeNotGateway
	}
	st := db.NodeStatus(k.hostname)
	if st == nil || !slices.Contains(st.FloatingNetworks, site.External) || site.Zone == 0 || site.Tunnel == 0 {
		return model.FallbackNodeUnfit
	}
	return ""
})

// SiteOn returns the IPv4 site of a router as a node has it: SiteOf on the router's gateway, and a secondary site on another
// gateway. It is zero for other nodes. A secondary site stays the same when the router moves between other nodes.
func SiteOn(db state.View, router, hostname string) Site {
	return sitesOn.Of(db, routerOnNode{router, hostname})
}

var sitesOn = state.NewFact(func(db state.View, k routerOnNode) Site {
	primary, n := SiteOf(db, k.router), db.Node(k.hostname)
	switch {
	case primary.Router == "" || n == nil || !n.IsGateway() || n.IntegrationDPID() == 0:
		return Site{}
	case primary.Hostname == n.Hostname:
		return primary
	}
	s := primary
	s.Secondary = true
	s.SNATIP, s.noSNAT = netip.Addr{}, nil // a node that asked for a next hop from there would attract the router's traffic
	s.Gateway, s.noGateway = GatewayOf(n), nil
	s.Patch, s.noPatch = patchOn(db, n, s.External)
	s.ExternalMAC = ExternalMAC(db, n)
	s.Zone, s.noZone = 0, nil
	if st := db.RouterStatus(k.router); st != nil {
		s.Zone, s.noZone = zoneOn(db, n, st)
	}
	return s
})
