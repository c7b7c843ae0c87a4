// Package ping lets gateways answer pings of a router's SNAT address.
package ping

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// New makes the handler. It has an owner for each router.
func New() handlers.Handler {
	return handlers.Handler{Name: "ping", Each: []handlers.Each{handlers.For(router)}}
}

func router(db state.View, r *model.Router, give handlers.Give) {
	site := handlers.SiteOf(db, r.Name) // is recorded, like everything that is read from db
	missing := site.Check(handlers.RequireSNATIP, handlers.RequireGateway)
	var set flow.Set
	if len(missing) == 0 {
		set.Rules = append(set.Rules, handlers.EchoResponder(site.Integration, site.ExternalMAC, site.SNATIP))
	}
	give.Emit(handlers.OwnerOf("ping", r.Name), set, missing...)
}
