package evpn

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// RouteID identifies a route of the cluster. It is of type 2 with a MAC, of type 5 with an Address alone, and otherwise of type 3.
type RouteID struct {
	VNI uint32
	// Worker is the next hop. It forms the route distinguisher with Zone, which is the conntrack zone of the network or router.
	Worker  netip.Addr
	Zone    uint16
	MAC     model.MAC
	Address netip.Addr
}

// Announcement is a route of the cluster.
type Announcement struct {
	RouteID
	Sequence     uint32
	RouteTargets []string
}

// Changes are what a peer must be told. Announcing first leaves a MAC that moves never without a route.
type Changes struct {
	Announce []Announcement
	Withdraw []RouteID
}

var exportedKinds = []model.Kind{model.KindNetwork, model.KindEVPNRoute, model.KindPort}

// Exporter follows the routes that a peer should have. It belongs to one goroutine.
type Exporter struct {
	scope    Scope
	follower *state.Follower[[]Announcement]
}

// NewExporter returns the exporter of a state. For the zero scope it follows nothing.
func NewExporter(db state.View, scope Scope) *Exporter {
	var subjects []state.Subjects
	if !scope.IsZero() {
		for _, kind := range exportedKinds {
			subjects = append(subjects, state.Objects(kind))
		}
	}
	e := &Exporter{scope: scope, follower: state.NewFollower[[]Announcement](subjects...).WithAllFields()}
	e.recompute(e.follower.Renew(db))
	return e
}

// All returns the routes for a new session.
func (e *Exporter) All() (all Changes) {
	for u := range e.follower.Units() {
		all.Announce = append(all.Announce, u.Data...)
	}
	return all
}

// Update takes in the changes that lead to a state.
func (e *Exporter) Update(db state.View, changes []model.Change) Changes {
	return e.recompute(e.follower.Update(db, changes))
}

// recompute relies on no two objects of one state having the same route.
func (e *Exporter) recompute(units []*state.Unit[[]Announcement]) (changes Changes) {
	before := map[RouteID]Announcement{}
	for _, u := range units {
		for _, a := range u.Data {
			before[a.RouteID] = a
		}
	}
	for _, u := range units {
		if u.Gone() {
			continue
		}
		e.follower.Run(u, func(db state.View) {
			u.Data = slices.DeleteFunc(routesOf(db, db.Get(exportedKinds[u.Source], u.Key)), func(a Announcement) bool {
				return !e.scope.HasVNI(a.VNI) || a.Zone == 0 || !a.Worker.IsValid()
			})
		})
		for _, a := range u.Data {
			if old, had := before[a.RouteID]; !had || old.Sequence != a.Sequence || !slices.Equal(old.RouteTargets, a.RouteTargets) {
				changes.Announce = append(changes.Announce, a)
			}
			delete(before, a.RouteID)
		}
	}
	for id := range before {
		changes.Withdraw = append(changes.Withdraw, id)
	}
	return changes
}

func routesOf(db state.View, o model.Object) []Announcement {
	switch o := o.(type) {
	case *model.Network:
		return floodRoutes(db, o.ID)
	case *model.EVPNRoute:
		return macRoutes(db, o)
	case *model.Port:
		return hostRoutes(db, o)
	}
	return nil
}

// floodRoutes ask for a network's broadcasts, on each worker with a port or a migration target.
func floodRoutes(db state.View, network string) (out []Announcement) {
	vni := handlers.VNIOf(db, network)
	if vni == 0 {
		return nil
	}
	targets, zone := handlers.UseOfVNI(db, vni).RouteTargets, handlers.ZoneOf(db, network)
	for _, e := range handlers.EndpointsOf(db, network) {
		out = append(out, Announcement{VNI: vni, Worker: handlers.DataAddress(db, e.Worker), Zone: zone, RouteTargets: targets})
	}
	return out
}

// macRoutes announce a local MAC, alone and with each of its addresses.
func macRoutes(db state.View, r *model.EVPNRoute) (out []Announcement) {
	if !r.Local {
		return nil
	}
	use := handlers.UseOfVNI(db, r.To.VNI)
	id := RouteID{VNI: r.To.VNI, Worker: r.NextHop, Zone: handlers.ZoneOf(db, use.Network), MAC: r.To.MAC}
	for _, id.Address = range append([]netip.Addr{{}}, r.Addresses...) {
		out = append(out, Announcement{id, r.Sequence, use.RouteTargets})
	}
	return out
}

// hostRoutes announce the addresses of a port in the IP-VRFs of its routers.
func hostRoutes(db state.View, p *model.Port) (out []Announcement) {
	for _, id := range routersInVRFs.Of(db, p.NetworkID) {
		id.Worker = workerOf(db, p)
		router := handlers.UseOfVNI(db, id.VNI)
		heldAddresses(db, p, func(ip netip.Addr, mac model.MAC) {
			vrf := handlers.VRFOf(db.In(model.FamilyOf(ip)), router.Router)
			takesPart := slices.ContainsFunc(vrf.Subnets, func(s handlers.Subnet) bool { return s.ID == p.NetworkID && s.Prefix.Contains(ip) })
			// While another machine has the MAC, or claims it, its side would route past it.
			if r := handlers.RouteToMAC(db, p.NetworkID, mac); takesPart && (r == nil || r.Local && !r.Rival.IsValid()) {
				id.Address = ip
				out = append(out, Announcement{RouteID: id, RouteTargets: router.RouteTargets})
			}
		})
	}
	return out
}

// routersInVRFs has the VNI and the zone of each router of a network that is in an IP-VRF.
var routersInVRFs = state.NewFact(func(db state.View, network string) (out []RouteID) {
	for r := range db.RoutersByInternal(network) {
		if vni, st := handlers.VRFOf(db, r.Name).VNI, db.RouterStatus(r.Name); vni != 0 && st != nil {
			out = append(out, RouteID{VNI: vni, Zone: st.Zone})
		}
	}
	return out
})
