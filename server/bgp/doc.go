// Package bgp announces routed prefixes and floating IPs to the site's routers.
//
// Every server announces the same routes. Their next hop is the external address of a kvnet router, which moves with
// it, so a gateway failover changes no route. The last session with a peer ends as in a graceful restart, because the
// switches forward without servers. The package listens on no port, and uses no route that it receives.
package bgp
