package check

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/southbound/reconcile"
)

// objects checks what clients have written.
func (c *checker) objects(waits []reconcile.OwnerProblem) {
	byObject := readiness.WaitsByObject(waits)
	site := c.readinessSite(func(ref model.Ref) []*model.Problem { return byObject[ref] })
	for _, kind := range model.WantedKinds {
		for o := range c.DB.Objects(kind) {
			c.object(site, o)
		}
	}
	c.allWaiting(waits)
}

func (c *checker) object(site readiness.Site, o model.Object) readiness.Result {
	result := site.WithFindings(o, slices.DeleteFunc(c.warnings(o), func(f lint.Finding) bool { return f.Check.Severity < lint.Degraded }))
	if result.Reason() != nil && !result.Idle {
		c.results = append(c.results, objectResult{o, result})
	}
	switch x := o.(type) {
	case *model.Network:
		c.pool(x)
	case *model.LoadBalancer:
		c.members(x)
	case *model.Port:
		c.migrationTargets(x)
	case *model.Router:
		c.flooding(x)
	}
	return result
}

// warnings reports and returns the findings of the table of checks.
func (c *checker) warnings(o model.Object) lint.Findings {
	all := diagnosis.Findings(c.DB, o, lint.Advisory)
	if c.FieldName != nil {
		all = all.Renamed(func(path string) string { return c.FieldName(o, path) })
	}
	var general lint.Findings
	for _, found := range all {
		switch name := found.Check.Name; {
		case c.Ignores != nil && c.Ignores(c.originOf(found.Object), name):
		case found.Check.Code != "": // many ports share it, so it is summarised
		case found.Check.HasOwnFinding:
		case found.Check.Severity == lint.Blocking && o.Kind() == model.KindNode:
			f := c.addFor(problem, "node", found.Object, found.String(), "correct it: "+c.edit(found.Object))
			for _, other := range found.Related {
				f.mentions(api.LinkTo(other, other.String()))
			}
		case name == diagnosis.ConnectionsNotCopied: // no edit of the port helps
			c.addFor(warning, "object", found.Object, found.String(), "remove the cause before the next migration: docs/reference/connections.md#live-migration").
				affectsObjects(linkToVM(c.DB.PortByKey(found.Object.Key)))
		case name == diagnosis.NoUplink && found.Object.Kind == model.KindPort: // the port itself is right
			port := c.DB.PortByKey(found.Object.Key)
			node := nodeRef(handlers.PlaceOf(c.DB.View, port).Worker)
			c.addFor(warning, "object", found.Object, found.String(), "move the VM, or give the node that uplink: "+c.edit(node)).Subject += " (" + vmName(port) + ")"
		case name == diagnosis.PeeringWaiting:
			c.waitingPeering(c.DB.Router(found.Object.Key), found.Related[0])
		case name == diagnosis.ClosedTargetPort:
			remedy := "add an ingress rule: "
			if found.Cause.Kind == model.KindFirewallPolicy {
				remedy = "unless that is intended, add a Pass with a lower priority, or change the Deny: "
			}
			f := c.addFor(warning, "member", found.Object, found.String(), remedy+c.edit(found.Cause))
			for _, port := range found.Related {
				f.affectsObjects(linkToVM(c.DB.PortByKey(port.Key)))
			}
		default:
			general = append(general, found)
		}
	}
	for _, p := range general.Bounded().Problems() {
		f := c.addFor(warning, "object", p.Object, p.Message, "correct it: "+c.edit(p.Object)).causedBy(fault{faultField, p.Cause, p.Field})
		if port, ok := o.(*model.Port); ok {
			f.Subject += " (" + vmName(port) + ")"
		}
		if p.Cause != p.Object && p.Cause.Kind == model.KindNode && p.Field == "" {
			f.causedBy(faultControl.on(p.Cause.Key))
		}
	}
	return all
}

