package securitygroup

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Agents add the public addresses to the log, so those need no rules.

// loggedRouters returns the routers whose SNAT a gateway logs, or nil.
func loggedRouters(db state.View, gateway string) (byZone map[uint16]connlog.Router) {
	if _, on := policyOf(db); !on || !anythingLogs.Of(db, struct{}{}) {
		return nil
	}
	for router := range db.RoutersByGateway(gateway) {
		logged := loggedBehind.Of(db, router)
		if zone := handlers.SiteOf(db, router).Zone; zone != 0 && len(logged.Ports) > 0 {
			if byZone == nil {
				byZone = map[uint16]connlog.Router{}
			}
			byZone[zone] = logged
		}
	}
	return byZone
}

var loggedBehind = state.NewFact(func(db state.View, router string) (out connlog.Router) {
	r := db.Router(router)
	if r == nil || r.External == nil || !r.UsesExternalAddress() {
		return out
	}
	out.Ports = map[netip.Addr]connlog.PortName{}
	for _, network := range r.Internal {
		maps.Copy(out.Ports, loggedAddresses.Of(db, network))
	}
	out.Routes = routesOf.Of(db, router)
	out.NodeEgress = handlers.NetworkOf(db, r.External.NetworkID).IsNodeEgress()
	return out
})

// loggedAddresses are the IPv4 addresses of a network's ports that log allowed connections.
var loggedAddresses = state.NewFact(func(db state.View, network string) map[netip.Addr]connlog.PortName {
	out := map[netip.Addr]connlog.PortName{}
	for p := range db.PortsByNetwork(network) {
		if logsOf(db, p)&logsAllowed == 0 {
			continue
		}
		for _, ip := range shared.HeldAddresses(db, p) {
			out[ip] = connlog.PortName{Namespace: p.Origin.Namespace, VM: p.VMName, Network: network, MAC: p.Key()}
		}
	}
	return out
})

var routesOf = state.NewFact(func(db state.View, router string) (routes connlog.Routes) {
	table := handlers.RoutingTableOf(db, router)
	for _, subnet := range table.Internal {
		routes = append(routes, connlog.Route{Destination: subnet.Prefix})
		for _, vip := range handlers.VIPsOf(db, subnet.ID) {
			if !subnet.Prefix.Contains(vip) {
				routes = append(routes, connlog.Route{Destination: flow.Host(vip)})
			}
		}
	}
	for _, r := range table.Routes {
		routes = append(routes, connlog.Route{Destination: r.Destination, NextHop: r.Nexthop, External: r.External})
	}
	return routes
})

func (p *loggedPort) floatingIPs(db state.View) *[]connlog.FloatingIP {
	if p.logs&logsAllowed == 0 {
		return nil
	}
	var out []connlog.FloatingIP
	for r := range db.RoutersByInternal(p.network) {
		for _, ip := range shared.HeldAddresses(db, db.Port(p.mac)) {
			for f := range db.FloatingIPsByTarget(r.Name, ip) {
				holder := db.PortOfFloatingIP(f)
				if holder == nil || holder.MAC != p.mac || handlers.CheckFloatingAddress(db, f) != nil || handlers.FirstFloatingIP(db, f) != nil {
					continue
				}
				balanced := len(slices.Collect(db.LoadBalancersByMember(p.network, ip))) > 0
				_, routed := handlers.RoutingTableOf(db, r.Name).RoutedWith(ip)
				out = append(out, connlog.FloatingIP{Fixed: ip, Public: f.FloatingIP, Routes: routesOf.Of(db, r.Name), EgressOnly: balanced || routed})
			}
		}
	}
	if out == nil {
		return nil
	}
	return &out
}
