package diagnosis

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// This file says what the fault of a node means for the objects whose traffic it carries.

// TargetOf returns the port or the load balancer that a floating IP leads to, or nil.
func TargetOf(db state.Snapshot, f *model.FloatingIP) model.Object {
	if p := db.PortOfFloatingIP(f); p != nil {
		return p
	}
	if names := BalancersBehind(db, f); len(names) > 0 {
		return db.LoadBalancer(names[0])
	}
	return nil
}

// Routing returns the router of an object, and the node on which that carries the object's traffic. Both may be nil.
func Routing(db state.Snapshot, o model.Object) (r *model.Router, n *model.Node) {
	switch x := o.(type) {
	case *model.Router:
		r = x
	case *model.FloatingIP:
		if r = db.Router(x.RouterName); r != nil && x.FixedIP.IsValid() {
			return r, db.Node(handlers.AnsweringNode(db.View, x))
		}
		return nil, nil
	case *model.LoadBalancer:
		for r = range db.RoutersByInternal(x.NetworkID) {
			break // the first by name serves it
		}
	}
	if r == nil {
		return nil, nil
	}
	return r, db.Node(gatewayOf(db, r).Key)
}

// noWayOut names the first thing that the node of an object's router does not reach, of all that the object needs.
func noWayOut(db state.Snapshot, o model.Object) lint.Findings {
	r, n := Routing(db, o)
	if n == nil {
		return nil
	}
	for _, fault := range decide.FaultsOn(db, r, n) {
		if !isOutage(db, n, fault) || !needs(db, o, r, n, fault) {
			continue
		}
		why := fault.String()
		if cause := decide.EgressFault(db.View, n.Hostname).Cause; cause != "" && fault.Network.IsNodeEgress() {
			why = cause
		}
		return lint.Found("VMs have no way out through gateway %s: %s", n.Hostname, why).CausedBy(model.RefOf(n), "")
	}
	return nil
}

// isOutage leaves out the faults of a node's configuration, which have their own checks.
func isOutage(db state.Snapshot, n *model.Node, f decide.GatewayFault) bool {
	return f.NextHop != nil || len(f.Uplinks) > 0 || f.Network.IsNodeEgress() && !decide.EgressFault(db.View, n.Hostname).IsZero()
}

// needs reports whether a fault of the node n stops traffic that an object has through the router r.
func needs(db state.Snapshot, o model.Object, r *model.Router, n *model.Node, f decide.GatewayFault) bool {
	isFaulty := func(id string) bool {
		network := db.Network(id)
		return network != nil && (f.Network == nil && network.Type.IsTunnel() || f.Network != nil && f.Network.ID == id)
	}
	switch x := o.(type) {
	case *model.FloatingIP:
		if r.External != nil && isFaulty(r.External.NetworkID) {
			return f.NextHop == nil || f.NextHop.IP.Is4()
		}
		switch target := TargetOf(db, x).(type) {
		case *model.Port:
			return isFaulty(target.NetworkID) && (f.Network != nil || handlers.PlaceOf(db.View, target).Worker != n.Hostname)
		case *model.LoadBalancer:
			return isFaulty(target.NetworkID)
		}
		return false
	case *model.LoadBalancer:
		return isFaulty(x.NetworkID)
	}
	return true
}

// disconnectedGateway says that the node of an object's router can't be reached.
// If the router's last write names another gateway, that is still to be decided.
func disconnectedGateway(db state.Snapshot, o model.Object) lint.Findings {
	written, n := Routing(db, o)
	if n == nil || db.Switch(n.GatewayDPID()) == nil || decide.Heard(db, n) {
		return nil
	}
	r, st := db.Router(written.Name), db.RouterStatus(written.Name)
	if r == nil || st == nil || r.GatewayWrite != st.GatewayWrite {
		return nil
	}
	remedy := "changes wait until it is back, or until the router's gateway field names another"
	if r.Origin != (model.Origin{}) { // its object in Kubernetes has no such field
		remedy = AskAdministrator
	}
	return lint.Found("the router is on node %s, which is not connected: its switch is down or unreachable; %s", model.Shown(n.Hostname), remedy).
		CausedBy(model.RefOf(n), "")
}

