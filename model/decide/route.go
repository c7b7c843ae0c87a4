package decide

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// RouteFaults checks the static routes of a router against its networks. A route that was already
// invalid in stored, which may be nil, is accepted: a changed network must not block other updates.
func RouteFaults(db state.View, r, stored *model.Router) (faults model.Faults) {
	if len(r.Routes) == 0 {
		return nil
	}
	now := linksOf(db, r)
	var before links
	if stored != nil {
		before = linksOf(db, stored)
	}
	for i, route := range r.Routes {
		fault := now.fault(i, route)
		if fault.IsZero() || stored != nil && slices.Contains(stored.Routes, route) && !before.fault(i, route).IsZero() {
			continue
		}
		faults.Add("%s", fault)
	}
	return faults
}

// RouteChecker returns a function that checks the i-th route of a list against the networks of a router.
func RouteChecker(db state.View, r *model.Router) func(i int, route model.Route) *model.Problem {
	l := linksOf(db, r)
	return func(i int, route model.Route) *model.Problem {
		fault := l.fault(i, route)
		if fault.IsZero() {
			return nil
		}
		field := fmt.Sprintf("routes[%d]", i)
		return &model.Problem{Code: model.CodeInvalid, Cause: model.RefOf(r), Field: field, Message: fault.String()}
	}
}

// maxRouteWarnings bounds the warnings about one router's routes.
const maxRouteWarnings = 4

// LintRoutes names the routes of a stored router that are invalid or wait for a network.
func LintRoutes(db state.View, r *model.Router) (out fieldtext.List) {
	if len(r.Routes) == 0 {
		return nil
	}
	l := linksOf(db, r)
	for i, route := range r.Routes {
		if fault := l.fault(i, route); !fault.IsZero() {
			out = append(out, fault)
		} else if l.networkOf(route.Nexthop) == nil {
			out.Add("{routes[%d]} has no effect yet: {nexthop} %s is in no existing network of the router, and network %s does not exist",
				i, route.Nexthop, model.Shown(l.missing[0]))
		} else if owner := externalOwner(db, r, route.Nexthop); owner != "" {
			out.Add("{routes[%d]} has no effect: {nexthop} %s belongs to %s, which forwards nothing", i, route.Nexthop, owner)
		}
	}
	if more := len(out) - maxRouteWarnings; more > 0 {
		out = append(out[:maxRouteWarnings], fieldtext.New("%d more routes have warnings", more))
	}
	return out
}

// externalOwner names the router or floating IP that has an address in a router's external network.
func externalOwner(db state.View, r *model.Router, ip netip.Addr) string {
	if r.External == nil {
		return ""
	}
	if other := db.In(model.FamilyOf(ip)).RouterBySNAT(r.External.NetworkID, ip); other != nil && !other.RouteExternal {
		return model.NameFor(r, other)
	}
	for f := range db.FloatingIPsByAddress(ip) {
		if other := db.Router(f.RouterName); other != nil && other.External != nil && other.External.NetworkID == r.External.NetworkID {
			return model.NameFor(r, f)
		}
	}
	return ""
}

// links are the internal and external networks of a router.
type links struct {
	networks []link
	missing  []string // ids of the networks that do not exist
}

type link struct {
	id     string
	prefix netip.Prefix
	own    netip.Addr // the router's address there
}

func linksOf(db state.View, r *model.Router) (l links) {
	for _, id := range r.Internal {
		if n := db.Network(id); n != nil {
			l.networks = append(l.networks, link{id, n.Prefix(), n.GatewayIP})
			if a := n.Addressing6(); a.Served() {
				l.networks = append(l.networks, link{id, a.Prefix, n.Gateway6()})
			}
		} else {
			l.missing = append(l.missing, id)
		}
	}
	if r.External == nil {
		return l
	}
	if n := db.Network(r.External.NetworkID); n != nil {
		l.networks = append(l.networks, link{n.ID, n.Prefix(), r.SNATIP()})
		if r.RouteExternal6 && n.CIDR6.IsValid() {
			l.networks = append(l.networks, link{n.ID, n.CIDR6, n.Addressing6().OfRouter(r)})
		}
	} else {
		l.missing = append(l.missing, r.External.NetworkID)
	}
	return l
}

// networkOf returns a network that contains ip, or nil.
func (l links) networkOf(ip netip.Addr) *link {
	for i := range l.networks {
		if l.networks[i].prefix.Contains(ip) {
			return &l.networks[i]
		}
	}
	return nil
}

// fault says why the i-th route is invalid, or is empty.
func (l links) fault(i int, route model.Route) fieldtext.Text {
	to, hop := route.Destination, route.Nexthop
	for _, n := range l.networks {
		switch {
		case n.prefix.Contains(to.Addr()) && to.Bits() >= n.prefix.Bits():
			return fieldtext.New("{routes[%d].destination} %s is inside network %s (%s), which the router reaches directly", i, to, model.Shown(n.id), n.prefix)
		case hop == n.own:
			return fieldtext.New("{routes[%d].nexthop} %s is the router's own address in network %s", i, hop, model.Shown(n.id))
		}
	}
	switch n := l.networkOf(hop); {
	case n == nil && len(l.missing) == 0:
		return fieldtext.New("{routes[%d].nexthop} %s is in none of the router's networks", i, hop)
	case n != nil && !ipam.Hosts(n.prefix).Contains(hop):
		return fieldtext.New("{routes[%d].nexthop} %s is the network or broadcast address of network %s (%s)", i, hop, model.Shown(n.id), n.prefix)
	}
	return fieldtext.Text{}
}
