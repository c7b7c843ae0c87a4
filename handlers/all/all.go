// Package all lists the handlers that kvnet runs.
package all

import (
	"kvnet/handlers"
	"kvnet/handlers/dhcp"
	"kvnet/handlers/floatingip"
	"kvnet/handlers/guard"
	"kvnet/handlers/liveness"
	"kvnet/handlers/loadbalancer"
	"kvnet/handlers/moving"
	"kvnet/handlers/network"
	"kvnet/handlers/pipeline"
	"kvnet/handlers/routerarp"
	"kvnet/handlers/routing"
	"kvnet/handlers/securitygroup"
	"kvnet/handlers/snat"
	"kvnet/handlers/tenant"
)

// Handlers returns one of each handler.
func Handlers() []handlers.Handler {
	return []handlers.Handler{
		pipeline.New(), network.New(), routerarp.New(), liveness.New(), snat.New(), loadbalancer.New(), loadbalancer.NewChecks(), floatingip.New(),
		tenant.New(), routing.New(), moving.New(), dhcp.New(), securitygroup.New(), guard.New(),
	}
}