// workerDown names the first VM of an object whose node has lost its switch, or its uplink to the VM's network.
func workerDown(db state.Snapshot, o model.Object) lint.Findings {
	switch x := o.(type) {
	case *model.Port:
		n := db.Node(handlers.PlaceOf(db.View, x).Worker)
		if why := WhyWorkerIsDown(db, n, x.NetworkID); why != "" {
			return lint.Found("%s, so %s may have no traffic", why, model.Workload(model.Shown(x.QualifiedVMName()))).CausedBy(model.RefOf(n), "")
		}
	case *model.FloatingIP:
		return workerDown(db, TargetOf(db, x))
	case *model.LoadBalancer:
		for _, ip := range x.Members {
			p := db.HolderOfAddress(x.NetworkID, ip)
			if p == nil {
				continue
			}
			n := db.Node(handlers.PlaceOf(db.View, p).Worker)
			if why := WhyWorkerIsDown(db, n, x.NetworkID); why != "" {
				return lint.Found("%s, so member %s may have no traffic", why, ip).CausedBy(model.RefOf(n), "")
			}
		}
	}
	return nil
}

// failingMember names the first member of a load balancer that cannot serve, although its VM runs.
func failingMember(db state.Snapshot, lb *model.LoadBalancer) lint.Findings {
	if down := DownMembers(db, lb); len(down) > 0 {
		return lint.Found("the health check fails for %d of %d members", len(down), len(lb.Members)).CausedBy(down[0].Cause, "")
	}
	for _, ip := range lb.Members {
		if p := db.HolderOfAddress(lb.NetworkID, ip); p != nil && LinkDown(db, p) {
			return lint.Found("the link of member %s is down", ip).CausedBy(model.RefOf(p), "").Passing() // a VM's link comes up after its plug
		}
	}
	return nil
}

// LinkDown reports whether a port's VM is plugged in, but nowhere with a link.
func LinkDown(db state.Snapshot, p *model.Port) bool {
	list := decide.InterfacesOf(db, p)
	return len(list) > 0 && !slices.ContainsFunc(list, func(i *model.Interface) bool { return i.Up })
}

// WhyWorkerIsDown says why a node, which may be nil, may not carry the traffic of its VMs in a network. It is empty if it does.
func WhyWorkerIsDown(db state.Snapshot, n *model.Node, network string) string {
	if n == nil {
		return ""
	}
	if SwitchDown(db.View, n.Hostname) {
		return "the switch of node " + n.Hostname + " is down or unreachable"
	}
	switch x := db.Network(network); {
	case x == nil:
		return ""
	case x.Type.IsTunnel():
		for other := range db.NodesByAddress(n.DataIP) {
			if other.Hostname != n.Hostname && other.DataIP == n.DataIP {
				return "node " + n.Hostname + " shares its tunnel address with another"
			}
		}
		return ""
	}
	used := handlers.UplinksOf(db.View, n.Hostname, network).Names
	if slices.ContainsFunc(n.PhysIntfs, func(p model.PhysicalIntf) bool { return slices.Contains(used, p.Network) && UplinkDown(db.View, n, p) }) {
		return "the uplink of node " + n.Hostname + " is down"
	}
	return ""
}

// UplinkDown reports whether an uplink of a node is known to have no carrier.
func UplinkDown(db state.View, n *model.Node, p model.PhysicalIntf) bool {
	if n.IsGateway() {
		return decide.Carrier(db, n, p) == decide.ConditionFailed
	}
	i := db.Interface(n.Hostname, p.Intf)
	return i != nil && !i.Up
}
