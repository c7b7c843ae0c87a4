package check

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// waits returns what the rules of some owners wait for.
func (s Sources) waits(f reconcile.Filter) []reconcile.OwnerProblem {
	if s.Engine == nil {
		return nil
	}
	return diagnosis.Causes(s.DB, s.Engine.Problems(f))
}

// allWaiting reports each thing that rules wait for once. It is a problem if a whole router, load balancer
// or floating IP waits for it.
func (c *checker) allWaiting(list []reconcile.OwnerProblem) {
	byCause := map[model.Problem]*finding{}
	for _, w := range list {
		if c.awaitsVM(w.Problem) {
			continue
		}
		p, cause := w.Problem, *w.Problem
		cause.Object, cause.Part = model.Ref{}, ""
		if full := c.fullNetwork(p); full != nil { // its ports share a finding
			cause = model.Problem{Code: p.Code, Cause: model.RefOf(full)}
			if byCause[cause] == nil {
				byCause[cause] = c.addFor(warning, "plain", cause.Cause, diagnosis.TooManyPorts(c.DB, full), "delete ports, or move them to another network")
			}
		}
		if byCause[cause] == nil {
			byCause[cause] = c.awaited(p)
		}
		switch f, port := byCause[cause], c.portOf(w.Owner); {
		case p.Code == model.CodeSwitchOffline: // the object may have moved to another gateway
		case port != nil:
			f.affectsObjects(linkToVM(port))
		case p.Object.Kind == "":
		case p.Part != "":
			f.affectsObjects(api.LinkTo(p.Object, partOf(p)))
		default:
			f.affectsObjects(api.LinkTo(p.Object, p.Object.String())).establishes(fault{kind: faultNotReady, object: p.Object}).Severity = problem
		}
	}
}

// fullNetwork returns the plain network in which a problem's port waits for room, or nil.
func (c *checker) fullNetwork(p *model.Problem) *model.Network {
	port, ok := c.DB.Get(p.Cause.Kind, p.Cause.Key).(*model.Port)
	if !ok || p.Code != model.CodeTaken || p.Field != "networkId" || !c.DB.Network(port.NetworkID).IsPlain() {
		return nil
	}
	return c.DB.Network(port.NetworkID)
}

// awaitsVM reports whether a problem only says that a VM is stopped or starting.
func (c *checker) awaitsVM(p *model.Problem) bool {
	if p.Code != model.CodeNoWorker || c.AwaitsVM == nil {
		return false
	}
	port, ok := c.DB.Get(p.Cause.Kind, p.Cause.Key).(*model.Port)
	return ok && c.AwaitsVM(port)
}

func partOf(p *model.Problem) string {
	if _, err := netip.ParseAddr(p.Part); err == nil && p.Object.Kind == model.KindLoadBalancer {
		return "member " + p.Part + " of " + p.Object.String()
	}
	return p.Part + " of " + p.Object.String()
}

// portOf returns the port for which an owner exists, or nil if there is none or it belongs to another object.
func (s Sources) portOf(o flow.Owner) *model.Port {
	if ref := all.SubjectOf(o); ref.Kind == model.KindPort {
		return s.DB.PortByKey(ref.Key)
	}
	return nil
}

