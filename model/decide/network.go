package decide

import (
	"net/netip"
	"slices"
	"time"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
)

// Network decides about a network: its conntrack zone, once for its life.
func Network(db state.Snapshot, n *model.Network, zones Numbers) *model.NetworkStatus {
	if old := db.NetworkStatus(n.ID); old != nil && old.Zone != 0 {
		return old
	}
	zone, _ := zones.Next()
	return &model.NetworkStatus{ID: n.ID, Life: n.Created, Zone: uint16(zone)}
}

const (
	// withdrawFor outlasts the default route of a guest that hears nothing, and many renewals of a lease.
	withdrawFor = 24 * time.Hour
	// These keep a router advertisement within the smallest MTU. An entry takes at most 32 bytes.
	maxAdvertisedRoutes, maxAdvertisedEntries = 17, 36
)

// Advertisement decides what the router advertisements of a network say, or returns nil. It withdraws the stored
// entries that no longer hold, and forgets those whose withdrawal has ended or finds no room.
func Advertisement(db state.View, n *model.Network, now time.Time) *model.Advertisement {
	present := advertised(db, n)
	entries := slices.Clip(present)
	if old := db.NetworkStatus(n.ID); old != nil && old.Advertisement != nil {
		for _, e := range old.Advertisement.Entries {
			until := e.WithdrawnUntil
			if !e.Withdrawn() {
				until = now.Add(withdrawFor).UTC().Truncate(time.Second)
			}
			e.WithdrawnUntil = time.Time{}
			if until.After(now) && !slices.Contains(present, e) && len(entries) < maxAdvertisedEntries {
				e.WithdrawnUntil = until
				entries = append(entries, e)
			}
		}
	}
	if len(entries) == 0 {
		return nil
	}
	return &model.Advertisement{Entries: entries}
}

// advertised returns the entries that follow from a network and its routers.
func advertised(db state.View, n *model.Network) []model.AdvertisedEntry {
	a := n.Addressing6()
	if !a.Served() {
		return nil
	}
	entries := []model.AdvertisedEntry{{Kind: model.AdvertisedKind(a.Mode), Prefix: a.Prefix}}
	routed := false
	for r := range db.RoutersByInternal(n.ID) {
		routed = routed || !r.MAC.IsZero() && !r.MAC.IsMulticast()
	}
	route := func(to netip.Prefix) {
		if routed {
			entries = append(entries, model.AdvertisedEntry{Kind: model.AdvertisedRoute, Prefix: to, Router: n.LinkLocalGateway()})
		}
	}
	if n.DefaultRoute {
		route(netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	}
	for _, ip := range n.DNSServers6() {
		entries = append(entries, model.AdvertisedEntry{Kind: model.AdvertisedDNSServer, Prefix: netip.PrefixFrom(ip, ip.BitLen())})
	}
	routes := slices.DeleteFunc(slices.Clone(n.HostRoutes), func(r model.HostRoute) bool { return !n.AdvertisesRoute(r) })
	for _, r := range routes[:min(len(routes), maxAdvertisedRoutes)] {
		if r.Nexthop.IsValid() {
			route(r.Destination.Masked())
		} else {
			entries = append(entries, model.AdvertisedEntry{Kind: model.AdvertisedOnLink, Prefix: r.Destination.Masked()})
		}
	}
	return dedup.List(entries)
}

// formerDNSServers bounds the servers that a network remembers besides its present ones.
const formerDNSServers = 8

// DNS decides NetworkStatus.DNS. A guest uses a former server until it renews its lease, and must not lose
// the local names meanwhile.
func DNS(db state.View, n *model.Network) *model.DNSStatus {
	if n.DNSDomain == "" {
		return nil
	}
	servers := dedup.List(slices.Concat(n.DNSServers4(), n.DNSServers6()))
	if GatewayServesNames(db, n) {
		servers = append(servers, n.GatewayIP)
	}
	limit := len(servers) + formerDNSServers
	if old := db.NetworkStatus(n.ID); old != nil && old.DNS != nil {
		servers = dedup.List(append(servers, old.DNS.Servers...))
	}
	return &model.DNSStatus{Servers: servers[:min(len(servers), limit)]}
}

// GatewayServesNames reports whether kvnet also answers local names at a network's gateway address, because a lease has
// no route to any of its DNS servers. Adding such a route would divert the queries of a guest with another way out.
func GatewayServesNames(db state.View, n *model.Network) bool {
	hasRoute := func(ip netip.Addr) bool {
		return n.Prefix().Contains(ip) || n.CIDR6.Contains(ip) ||
			slices.ContainsFunc(n.HostRoutes, func(r model.HostRoute) bool { return r.Destination.Contains(ip) })
	}
	if n.DNSDomain == "" || n.DefaultRoute || !n.ServesDHCP() || n.ExternalIPv4 || !n.Prefix().Contains(n.GatewayIP) ||
		slices.ContainsFunc(slices.Concat(n.DNSServers4(), n.DNSServers6()), hasRoute) {
		return false
	}
	for range db.RoutersByInternal(n.ID) {
		return true
	}
	return n.Type.IsTunnel() // the gateway of a LAN is somebody else's
}
