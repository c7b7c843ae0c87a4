package securitygroup

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// groupPeers computes the clauses for the peers that a group selects by label. They have an owner of their own, so that a
// new peer computes none of the group's other rules. Without them the lists admit nobody.
func groupPeers(db state.View, g *model.SecurityGroup, out *rule.Output) {
	if _, on := policyOf(db); !on || len(g.PeerSelectors()) == 0 {
		return
	}
	set := out.Owner(db, name, "group", g.ID, "peers")
	set.OmitIfEmpty = true
	for _, network := range networksOf.Of(db, g.ID) {
		bridges := userBridges.On(set, groupInNetwork{g.ID, network})
		for _, l := range listsIn(db, g.ID) {
			if l.Peer.IsZero() {
				continue
			}
			for _, p := range nearPeers.Of(db, queryAt{peerQuery{PeerSelector: l.Peer}, network}) {
				peer := bridges.In(flow.TableGroupRules, l.priority).Matching(remote(db.Family(), l.Egress, p))
				peer.Registers(zoneOf(db, network)).Do(l.clause(endRemote))
			}
		}
	}
	set.Distinct()
}

func zoneOf(db state.View, network string) flow.Registers {
	return reg.Zone.Is(uint32(handlers.ZoneOf(db, network))).And(flow.Registers{})
}

// selectorUse is a policy's list with a selector on one bridge.
type selectorUse struct {
	list  *firewallList
	query peerQuery
	// profile is set if the peers depend on the ports' namespace.
	profile  netip.Addr
	networks []string
}

func (s selected) selectorUses(f model.Family) (uses []*selectorUse) {
	type key struct {
		list    uint32
		profile netip.Addr
	}
	byKey := map[key]*selectorUse{}
	for _, id := range slices.SortedFunc(maps.Keys(s.networks), netip.Addr.Compare) {
		for _, p := range s.profiles[id].policies {
			for _, l := range p.listsIn(f) {
				if l.selector.IsZero() {
					continue
				}
				u := selectorUse{list: l, query: peerQuery{PeerSelector: l.selector, policy: true, denies: p.denies, toServices: l.egress}}
				if l.selector.Namespaces == model.SameNamespace {
					u.query.namespace, u.profile = s.profiles[id].namespace, id
				}
				k := key{l.id, u.profile}
				if byKey[k] == nil {
					byKey[k] = &u
					uses = append(uses, &u)
				}
				byKey[k].networks = append(byKey[k].networks, s.networks[id]...)
			}
		}
	}
	return uses
}

// peerRules writes the clauses for the peers that policies select by label. An outside address needs one rule for all
// networks, unless it means something else to one of them.
func (s selected) peerRules(db state.View, bridge rule.Draft) {
	for _, u := range s.selectorUses(db.Family()) {
		networks := dedup.List(u.networks)
		outside := outsidePeers.Of(db, u.query)
		var claimed []netip.Prefix
		for _, network := range networks {
			claimed = append(claimed, neighbourhoodOf.Of(db, network).claimed...)
		}
		common := outside.minus(claimed)
		u.write(bridge, flow.Registers{}, common)
		ambiguous := outside.minus(common)
		for _, network := range networks {
			zone := zoneOf(db, network)
			u.write(bridge, zone, nearPeers.Of(db, queryAt{u.query, network}))
			u.write(bridge, zone, ambiguous.minus(neighbourhoodOf.Of(db, network).claimed))
		}
	}
}

func (u *selectorUse) write(bridge rule.Draft, zone flow.Registers, peers addressSet) {
	l := u.list
	table := bridge.In(firewallTable(l.family), l.priority)
	for _, p := range peers {
		peer := remote(l.family, l.egress, p)
		for _, m := range l.inView(peer) {
			m.Address = u.profile
			table.Matching(m).Registers(zone).Do(l.clause(firewallPeers))
		}
	}
}