// awaited adds a warning about the cause of a problem.
func (c *checker) awaited(p *model.Problem) *finding {
	found, field := "waiting for "+p.Message, fault{faultField, p.Cause, p.Field}
	switch p.Code {
	case model.CodeNoGateway:
		return c.add(warning, "gateway", "all routers", "no gateway node is available",
			c.addGateway("a")+"; kvnet get gateways must show it as COMPLETE").
			causedBy(c.gatewayOutages()...)
	case model.CodeNoNextHop:
		return c.unresolvedUpstream(p.Cause.Key)
	case model.CodeNoWorker:
		remedy := "nothing, if the VM is stopped; else give its port a deviceId, or its interface external_ids:attached-mac"
		if port := c.DB.PortByKey(p.Cause.Key); port != nil && c.DB.Network(port.NetworkID).IsPlain() {
			remedy = "nothing, if the VM is stopped; else attach its interface to br-int, with external_ids:attached-mac"
		}
		if c.originOf(p.Cause).Name != "" {
			remedy = "read the VM's events with kubectl describe vmi, and check that kvnet get nodes shows its node as COMPLETE"
		}
		f := c.add(warning, "waiting", "unbound ports", "a VM has no traffic until its port is bound to a worker", remedy)
		return f.causedBy(fault{kind: faultInterface, object: p.Cause})
	case model.CodeSwitchOffline, model.CodeNoSwitchPort:
		d, _ := model.DeviceID(p.Cause.Key).DPID()
		node, remedy := c.bridges[d].Node, "nothing, if its node or network was deleted; else: kvnet get switches"
		if node != "" {
			remedy = c.inspectHost(node)
		}
		return c.add(warning, "waiting", c.name(d), found, remedy).causedBy(faultControl.on(node), faultSetup.on(node))
	case model.CodeNotFound:
		if p.Cause.Key != "" {
			return c.missing(p.Cause)
		}
		create := "create it with kvnet apply"
		if p.Cause.Kind == model.KindPort && c.hasKubernetesNodes() {
			create = "create a VM with that address"
		}
		return c.add(warning, "waiting", "missing "+string(p.Cause.Kind), found,
			fmt.Sprintf("%s, or correct the reference to it; kvnet get %s lists those that exist", create, p.Cause.Kind))
	case model.CodeIncomplete, model.CodeTaken, model.CodeInvalid:
		if !p.Code.Waits() {
			found = p.Message
		}
		remedy := fmt.Sprintf("correct %s: %s", p.Field, c.edit(p.Cause))
		if p.Field == "plain" { // That field is immutable.
			found = "it is plain, so it has no addresses for routers, load balancers or floating IPs"
			remedy = "remove the network from the affected objects with kvnet edit"
		}
		f := c.addFor(warning, "waiting", p.Cause, found, remedy)
		if p.Cause.Kind == model.KindNode { // the checks of nodes and gateways say more
			return f.causedBy(field)
		}
		return f.establishes(field)
	case model.CodePending:
		if len(c.DB.HoldDownsAgainst(c.DB.Get(p.Cause.Kind, p.Cause.Key))) == 0 {
			break
		}
		if down := diagnosis.UnreachableNodes(c.DB); down != "" {
			return c.addFor(warning, "waiting", p.Cause, found,
				"bring back "+down+", or shut such a node down and delete it, or create the object again and let kvnet allocate the value")
		}
		return c.addFor(warning, "waiting", p.Cause, found, "wait a few seconds; if it lasts, kvnet get hold-downs names the node")
	case model.CodeBlocked:
		return c.addFor(warning, "waiting", p.Cause, found, command("describe", p.Cause)+" says why").
			causedBy(fault{kind: faultNotReady, object: p.Cause}, fault{kind: faultOVSDB, object: p.Cause})
	}
	const report = "if it lasts, report it with kvnet support-bundle"
	if p.Cause.Key == "" {
		return c.add(warning, "waiting", "rules", found, report)
	}
	return c.addFor(warning, "waiting", p.Cause, found, report)
}

// missing adds the warning that an object does not exist, although others refer to it.
func (c *checker) missing(o model.Ref) *finding {
	f := c.add(warning, "waiting", subjectOf(o), "it does not exist", "create it with kvnet apply, or correct the affected objects with kvnet edit").
		establishes(fault{kind: faultField, object: o})
	if o.Kind == model.KindNetwork {
		for p := range c.wanted(c.DB.PortsByNetwork(o.Key), func(p *model.Port) bool { return p.NetworkID == o.Key }) {
			f.affectsObjects(linkToVM(p))
		}
	}
	if o.Kind == model.KindFirewallPolicy { // its ports have no traffic at all
		f.Severity = problem
		f.Cure = "kvnet stores it when it reads the FirewallPolicy: check the connection to Kubernetes, and run kubectl describe firewallpolicies"
	}
	if o.Kind == model.KindSecurityGroup {
		for p := range c.wanted(c.DB.PortsByGroup(o.Key), func(p *model.Port) bool { return slices.Contains(p.SecurityGroups, o.Key) }) {
			if len(p.SecurityGroups) == 1 { // it has no traffic at all
				f.Severity = problem
			}
		}
	}
	return f
}

// unresolvedUpstream adds the warning that a router does not know the MAC of its upstream router.
func (c *checker) unresolvedUpstream(router string) *finding {
	site := handlers.SiteOf(c.DB.View, router)
	f := c.silentUpstream(warning, site.External, site.PeerIP).causedBy(faultControl.on(site.Hostname), faultSetup.on(site.Hostname))
	if gateway := c.DB.Node(site.Hostname); gateway != nil {
		for _, x := range decide.FaultsOn(c.DB, c.DB.Router(router), gateway) {
			if x.Network != nil && x.Network.ID == site.External {
				f.causedBy(faultCarrier.onUplinks(site.Hostname, physicalOf(x)...)...).causedBy(faultUplink.onUplinks(site.Hostname, physicalOf(x)...)...)
			}
		}
	}
	return f
}

// command returns a kvnet command about an object.
func command(verb string, o model.Ref) string {
	return fmt.Sprintf("kvnet %s %s %s", verb, o.Kind, quote.Operand(o.Key))
}
