// Package bgp announces routed prefixes and floating IPs to the site's routers, and exchanges EVPN routes with them.
//
// Every server announces the same routes. Their next hop is the external address of a kvnet router, which moves with
// it, so a gateway failover changes no route. The last session with a peer ends as in a graceful restart, because the
// switches forward without servers. The package listens only for a peer with listen, and uses no received
// routes but those of EVPN, about which package evpn decides.
package bgp