// migrationTargets warns of a migration that would cut a VM off. Only the CNI plugin can refuse one.
func (c *checker) migrationTargets(p *model.Port) {
	st := c.DB.PortStatus(p)
	if st == nil {
		return
	}
	for _, target := range st.Targets {
		to := c.DB.NodeByIntegration(target.DeviceID)
		if lost := diagnosis.LostUplink(c.DB.View, c.DB.Network(p.NetworkID), c.DB.NodeByIntegration(st.DeviceID), to); lost != "" {
			c.addFor(warning, "object", model.RefOf(p), "its migration would cut the VM off, because "+lost,
				"cancel the migration, or give the node a working uplink: "+c.edit(nodeRef(to.Hostname))).Subject += " (" + vmName(p) + ")"
		}
	}
}

// pool reports a network that has no address left.
func (c *checker) pool(n *model.Network) {
	for _, pool := range diagnosis.PoolsOf(c.DB.View, n) {
		switch {
		case pool.Free > 0:
		case pool.Floating:
			c.addFor(problem, "pool", model.RefOf(n), fmt.Sprintf("its floatingPool %s-%s is exhausted", pool.Start, pool.End),
				"delete unused floating IPs, or widen floatingPool: "+c.edit(model.RefOf(n))).
				affects("new floating IPs")
		default:
			c.addFor(problem, "pool", model.RefOf(n), fmt.Sprintf("its address pool %s-%s is exhausted", pool.Start, pool.End),
				"delete unused ports and floating IPs, or widen "+diagnosis.FieldToWiden(n)+": "+c.edit(model.RefOf(n))).
				affects("new VMs and other objects that need an address in it")
		}
	}
}

// members reports a load balancer without members, and the members that fail their health check.
func (c *checker) members(lb *model.LoadBalancer) {
	ref := model.RefOf(lb)
	switch {
	case lb.Origin.Kind == defaults.ServiceOrigin: // its members follow the readiness of their VMs, and a stopped VM is no fault
	case len(lb.Members) == 0:
		c.addFor(warning, "member", ref, "it has no members, so it refuses every client", "add the addresses of its VMs to members: "+c.edit(ref))
	case lb.HealthCheck == nil:
		c.addFor(skipped, "member", ref, "it has no healthCheck, so a dead member goes unnoticed and still gets connections",
			"give it a healthCheck, or try each member with kvnet trace --live")
	}
	for _, p := range diagnosis.DownMembers(c.DB, lb) {
		f := c.addFor(problem, "member", ref, p.Message, "check that the VM runs, has this address and listens on it, or remove it from members: "+c.edit(ref)).
			affectsObjects(api.LinkTo(ref, partOf(p)))
		if port, ok := c.DB.Get(model.KindPort, p.Cause.Key).(*model.Port); ok {
			f.causedBy(fault{kind: faultInterface, object: p.Cause}).causedBy(c.pathFaults(handlers.PlaceOf(c.DB.View, port).Worker, lb.NetworkID)...)
		}
		for r := range c.DB.RoutersByInternal(lb.NetworkID) {
			f.causedBy(c.pathFaults(handlers.SiteOf(c.DB.View, r.Name).Hostname, lb.NetworkID)...)
		}
	}
}

// flooding checks whether the gateway of a router knows the ports to its provider networks.
func (c *checker) flooding(r *model.Router) {
	site := handlers.SiteOf(c.DB.View, r.Name)
	for _, id := range r.Internal {
		if d, missing := site.DeliveryIn(c.DB.View, id); site.Hostname != "" && missing == nil && d.Learns() {
			c.addFor(warning, "flooding", model.Ref{Kind: model.KindNetwork, Key: id}, fmt.Sprintf("gateway %s sends packets for its VMs into all its physical networks, because its phyIntfs name no uplink for it", site.Hostname),
				"add the physical network to the gateway's phyIntfs, and name it in the network's physicalNetwork")
		}
	}
}
