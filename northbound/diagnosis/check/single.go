package check

import (
	"cmp"
	"slices"
	"sync"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/vswitch"
)

// State is what the check says of one object.
type State struct {
	Readiness api.Readiness
	// Findings are the problems and warnings of Network that concern the object, the worst first.
	Findings []api.Finding
}

// Object returns the state of one object. It reads only what the object depends on, and no switch. Sources.Engine may be nil.
func Object(s Sources, o model.Object) State {
	ofOwners := func(ref model.Ref) []reconcile.OwnerProblem {
		return byObject(s.waits(reconcile.Filter{Picks: all.OwnersOf(ref.Kind, ref.Key)}))(ref)
	}
	ofCause := func(ref model.Ref) []reconcile.OwnerProblem {
		// Causes may replace the router of an unresolved next hop by its network or gateway.
		mayBeCause := func(p *model.Problem) bool { return p.Cause == ref || p.Code == model.CodeNoNextHop }
		return byCause(s.waits(reconcile.Filter{Keeps: mayBeCause}))(ref)
	}
	return newObjectChecker(s, ofOwners, ofCause).state(o)
}

// Objects is Object for a caller that asks about many objects.
func Objects(s Sources) func(model.Object) State {
	waits := s.waits(reconcile.Filter{})
	return newObjectChecker(s, byObject(waits), byCause(waits)).state
}

// objectChecker holds what the checks of single objects share.
type objectChecker struct {
	Sources
	// waitsOf returns what the rules of an object wait for, and waitsFor the rules that wait for it.
	waitsOf, waitsFor waitsByObject
	// bridges reads the whole site, so it is called only to name a faulty switch.
	bridges func() map[model.DPID]handlers.Bridge
}

func newObjectChecker(s Sources, waitsOf, waitsFor waitsByObject) *objectChecker {
	x := &objectChecker{Sources: s, waitsOf: waitsOf, waitsFor: waitsFor}
	x.bridges = sync.OnceValue(func() map[model.DPID]handlers.Bridge { return handlers.Bridges(s.DB.View) })
	return x
}

type waitsByObject func(model.Ref) []reconcile.OwnerProblem

func byObject(waits []reconcile.OwnerProblem) waitsByObject {
	return indexed(waits, func(w reconcile.OwnerProblem) model.Ref { return cmp.Or(w.Problem.Object, all.SubjectOf(w.Owner)) })
}

func byCause(waits []reconcile.OwnerProblem) waitsByObject {
	return indexed(waits, func(w reconcile.OwnerProblem) model.Ref { return w.Problem.Cause })
}

func indexed(waits []reconcile.OwnerProblem, refOf func(reconcile.OwnerProblem) model.Ref) waitsByObject {
	index := map[model.Ref][]reconcile.OwnerProblem{}
	for _, w := range waits {
		index[refOf(w)] = append(index[refOf(w)], w)
	}
	return func(ref model.Ref) []reconcile.OwnerProblem { return index[ref] }
}

func (x *objectChecker) state(o model.Object) State {
	ref := model.RefOf(o)
	c := &checker{Sources: x.Sources, only: o}
	for _, hostname := range c.nodesOf(o) {
		x.node(c, hostname)
	}
	x.surroundings(c, o)
	result := c.object(x.readinessSite(func(ref model.Ref) []*model.Problem { return readiness.WaitsByObject(x.waitsOf(ref))[ref] }), o)
	waits := slices.Concat(x.waitsOf(ref), x.waitsFor(ref))
	if slices.ContainsFunc(waits, func(w reconcile.OwnerProblem) bool { return w.Problem.Cause.Kind == model.KindSwitch }) {
		c.bridges = x.bridges()
	}
	c.allWaiting(waits)
	c.explain(c.results)
	concerning := api.Checkup{Findings: published(slices.DeleteFunc(c.roots(), func(f *finding) bool { return !slices.Contains(f.concerned, ref) }))}
	concerning.Sort()
	return State{publishedReadiness(result), concerning.Findings}
}

