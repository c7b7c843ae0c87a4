package securitygroup

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// asRemote adds the addresses of a port to the lists about the groups that it has, for the networks in which
// these addresses can be the port's.
func asRemote(db state.View, p *model.Port, set *rule.Set) {
	addresses := slices.DeleteFunc(handlers.AllowedPrefixesIn(db.Family(), p), func(a netip.Prefix) bool {
		return a.Bits() == 0 // a VM that may send from anywhere: its group is not everybody
	})
	if ip := handlers.OwnAddress(db, p); ip.IsValid() {
		addresses = append(addresses, flow.Host(ip))
	}
	if db.Family() == model.IPv6 { // VRRP and routing protocols speak from there
		addresses = append(addresses, flow.Host(p.LinkLocalAddress()))
	}
	// Lists of one group share the match for an address, so their clauses must start from one draft.
	byUser := map[groupInNetwork]*rule.Draft{}
	add := func(l list, u groupInNetwork) {
		from := reach.Of(db, path{p.NetworkID, u.network})
		for _, a := range addresses {
			if !from.carries(db, a) || model.LinkLocal.Overlaps(a) && u.network != p.NetworkID {
				continue
			}
			if byUser[u] == nil {
				byUser[u] = new(userBridges.On(set, u))
			}
			member := byUser[u].In(flow.TableGroupRules, l.priority).Matching(remote(db.Family(), l.Egress, a))
			member.If(reg.Zone.Is(uint32(handlers.ZoneOf(db, u.network)))).Do(l.clause(endRemote))
		}
	}
	for _, id := range p.SecurityGroups {
		for _, l := range remotes.Of(db, id) {
			for _, network := range networksOf.Of(db, l.user) {
				add(l.list, groupInNetwork{l.user, network})
			}
		}
	}
	set.Distinct()
}

type groupInNetwork struct{ group, network string }

// userBridges are the bridges on which a port of a network has a group.
var userBridges = shared.NewScopes(func(db state.View, k groupInNetwork) []model.DPID {
	return bridgesByNetwork.Of(db, k.group)[k.network]
})

var bridgesByNetwork = state.NewFamilyFact(func(db state.View, group string) map[string][]model.DPID {
	out := map[string][]model.DPID{}
	for _, u := range usesOf.Of(db, group) {
		out[u.network] = append(out[u.network], u.bridge)
	}
	return out
})

// networksOf are the networks in which a port has a group.
var networksOf = state.NewFamilyFact(func(db state.View, group string) []string {
	return slices.Sorted(maps.Keys(bridgesByNetwork.Of(db, group)))
})

// path is a pair of networks: that of a remote group's member, and that of a port with a rule about it.
type path struct{ member, port string }

// reachability says which addresses of a member arrive untranslated at a port.
type reachability struct {
	connected bool
	// routed are the member's prefixes that a router routes without NAT. They arrive from outside if it is not connected.
	routed []netip.Prefix
	// The addresses of these prefixes belong to somebody closer to the port: that of its network, and those of the networks of its
	// routers, except for the member's.
	local   netip.Prefix
	routers []string
	member  string
}

func (r reachability) carries(db state.View, a netip.Prefix) bool {
	shadows := func(s subnet) bool { return s.prefix.Overlaps(a) && s.id != r.member }
	covers := func(p netip.Prefix) bool { return ipam.Covers(p, a) }
	return (r.connected || slices.ContainsFunc(r.routed, covers)) && !r.local.Overlaps(a) &&
		!slices.ContainsFunc(r.routers, func(name string) bool { return slices.ContainsFunc(subnetsOf.Of(db, name), shadows) })
}

type subnet struct {
	id     string
	prefix netip.Prefix
}

// subnetsOf are the internal networks of a router.
var subnetsOf = state.NewFamilyFact(func(db state.View, router string) (out []subnet) {
	if r := db.Router(router); r != nil {
		for _, id := range r.Internal {
			if n := handlers.NetworkOf(db, id); n != nil {
				out = append(out, subnet{id, n.Prefix()})
			}
		}
	}
	return out
})

// routersOf are the names of the routers that have a network as an internal one.
var routersOf = state.NewFamilyFact(func(db state.View, network string) (names []string) {
	for r := range db.RoutersByInternal(network) {
		names = append(names, r.Name)
	}
	return names
})

// reach connects networks that are one, that share a wire or a router, or where the member's is a provider
// network that routers outside kvnet serve.
var reach = state.NewFamilyFact(func(db state.View, x path) reachability {
	member, port := handlers.NetworkOf(db, x.member), handlers.NetworkOf(db, x.port)
	if member == nil || port == nil {
		return reachability{}
	}
	if x.member == x.port {
		return reachability{connected: true}
	}
	r := reachability{local: port.Prefix(), routers: routersOf.Of(db, x.port), member: x.member}
	routers := routersOf.Of(db, x.member)
	r.connected = !member.Type.IsTunnel() && len(routers) == 0 || shareWire(db, member, port) ||
		slices.ContainsFunc(routers, func(name string) bool { return slices.Contains(r.routers, name) })
	for _, name := range routers {
		for _, s := range handlers.RoutingTableOf(db, name).Routed {
			if s.ID == x.member && !r.connected {
				r.routed = append(r.routed, s.Prefix)
			}
		}
	}
	return r
})

// shareWire reports whether two provider networks are one broadcast domain on some node.
func shareWire(db state.View, a, b *model.Network) bool {
	if a.Type.IsTunnel() || b.Type.IsTunnel() || a.VLAN() != b.VLAN() {
		return false
	}
	for n := range db.Nodes() {
		x, missingA := handlers.SegmentOn(db, n.Hostname, a.ID)
		y, missingB := handlers.SegmentOn(db, n.Hostname, b.ID)
		if n.RunsVMs() && missingA == nil && missingB == nil && x.Overlaps(y) {
			return true
		}
	}
	return false
}
