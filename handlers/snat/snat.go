package snat

import (
	"kvnet/handlers"
	sharing "kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "snat"

// New makes the handler of SNAT. A router has one owner for the rules that all its VMs
// share, and one for each port of its internal networks.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(router), sharing.OnGateway(handlers.For(port))}}
}

// wanted reports whether a router translates addresses. One that only routes does so for its own floating IPs.
func wanted(r *model.Router) bool { return r.UsesExternalAddress() }

// lacks returns what a router still needs before any of its SNAT rules can exist.
func lacks(site handlers.Site) []*model.Problem {
	return site.Check(handlers.RequireSNATIP, handlers.RequireExternal, handlers.RequireMAC, handlers.RequirePeer, handlers.RequireZone,
		handlers.RequireGateway, handlers.RequirePatch)
}

// router computes the rules that all VMs of a router share.
func router(db state.View, r *model.Router, give handlers.Give) {
	if !wanted(r) {
		return
	}
	s := shared{handlers.SiteOf(db, r.Name)}
	set, missing := flow.Set{}, lacks(s.Site)
	if len(missing) == 0 {
		set.Rules, missing = s.rules(db, r.Internal)
	}
	give.Emit(handlers.OwnerOf(Name, r.Name), set, missing...)
}
