package securitygroup

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Tenants have equal addresses, so a rule matches them as its own VM's network sees them: the nearest owner of an address wins.

// neighbourhood is what a network reaches without NAT and without an external network.
type neighbourhood struct {
	prefix netip.Prefix
	// routed are the other networks of its routers.
	routed []subnet
	peered []peeredSubnet
	// claimed has all addresses that do not lead outside, also those that an inactive peering lists.
	claimed addressSet
}

// peeredSubnet is the part of a peer's network that an active peering reaches.
type peeredSubnet struct {
	subnet
	// namespace is that of the peer router.
	namespace    string
	discoverable bool
}

var neighbourhoodOf = state.NewFamilyFact(func(db state.View, network string) (out neighbourhood) {
	home := handlers.NetworkOf(db, network)
	if home == nil {
		return out
	}
	out.prefix = home.Prefix()
	claimed := []netip.Prefix{out.prefix}
	stored := db.In(model.IPv4)
	for _, router := range routersOf.Of(db, network) {
		for _, s := range subnetsOf.Of(db, router) {
			if s.id != network {
				out.routed = append(out.routed, s)
				claimed = append(claimed, s.prefix)
			}
		}
		for _, entry := range stored.Router(router).Peerings {
			claimed = append(claimed, entry.CIDRs...)
			peer := handlers.PeerOf(db, router, entry.Router)
			for _, s := range peer.Subnets {
				out.peered = append(out.peered, peeredSubnet{subnet{s.ID, s.Prefix}, peer.Namespace, peer.Discoverable})
			}
		}
	}
	out.claimed = setOf(claimed...)
	return out
})

// queryAt is a query about one network or router.
type queryAt struct {
	peerQuery
	id string
}

func (q peerQuery) members(db state.View, network string) addressSet {
	return membersIn.Of(db, memberQuery{peerQuery: q, network: network})
}

// nearPeers are the selected addresses in a network's neighbourhood.
var nearPeers = state.NewFamilyFact(func(db state.View, q queryAt) addressSet {
	near := neighbourhoodOf.Of(db, q.id)
	// A VM may have allowed addresses outside its network, but they count only where no nearer owner has them.
	all := slices.Clone(q.members(db, q.id).minus(near.claimed.minus(setOf(near.prefix))))
	for _, s := range near.routed {
		foreign := near.claimed.minus(setOf(s.prefix)).plus(setOf(near.prefix, model.LinkLocal))
		all = append(all, q.members(db, s.id).minus(foreign)...)
	}
	for _, s := range near.peered {
		members := memberQuery{peerQuery: q.peerQuery, network: s.id}
		if !q.policy { // a team sees only what its peer has consented to
			if members.only = s.namespace; s.namespace == "" || q.VMs != "" && !s.discoverable {
				continue
			}
		}
		all = append(all, membersIn.Of(db, members).within(s.prefix)...)
	}
	return setOf(all...)
})

// exposure has addresses that every network sees, by whether a query selects them.
type exposure struct{ selected, others []netip.Prefix }

func (e *exposure) add(other exposure) {
	e.selected = append(e.selected, other.selected...)
	e.others = append(e.others, other.others...)
}

// physicalNetworks are those that routers outside kvnet serve.
var physicalNetworks = state.NewFamilyFact(func(db state.View, _ struct{}) (ids []string) {
	for n := range db.Networks() {
		if !n.Type.IsTunnel() && len(routersOf.Of(db, n.ID)) == 0 {
			ids = append(ids, n.ID)
		}
	}
	return ids
})

var exposedInNetwork = state.NewFamilyFact(func(db state.View, q queryAt) (e exposure) {
	n := handlers.NetworkOf(db, q.id)
	if n == nil {
		return e
	}
	e.selected = q.members(db, q.id).within(n.Prefix())
	if !q.denies {
		e.others = ownAddressesIn.Of(db, q.id).minus(e.selected)
	}
	return e
})

// exposedByRouter has what a router routes without NAT, and its floating IPs. Several of those may share an address.
var exposedByRouter = state.NewFamilyFact(func(db state.View, q queryAt) (e exposure) {
	for _, s := range handlers.RoutingTableOf(db, q.id).Routed {
		e.selected = append(e.selected, q.members(db, s.ID).within(s.Prefix)...)
	}
	if !q.toServices {
		return e
	}
	for f := range db.FloatingIPsByRouter(q.id) {
		if !f.FixedIP.IsValid() || !handlers.FloatingIPStands(db, f) {
			continue
		}
		isSelected := func(s subnet) bool { return s.prefix.Contains(f.FixedIP) && q.members(db, s.id).contains(f.FixedIP) }
		if slices.ContainsFunc(subnetsOf.Of(db, q.id), isSelected) {
			e.selected = append(e.selected, flow.Host(f.FloatingIP))
		} else if !q.denies {
			e.others = append(e.others, flow.Host(f.FloatingIP))
		}
	}
	return e
})

// outsidePeers are the selected addresses that are the same for all networks. Only policies match them. If such an address
// also stands for a VM that is not selected, only a Deny does.
var outsidePeers = state.NewFamilyFact(func(db state.View, q peerQuery) addressSet {
	var all exposure
	for _, id := range physicalNetworks.Of(db, struct{}{}) {
		all.add(exposedInNetwork.Of(db, queryAt{q, id}))
	}
	for _, name := range db.In(model.IPv4).Keys(model.KindRouter) {
		all.add(exposedByRouter.Of(db, queryAt{q, name}))
	}
	return setOf(all.selected...).minus(all.others)
})
