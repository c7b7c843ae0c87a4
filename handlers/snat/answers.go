package snat

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// Answers reports for which address outside, and with which tag, the gateway of router
// r answers ARP.
func Answers(db state.View, r *model.Router) (ip netip.Addr, tag uint16, ok bool) {
	site := handlers.SiteOf(db, r.Name)
	if !wanted(r) || len(lacks(site)) != 0 || handlers.RequireExternalTag(site) != nil {
		return netip.Addr{}, 0, false
	}
	return site.SNATIP, site.ExternalTag, true
}
