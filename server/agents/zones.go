package agents

import (
	"maps"
	"slices"

	"kvnet/agentapi"
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
)

// zoneOwners has the namespace of each zone, or "" for an object without one.
type zoneOwners map[uint16]string

func (z zoneOwners) addRouter(zone uint16, namespace string) {
	if zone == 0 {
		return
	}
	for _, each := range model.RouterZones(zone) {
		z[each] = namespace
	}
}

// zonesOn returns the conntrack zones that a node may use. They include those that it is about to use: a migration target
// has the networks of the VM before the VM runs there, and a gateway has the routers that may fail over to it.
// But all nodes may be gateways on the node egress. A node with no other uplink gets only the routers that it runs,
// or each router would wake all agents.
func zonesOn(db state.View, n *model.Node) zoneOwners {
	zones := zoneOwners{}
	if n.IsGateway() {
		if !hasOnlyNodeEgress(n) {
			for _, r := range routerZones.Of(db, n.HasNodeEgress()) {
				zones.addRouter(r.Stored.ZoneOn(n), r.Namespace)
			}
		}
		// A gateway that lacks a router's uplink gets the router too, if no other one is able.
		// A deleted router counts while it has a status, because the leader may not have removed its rules yet.
		for name := range db.RoutersByGateway(n.Hostname) {
			if st, ok := db.Get(model.KindRouterStatus, name).(*model.RouterStatus); ok {
				zones.addRouter(st.ZoneOn(n), namespaceOfRouter(db, name))
			}
		}
	}
	if !n.IsDedicatedGateway() {
		for _, id := range handlers.NetworksOn(db, n.Hostname) {
			maps.Copy(zones, workerZones.Of(db, id))
		}
	}
	return zones
}

// hasOnlyNodeEgress reports whether a gateway has the node egress, and reaches no other external network.
func hasOnlyNodeEgress(n *model.Node) bool {
	if n.ExternalPatchPort() != "" && *n.GatewayBridgeName != model.NodeEgress {
		return false
	}
	return n.HasNodeEgress() && !slices.ContainsFunc(n.PhysIntfs, func(p model.PhysicalIntf) bool { return p.Network != model.NodeEgress })
}

func namespaceOfRouter(db state.View, name string) string {
	if r := db.Router(name); r != nil {
		return r.Origin.Namespace
	}
	return ""
}

// routerZone has the stored zones of a router, without the rest of its status.
type routerZone struct {
	Stored    model.RouterStatus
	Namespace string
}

// routerZones are those that a gateway gets in advance. They omit routers on the node egress, and deleted ones, which cannot
// fail over. A gateway with the node egress does not get routers without an external network either.
var routerZones = state.NewFact(func(db state.View, hasNodeEgress bool) (zones []routerZone) {
	for r := range db.Routers() {
		if usesNodeEgress.Of(db, r.Name) || hasNodeEgress && r.External == nil {
			continue
		}
		if st := db.RouterStatus(r.Name); st != nil && st.Zone != 0 {
			zones = append(zones, routerZone{model.RouterStatus{Zone: st.Zone, CombinedZone: st.CombinedZone}, r.Origin.Namespace})
		}
	}
	return zones
})

// workerZones are those of a worker with a port in a network. It balances load in the zones of the network's routers,
// and in those of their peers.
var workerZones = state.NewFact(func(db state.View, network string) zoneOwners {
	zones := zoneOwners{}
	n := db.Network(network)
	if zone := handlers.ZoneOf(db, network); zone != 0 && n != nil {
		zones[zone] = n.Origin.Namespace
	}
	for r := range db.RoutersByInternal(network) {
		if st := db.RouterStatus(r.Name); st != nil {
			zones.addRouter(st.Zone, r.Origin.Namespace)
		}
		for _, peer := range handlers.PeerNames(r) {
			if st := db.RouterStatus(peer); st != nil && handlers.PeerOf(db, r.Name, peer).Active {
				zones.addRouter(st.Zone, namespaceOfRouter(db, peer))
			}
		}
	}
	return zones
})

var usesNodeEgress = state.NewFact(func(db state.View, router string) bool {
	r := db.Router(router)
	return r != nil && r.External != nil && db.Network(r.External.NetworkID).IsNodeEgress()
})

// egressRoutersOn returns the routers that have entries in the host's own zone.
func egressRoutersOn(db state.View, n *model.Node) (routers []*model.Router) {
	if !n.HasNodeEgress() {
		return nil
	}
	for name := range db.RoutersByGateway(n.Hostname) {
		if usesNodeEgress.Of(db, name) {
			routers = append(routers, db.Router(name))
		}
	}
	return routers
}

func egressCleanupOn(db state.View, n *model.Node) (c agentapi.EgressCleanup) {
	for _, h := range db.HoldDownsOnEgressHost(n.Hostname) {
		if h.RulesGone {
			c.Released = append(c.Released, agentapi.EgressRelease{Address: netid.Parse(h.Identifier).Prefix.Addr(), Revision: h.Modified})
		}
	}
	c.OnlyRouters = n.HasNodeEgress() && !slices.ContainsFunc(handlers.NetworksOn(db, n.Hostname), func(id string) bool {
		return db.Network(id).IsNodeEgress()
	})
	return c
}

// conntrackUsers are the fields of agentapi.Settings that say who has entries on a node.
type conntrackUsers struct {
	zones         []uint16
	egressRouters []agentapi.EgressRouter
	namespaces    map[string]agentapi.Namespace
}

func conntrackUsersOn(db state.View, n *model.Node) conntrackUsers {
	owners := zonesOn(db, n)
	u := conntrackUsers{
		zones:         slices.Sorted(maps.Keys(owners)),
		egressRouters: []agentapi.EgressRouter{}, // nil would say that they are not known
		namespaces:    map[string]agentapi.Namespace{},
	}
	for _, zone := range u.zones {
		namespace := u.namespaces[owners[zone]]
		namespace.Zones = append(namespace.Zones, zone)
		u.namespaces[owners[zone]] = namespace
	}
	for _, r := range egressRoutersOn(db, n) {
		u.egressRouters = append(u.egressRouters, agentapi.EgressRouter{Address: r.SNATIP(), Created: r.Created})
		namespace := u.namespaces[r.Origin.Namespace]
		namespace.EgressRouters = append(namespace.EgressRouters, r.SNATIP())
		u.namespaces[r.Origin.Namespace] = namespace
	}
	delete(u.namespaces, "")
	return u
}
