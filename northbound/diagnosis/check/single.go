package check

import (
	"slices"
	"sync"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/vswitch"
)

// Object returns the problems and warnings of Network that concern one object, the worst first. It asks no host or
// switch, and reads only what the object depends on. The other findings come from Sources.Latest. Sources.Engine may be nil.
func Object(s Sources, o model.Object) []api.Finding {
	waitsOf := func(ref model.Ref) []reconcile.OwnerProblem {
		return s.byObject(s.waits(all.OwnersOf(ref.Kind, ref.Key)))(ref)
	}
	return newObjectChecker(s, waitsOf).findings(o)
}

// Objects is Object for a caller that asks about many objects.
func Objects(s Sources) func(model.Object) []api.Finding {
	return newObjectChecker(s, s.byObject(s.waits(nil))).findings
}

// objectChecker holds what the checks of single objects share.
type objectChecker struct {
	Sources
	waitsOf waitsByObject
	// bridges reads the whole site, so it is called only to name a faulty switch.
	bridges func() map[model.DPID]handlers.Bridge
}

func newObjectChecker(s Sources, waitsOf waitsByObject) *objectChecker {
	x := &objectChecker{Sources: s, waitsOf: waitsOf}
	x.bridges = sync.OnceValue(func() map[model.DPID]handlers.Bridge { return handlers.Bridges(s.DB.View) })
	return x
}

// waitsByObject returns what the rules of a port, router, load balancer or floating IP wait for.
type waitsByObject func(model.Ref) []reconcile.OwnerProblem

func (s Sources) byObject(waits []reconcile.OwnerProblem) waitsByObject {
	index := map[model.Ref][]reconcile.OwnerProblem{}
	for _, w := range waits {
		owner := w.Problem.Object
		if p := s.portOf(w.Owner); p != nil {
			owner = model.RefOf(p)
		}
		index[owner] = append(index[owner], w)
	}
	return func(ref model.Ref) []reconcile.OwnerProblem { return index[ref] }
}

func (x *objectChecker) findings(o model.Object) []api.Finding {
	result := api.Checkup{Findings: x.Latest.complete(x, o, x.current(o))}
	result.Sort()
	return result.Findings
}

// current returns the findings that follow from the state and from the rules that wait.
func (x *objectChecker) current(o model.Object) []api.Finding {
	ref := model.RefOf(o)
	c := &checker{Sources: x.Sources, only: o}
	for _, hostname := range c.nodesOf(o) {
		x.node(c, hostname)
	}
	c.object(o)
	if p, ok := o.(*model.Port); ok {
		c.storedInterfaces(p)
		c.bindings()
	}
	waits := x.waitsOf(ref)
	if slices.ContainsFunc(waits, func(w reconcile.OwnerProblem) bool { return w.Problem.Cause.Kind == model.KindSwitch }) {
		c.bridges = x.bridges()
	}
	c.allWaiting(waits)
	return published(slices.DeleteFunc(c.roots(), func(f *finding) bool { return !slices.Contains(f.concerned, ref) }))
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
