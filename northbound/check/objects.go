package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/effect"
	"kvnet/northbound/internal/defaults"
	"kvnet/southbound/flow"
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
			for _, w := range effect.Standing(c.DB, o) {
				if w != effect.PortOnAnyWorker && w != effect.PortStaysOpen { // these are summarised
					c.add(warning, "object", subject, w, remedy)
				}
			}
		}
	}
	for lb := range c.DB.LoadBalancers() {
		// A Service has no health check: its members follow the readiness of their VMs.
		if lb.HealthCheck == nil && len(lb.Members) > 0 && lb.Origin.Kind != defaults.ServiceOrigin {
			c.add(skipped, "member", "loadbalancer "+lb.Name, "it has no healthCheck, so a dead member goes unnoticed and still gets connections",
				"give it a healthCheck, or try each member with kvnet trace --live")
		}
		for _, ip := range lb.Members {
			if h := c.DB.LoadBalancerStatus(lb.Name).HealthOf(ip); h.State == model.MemberDown {
				c.add(problem, "member", "loadbalancer "+lb.Name, fmt.Sprintf("member %s is DOWN: %s", ip, h.Reason), "look at the VM and its service, or take it out of members")
			}
		}
	}
	for r := range c.DB.Routers() {
		c.flooding(r)
	}
	c.allWaiting(c.Engine.Waiting(reconcile.Filter{}))
}

// allWaiting reports what owners lack. Those that wait for a lost switch are summarised: nothing is wrong
// with their objects, which may have moved to another gateway. So are ports that wait for the same thing.
func (c *checker) allWaiting(list []reconcile.WaitingView) {
	bySwitch := map[string]int{}
	byCause := map[string][]string{} // of ports
	for _, w := range list {
		id, lost := strings.CutSuffix(w.For, " to be heard again")
		switch p := c.portOf(w.Owner); {
		case lost:
			bySwitch[strings.TrimPrefix(id, "switch ")]++
		case p == nil:
			c.waiting(w)
		case c.withoutWorker(w.For) == p:
			byCause[noWorker] = append(byCause[noWorker], vmOf(p))
		default:
			byCause[w.For] = append(byCause[w.For], vmOf(p))
		}
	}
	for id, owners := range bySwitch {
		d, _ := model.DeviceID(id).DPID()
		c.add(warning, "waiting", c.name(d), fmt.Sprintf("changes to its rules wait until it is connected again (owners: %d)", owners), "reconnect the switch; kvnet then updates it by itself")
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		vms := slices.Compact(slices.Sorted(slices.Values(byCause[cause])))
		found := "waiting for " + cause
		if cause == noWorker {
			found = "no traffic until kvnet knows the VM's worker"
		}
		c.add(warning, "waiting", ports(len(vms)), found+": "+some(vms), remedyOfWaiting(cause))
	}
}

const noWorker = string(handlers.WaitingForWorker)

// withoutWorker returns the port whose worker is waited for, or nil.
func (c *checker) withoutWorker(cause string) *model.Port {
	text, ok := strings.CutPrefix(cause, noWorker)
	if mac, err := model.ParseMAC(text); ok && err == nil {
		return c.DB.Port(mac)
	}
	return nil
}

// portOf returns the port for which an owner exists, or nil if there is none or it belongs to another object.
func (c *checker) portOf(o flow.Owner) *model.Port {
	if kind, _, _ := all.ObjectOf(o); kind != "" {
		return nil
	}
	for part := range strings.SplitSeq(string(o), "/") {
		if mac, err := model.ParseMAC(part); err == nil && all.OwnersOf(model.KindPort, part)(o) {
			return c.DB.Port(mac)
		}
	}
	return nil
}

func remedyOfWaiting(cause string) string {
	switch {
	case strings.HasPrefix(cause, "MAC of peer router"):
		return "the upstream router doesn't answer ARP: look at peerRouter.ip, at the VLAN of the external network, and at the gateway's cable"
	case strings.HasPrefix(cause, "gateway for"):
		return "a node of type GATEWAY has to be COMPLETE: kvnet get gateways"
	case strings.HasPrefix(cause, noWorker):
		return "nothing, if the VM is stopped; else give its port a deviceId, or its interface external_ids:attached-mac"
	}
	return "write what is missing, or correct the object that names it"
}

// waiting reports what an owner lacks.
func (c *checker) waiting(w reconcile.WaitingView) {
	kind, key, part := all.ObjectOf(w.Owner)
	subject, cause, remedy := fmt.Sprintf("%s %s", kind, key), w.For, remedyOfWaiting(w.For)
	if p := c.withoutWorker(cause); p != nil {
		cause = "a worker to run port " + vmOf(p)
	}
	switch {
	case kind == "":
		c.add(warning, "waiting", string(w.Owner), "it waits for "+cause, remedy)
	case part == "":
		c.add(problem, "waiting", subject, "it waits for "+cause, remedy)
	case kind != model.KindRouter: // a router's ways to a VM wait for the router or the port, which say so
		c.add(warning, "waiting", subject, part+" waits for "+cause, remedy)
	}
}

// flooding checks whether the gateway of a router knows the ports to its provider networks.
func (c *checker) flooding(r *model.Router) {
	site := handlers.SiteOf(c.DB.View, r.Name)
	for _, id := range r.Internal {
		if d, missing := site.DeliveryTo(c.DB.View, id); site.Hostname != "" && missing == "" && d.Learns() {
			c.add(warning, "flooding", "network "+id, fmt.Sprintf("gateway %s sends packets for its VMs into all its physical networks, because its phyIntfs name no uplink for it", site.Hostname),
				"add the physical network to the gateway's phyIntfs, and name it in the network's physicalNetwork")
		}
	}
}
