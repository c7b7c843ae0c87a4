// Package smtp keeps VMs from sending mail by SNAT or a floating IP.
package smtp

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// New makes the handler. It has an owner for each router.
func New() desired.Handler {
	return desired.Handler{Name: "smtp", Each: []desired.Each{rule.For(router)}}
}

func router(db state.View, r *model.Router, out *rule.Output) {
	site := handlers.SiteOf(db, r.Name) // is recorded, like everything that is read from db
	set := out.Owner(db, "smtp", r.Name)
	if set.WaitFor(site.Check(handlers.RequireGateway, handlers.RequireMAC)...) {
		return
	}
	mail := set.On(site.Integration).ToMAC(site.MAC).TCP().ToPorts(flow.ExactPort(25))
	mail.In(flow.TableGwEntry, flow.PriorityInternalDrop).Drop()
}
