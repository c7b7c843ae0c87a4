package kubernetes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// admitted has a sentence for each thing that the stored objects let happen. It names VMs and objects, and no address
// that kvnet allocates, so that the sentences of two stores can be compared.
type admitted map[string]bool

func (a admitted) add(format string, args ...any) { a[fmt.Sprintf(format, args...)] = true }

// probedAddresses are inside the networks, peerings, routes and lists of seededValues, and outside all of them.
var probedAddresses = []netip.Addr{
	netip.MustParseAddr("10.10.0.200"), netip.MustParseAddr("10.20.0.200"), netip.MustParseAddr("10.50.0.200"), netip.MustParseAddr("10.51.0.200"),
	netip.MustParseAddr("10.99.0.200"), netip.MustParseAddr("198.51.100.200"), netip.MustParseAddr("192.0.2.200"),
	netip.MustParseAddr("fd00:1::200"), netip.MustParseAddr("2001:db8::200"),
}

// The parts by which sentences are recognized.
const offeredToPeer, hasPort = "a peer reaches", " has a port"

func admittedBy(db state.View) admitted {
	a := admitted{}
	for p := range db.Ports() {
		a.addPort(db, p)
	}
	for n := range db.Networks() {
		if vni := handlers.VNIOf(db, n.ID); vni != 0 {
			a.add("network %s is in VNI %d", n.ID, vni)
		}
	}
	for r := range db.Routers() {
		a.addRouter(db, r)
	}
	for lb := range db.LoadBalancers() {
		a.addBalancer(db, lb, "inside")
	}
	for f := range db.FloatingIPs() {
		if p := db.PortOfFloatingIP(f); p != nil {
			a.add("floating IP %s leads to %s", f.ID, interfaceName(p))
		}
		if lb := db.LoadBalancer(strings.TrimSuffix(f.ID, ":service")); lb != nil && f.FixedIP == lb.VIP {
			a.addBalancer(db, lb, "outside")
		}
	}
	return a
}

func interfaceName(p *model.Port) string {
	return p.Origin.Path() + "." + p.Origin.Part + " in " + p.NetworkID
}

func (a admitted) addPort(db state.View, p *model.Port) {
	name := interfaceName(p)
	a[name+hasPort] = true
	if n := db.Network(p.NetworkID); n != nil && n.ExternalIPv4 && !p.IP.IsValid() {
		a.add("%s may use any address", name)
	}
	for _, prefix := range p.AllowedAddresses {
		a.add("%s may use %s", name, prefix)
	}
	for _, mac := range handlers.AllowedMACs(db, p) {
		a.add("%s may use %s", name, mac)
	}
	for _, direction := range []string{"ingress", "egress"} {
		for _, port := range []int32{22, 80, 8080} {
			for _, ip := range probedAddresses {
				if c := (connection{direction: direction, port: port, ip: ip}); c.passes(db, p) {
					a.add("%s has %s on port %d with %s", name, direction, port, ip)
				}
			}
			for peer := range db.PortsByNetwork(p.NetworkID) {
				if c := (connection{direction, port, peer.IP, peer.SecurityGroups}); peer.IP.IsValid() && c.passes(db, p) {
					a.add("%s has %s on port %d with %s", name, direction, port, interfaceName(peer))
				}
			}
		}
	}
}

// connection is one of TCP, with the address and the groups of its far end.
type connection struct {
	direction string
	port      int32
	ip        netip.Addr
	groups    []string
}

func (c connection) matches(direction, protocol string, first, last *int32, peers netip.Prefix) bool {
	return direction == c.direction && (protocol == "" || strings.EqualFold(protocol, "TCP")) &&
		(first == nil || *first <= c.port && c.port <= *cmp.Or(last, first)) && (!peers.IsValid() || peers.Contains(c.ip))
}

// passes evaluates the policies and the groups of a port. The seeded policies all deny.
func (c connection) passes(db state.View, p *model.Port) bool {
	for _, name := range p.FirewallPolicies {
		if policy := db.FirewallPolicy(name); policy == nil || slices.ContainsFunc(policy.Rules, func(r model.FirewallRule) bool {
			return c.matches(r.Direction, r.Protocol, r.PortRangeMin, r.PortRangeMax, r.RemoteIPPrefix)
		}) {
			return false
		}
	}
	return slices.ContainsFunc(p.SecurityGroups, func(id string) bool {
		return slices.ContainsFunc(cmp.Or(db.SecurityGroup(id), &model.SecurityGroup{}).Rules, func(r model.SecurityGroupRule) bool {
			return *cmp.Or(r.EtherType, new("IPv4")) == model.FamilyOf(c.ip).String() && (r.RemoteGroupID == nil || slices.Contains(c.groups, *r.RemoteGroupID)) &&
				c.matches(r.Direction, *cmp.Or(r.Protocol, new("")), r.PortRangeMin, r.PortRangeMax, r.RemoteIPPrefix)
		})
	})
}

func (a admitted) addRouter(db state.View, r *model.Router) {
	for _, network := range r.Internal {
		a.add("router %s routes %s", r.Name, network)
	}
	vrf := handlers.VRFOf(db, r.Name)
	for _, s := range vrf.Subnets {
		a.add("VNI %d reaches %s of router %s", vrf.VNI, s.ID, r.Name)
	}
	for _, p := range r.Peerings {
		for _, family := range model.Families {
			for _, s := range handlers.PeerOf(db.In(family), p.Router, r.Name).Subnets {
				a.add("%s %s %s of router %s from %s", offeredToPeer, s.ID, s.Prefix, r.Name, p.Router)
			}
		}
	}
	if r.External == nil || db.Network(r.External.NetworkID) == nil {
		return
	}
	for _, ip := range probedAddresses {
		table := handlers.RoutingTableOf(db.In(model.FamilyOf(ip)), r.Name)
		// Any Router sends the packets for a Network that it does not attach outside, so the team's own prefixes are not probed.
		isOwn := slices.ContainsFunc(slices.Collect(db.Networks()), func(n *model.Network) bool {
			return n.Origin.Namespace == r.Origin.Namespace && (n.Prefix().Contains(ip) || n.CIDR6.Contains(ip))
		})
		isRouted := slices.ContainsFunc(table.Routes, func(route handlers.Route) bool { return route.Destination.Contains(ip) })
		isBlocked := slices.ContainsFunc(db.Network(r.External.NetworkID).BlockedPrefixes, func(p netip.Prefix) bool { return p.Contains(ip) })
		if len(table.Internal) > 0 && !isOwn && !isRouted && !isBlocked {
			a[leaving(r.Name, ip)] = true
		}
	}
}

func leaving(router string, ip netip.Addr) string {
	return fmt.Sprintf("the default route takes %s from router %s", ip, router)
}

func (a admitted) addBalancer(db state.View, lb *model.LoadBalancer, from string) {
	for _, client := range probedAddresses {
		if len(lb.SourceRanges) > 0 && !slices.ContainsFunc(lb.SourceRanges, func(p netip.Prefix) bool { return p.Contains(client) }) {
			continue
		}
		for _, member := range lb.Members {
			for _, rule := range lb.Rules {
				if p := db.PortByAddress(lb.NetworkID, member); p != nil {
					a.add("load balancer %s leads %s from %s to port %d of %s", lb.Name, client, from, *rule.PortRangeMin, interfaceName(p))
				}
			}
		}
	}
}