// surroundings runs those checks of the infrastructure whose findings may concern an object.
func (x *objectChecker) surroundings(c *checker, o model.Object) {
	routed := func(o model.Object) {
		if r, n := diagnosis.Routing(c.DB, o); n != nil {
			c.gatewayFaults(n, slices.Values([]*model.Router{r}))
		}
	}
	switch o := o.(type) {
	case *model.Node:
		x.hostOf(c, o)
	case *model.Network:
		c.reportsOfHosts()
		for r := range c.DB.RoutersByExternal(o.ID) {
			routed(r)
		}
		for r := range c.DB.RoutersByInternal(o.ID) {
			c.flooding(r)
		}
	case *model.Port:
		c.storedInterfaces(o)
		c.bindings()
	case *model.FloatingIP:
		routed(o)
		c.unfitNodes(slices.Values([]*model.FloatingIP{o}))
	default:
		routed(o)
	}
}

// hostOf runs the checks of a node beyond its connections and uplinks.
func (x *objectChecker) hostOf(c *checker, n *model.Node) {
	c.reportsOfHosts()
	if n.IsGateway() {
		c.gateway(n)
	}
	if n.IsCombined() && c.lacksFloatingNetwork(n) {
		c.unfitNodes(c.DB.FloatingIPs())
	}
	if x.RecentInventory == nil || c.unsupported(n.Hostname) {
		return
	}
	if inventory, ok := x.RecentInventory(n); ok {
		if slices.ContainsFunc(inventory.Bridges, func(b vswitch.BridgeSettings) bool { return len(b.Controllers) > 0 && !b.Secure }) {
			c.bridges = x.bridges()
		}
		c.hostSettings(n, inventory)
	}
}

// node checks a node that c's object needs. The node's outage is the object's too.
func (x *objectChecker) node(c *checker, hostname string) {
	n := x.DB.Node(hostname)
	if n == nil {
		return
	}
	c.bridges = mainBridges(n)
	if c.only == model.Object(n) && x.DB.NodeState(hostname) != model.NodeComplete {
		c.bridges = x.bridges()
	}
	c.node(n, c.uncontrolledBridges()[hostname])
	for _, f := range c.list {
		if slices.Contains(f.faults, faultControl.on(hostname)) || slices.Contains(f.faults, faultNotReady.on(hostname)) {
			f.concerns(model.RefOf(c.only))
		}
	}
}

// mainBridges returns the bridges that a node has whatever runs on it.
func mainBridges(n *model.Node) map[model.DPID]handlers.Bridge {
	bridges := map[model.DPID]handlers.Bridge{
		n.IntegrationDPID(): {Node: n.Hostname, Name: model.BridgeIntegration},
		n.TunnelDPID():      {Node: n.Hostname, Name: model.BridgeTunnel},
	}
	if n.IsCombined() {
		bridges[n.GatewayDPID()] = handlers.Bridge{Node: n.Hostname, Name: model.BridgeGateway}
	}
	delete(bridges, 0)
	return bridges
}

// nodesOf returns the nodes that carry an object's traffic. A name is empty if none has been chosen.
func (c *checker) nodesOf(o model.Object) (hostnames []string) {
	gatewayOf := func(router string) string { return handlers.SiteOf(c.DB.View, router).Hostname }
	switch x := o.(type) {
	case *model.Node:
		return []string{x.Hostname}
	case *model.Port:
		return []string{handlers.PlaceOf(c.DB.View, x).Worker}
	case *model.Router:
		return []string{gatewayOf(x.Name)}
	case *model.FloatingIP:
		if x.FixedIP.IsValid() {
			return []string{handlers.AnsweringNode(c.DB.View, x)}
		}
	case *model.LoadBalancer:
		for r := range c.DB.RoutersByInternal(x.NetworkID) {
			hostnames = append(hostnames, gatewayOf(r.Name))
		}
	}
	return hostnames
}

// storedInterfaces checks the interfaces of a port as their hosts last reported them.
func (c *checker) storedInterfaces(p *model.Port) {
	n := c.DB.Network(p.NetworkID)
	if n == nil {
		return
	}
	for _, i := range decide.InterfacesOf(c.DB, p) {
		reported := vswitch.Interface{Name: i.Name, Bridge: i.Bridge, Up: i.Up, Plugin: i.Plugin}
		c.plugInto(p, n, i.Hostname, vswitch.PortSettings{Interface: reported, Tag: i.Tag})
	}
}
