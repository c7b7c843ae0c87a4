package check

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/effect"
	"kvnet/northbound/internal/defaults"
	"kvnet/southbound/reconcile"
)

// objects checks what clients have written.
func (c *checker) objects() {
	for _, kind := range model.WantedKinds {
		for o := range c.DB.Objects(kind) {
			subject := fmt.Sprintf("%s %s", kind, o.Key())
			remedy := fmt.Sprintf("correct the object; kvnet describe %s %s shows it", kind, quote.Operand(o.Key()))
			if p, ok := o.(*model.Port); ok {
				subject += " (VM " + p.QualifiedVMName() + ")"
			}
			for _, p := range effect.Individual(c.DB, o) {
				c.add(warning, "object", subject, p.Message, remedy)
			}
		}
	}
	for lb := range c.DB.LoadBalancers() {
		// The members of a Service without a health check follow the readiness of their VMs.
		if lb.HealthCheck == nil && len(lb.Members) > 0 && lb.Origin.Kind != defaults.ServiceOrigin {
			c.add(skipped, "member", "loadbalancer "+lb.Name, "it has no healthCheck, so a dead member goes unnoticed and still gets connections",
				"give it a healthCheck, or try each member with kvnet trace --live")
		}
		for _, p := range effect.DownMembers(c.DB, lb) {
			c.add(problem, "member", "loadbalancer "+lb.Name, p.Message, remedyOf(p))
		}
	}
	for r := range c.DB.Routers() {
		c.flooding(r)
	}
	c.allWaiting(effect.Waits(c.Engine.Problems(reconcile.Filter{})))
}

// flooding checks whether the gateway of a router knows the ports to its provider networks.
func (c *checker) flooding(r *model.Router) {
	site := handlers.SiteOf(c.DB.View, r.Name)
	for _, id := range r.Internal {
		if d, missing := site.DeliveryIn(c.DB.View, id); site.Hostname != "" && missing == nil && d.Learns() {
			c.add(warning, "flooding", "network "+id, fmt.Sprintf("gateway %s sends packets for its VMs into all its physical networks, because its phyIntfs name no uplink for it", site.Hostname),
				"add the physical network to the gateway's phyIntfs, and name it in the network's physicalNetwork")
		}
	}
}
