package network

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// Answers reports whether the gateway of a router answers ARP for the gateway address of
// network n, with which tag, and with the router's MAC.
func Answers(db state.View, site handlers.Site, n *model.Network) (tag uint16, ok bool) {
	if n == nil || n.Type != model.NetworkFLAT && n.Type != model.NetworkVLAN || !n.GatewayIP.Is4() || handlers.RequireMAC(site) != nil {
		return 0, false
	}
	tag, missing := handlers.VLANTag(db, n.ID)
	if missing == nil {
		_, missing = site.IngressMatches(db, n.ID, tag)
	}
	return tag, missing == nil
}
