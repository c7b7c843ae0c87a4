package team

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
)

// target is what a floating IP leads to.
type target struct {
	network string
	address netip.Addr
	vm      *string // nil for a VIP
}

func (t Translator) translateFloatingIP(r *Result, o *Object, spec *FloatingIPSpec) {
	targets, missing := t.targets(o.Namespace, spec)
	if len(targets) == 0 {
		r.Problems = append(r.Problems, missing)
	}
	t.floatingIP(r, o, o.ID(), spec.ExternalAddress, "", targets)
}

// targets returns what a FloatingIP may lead to, and what it waits for if there is nothing.
func (t Translator) targets(namespace string, spec *FloatingIPSpec) (out []target, missing *model.Problem) {
	network := defaults.ID(namespace, spec.Network)
	if spec.Network != "" && t.DB.Network(network).IsPlain() {
		return nil, notInPlain(network)
	}
	if spec.VM != "" {
		for _, p := range t.portsOf(namespace, spec.VM) {
			if !p.IsPod() && (spec.Network == "" || p.NetworkID == network) {
				out = append(out, target{p.NetworkID, p.IP, &p.VMName})
			}
		}
		if spec.Network != "" {
			return out, problem(model.CodeWaiting, "a VM %s with an address in Network %s", spec.VM, network)
		}
		for p := range t.DB.PortsByQualifiedVM(namespace + "/" + spec.VM) {
			if t.DB.Network(p.NetworkID).IsPlain() {
				return out, problem(model.CodeWaiting, "VM %s to have an interface in a Network that is not plain", spec.VM)
			}
		}
		return out, problem(model.CodeWaiting, "a VM %s with an address in a Network of the namespace", spec.VM)
	}
	missing = problem(model.CodeWaiting, "a VM or Service of the namespace with address %s in Network %s", spec.Address, network)
	if p := t.DB.PortByAddress(network, spec.Address); p != nil {
		if p.Origin.Namespace == namespace && p.IsPod() {
			return nil, problem(model.CodeNotAllowed, "%s is the address of a pod, which cannot have a FloatingIP: use a Service", spec.Address)
		}
		if p.Origin.Namespace == namespace {
			out = append(out, target{network, spec.Address, &p.VMName})
		}
		return out, missing
	}
	for name := range t.DB.LoadBalancersByVIP(spec.Address) {
		if lb := stored[*model.LoadBalancer](t.DB, name); lb != nil && lb.NetworkID == network {
			return []target{{network, spec.Address, nil}}, missing
		}
	}
	for p := range t.DB.PortsWithOtherAddresses(network) {
		if p.Origin.Namespace == namespace && p.Allows(spec.Address) {
			return []target{{network, spec.Address, &p.VMName}}, missing
		}
	}
	return nil, missing
}

// portsOf returns the ports of a VM that have an address in a Network of its own namespace.
func (t Translator) portsOf(namespace, vm string) (out []*model.Port) {
	for p := range t.DB.PortsByQualifiedVM(namespace + "/" + vm) {
		if !p.IP.IsValid() {
			continue
		}
		if n := stored[*model.Network](t.DB, p.NetworkID); n != nil && n.Origin.Namespace == namespace {
			out = append(out, p)
		}
	}
	return out
}

// floatingIP stores a floating IP for one of the targets that is behind a router with an external network.
// Without one the floating IP leads nowhere, but has its address. shareKey is that of a Service, or empty.
func (t Translator) floatingIP(r *Result, o *Object, id string, requested netip.Addr, shareKey string, targets []target) {
	namespace := o.Namespace
	old := stored[*model.FloatingIP](t.DB, id)
	if old == nil {
		old = &model.FloatingIP{}
	}
	next := &model.FloatingIP{ID: id, UseGatewayMAC: true, ShareAddress: shareKey != "", ShareKey: shareKey}
	var holder *model.FloatingIP
	for _, x := range targets {
		router := t.routerOf(namespace, x.network, old.RouterName)
		if other := t.otherFloatingIP(old, router, x); other != nil {
			holder = other
			continue
		}
		current := router != nil && router.Name == old.RouterName && x.address == old.FixedIP
		if t.mayKeep(namespace, externalOf(router)) && (next.RouterName == "" || current) {
			next.RouterName, next.NetworkName, next.FixedIP, next.VMName = router.Name, externalOf(router), x.address, x.vm
		}
	}
	mayKeep := t.mayKeep(namespace, old.NetworkName)
	if next.RouterName == "" {
		if holder != nil {
			r.waitForHolder(Key{model.KindFloatingIP, id}, holder)
			r.fail(model.CodeConflict, "%s has the floating IP %s (%s) already, and can have only one", holder.FixedIP, holder.ID, holder.FloatingIP)
		} else if len(targets) > 0 {
			r.fail(model.CodeWaiting, "a Router with an external address to attach Network %s", targets[0].network)
		}
		if next.NetworkName = old.NetworkName; !mayKeep {
			next.NetworkName = t.networkWithoutTarget(o)
		}
	}
	if t.DB.Network(next.NetworkName).LacksIPv4() {
		if o.Kind != KindFloatingIP {
			return
		}
		r.Problems = []*model.Problem{problem(model.CodeInvalid,
			"ProviderNetwork %s has ipv4Mode None, so it has no floating IPs: with routeExternal6, VMs are reached at their own IPv6 addresses", nameOf(next.NetworkName))}
		if mayKeep { // so that a mistaken edit of the ProviderNetwork loses no address
			r.store(Detached(old))
		}
		return
	}
	if t.DB.Network(next.NetworkName).IsNodeEgress() {
		if ref, _ := RefOf(Key{model.KindFloatingIP, id}); ref.Kind == KindFloatingIP {
			r.Problems = []*model.Problem{problem(model.CodeNotAllowed,
				"nobody outside can reach ProviderNetwork %s, so it has no FloatingIPs: see docs/tasks/ssh.md", nameOf(next.NetworkName))}
			return
		}
		r.Warnings.Add(diagnosis.NodeOnlyAddress, "only the Router's node reaches the external address: nobody outside can reach ProviderNetwork %s", nameOf(next.NetworkName))
	}
	// Without a router nobody knows whose address it will share, and the pool may have no other.
	if next.NetworkName == "" || next.RouterName == "" && next.ShareAddress && (shareKey == shareWithRouter || old.ID == "") {
		return
	}
	switch stays := next.NetworkName == old.NetworkName; {
	case stays && old.Origin.UID == string(o.UID) && t.isOutsideNetwork(old):
		// Unlike a port or a router, a floating IP can be stored without traffic. So its status goes on showing the address.
		r.Problems = slices.Insert(r.Problems, 0, NotGranted(ClaimOf(old)))
		if old.ShareKey == shareKey && (!requested.IsValid() || requested == old.FloatingIP) {
			r.store(Detached(old))
			return
		}
		r.fallBackTo(Detached(old))
	case stays && !t.hasUsableAddress(old):
		r.dropUnusable(old.FloatingIP, old.NetworkName)
		return
	case stays && t.leavesAddress(old, next):
		r.fallBackTo(t.stillSharing(old, next))
	case stays:
		next.FloatingIP = old.FloatingIP
		r.fallBackTo(new(*next))
	case mayKeep:
		r.fallBackTo(Detached(old))
	}
	switch shared := t.sharedAddress(old, next); {
	case shared.IsValid():
		if next.FloatingIP = shared; requested.IsValid() && requested != shared {
			r.Warnings.Add(diagnosis.IdleField, "loadBalancerIP %s has no effect: the annotation %s gives the Service the address %s", requested, shareAnnotation, shared)
		}
	case requested.IsValid():
		next.FloatingIP = requested
	}
	r.store(next)
}

// hasUsableAddress reports whether a stored floating IP may keep its address. Outside the network's prefix, only
// the floatingPool grants one.
func (t Translator) hasUsableAddress(f *model.FloatingIP) bool {
	n := t.DB.Network(f.NetworkName)
	return n != nil && (decide.Usable(n, f.FloatingIP) || n.FloatingPool.Contains(f.FloatingIP))
}

// isOutsideNetwork reports whether the address of a floating IP is in neither the prefix nor the floatingPool.
func (t Translator) isOutsideNetwork(f *model.FloatingIP) bool {
	n := t.DB.Network(f.NetworkName)
	return !n.IsNodeEgress() && !n.Prefix().Contains(f.FloatingIP) && !n.FloatingPool.Contains(f.FloatingIP)
}

// dropUnusable says why an object is not stored: its network has another prefix or gateway now. The deletion
// leads to another translation, which asks for an address unless this one is reserved for the object.
func (r *Result) dropUnusable(ip netip.Addr, network string) {
	r.fail(model.CodeAddressUnavailable, "address %s is no longer usable in network %s", ip, network)
}

// otherFloatingIP returns the floating IP that keeps a target behind a router from a stored one, or nil. If both have it, the
// older one does. A VM that has got another address stays with the floating IP that has yet to follow it.
func (t Translator) otherFloatingIP(own *model.FloatingIP, router *model.Router, x target) *model.FloatingIP {
	if router == nil {
		return nil
	}
	hasTarget := own.RouterName == router.Name && own.FixedIP == x.address
	for f := range t.DB.FloatingIPsByTarget(router.Name, x.address) {
		if f.ID != own.ID && (!hasTarget || model.Older(f, own)) {
			return f
		}
	}
	leadsToVM := func(f *model.FloatingIP) bool { return f.VMName != nil && *f.VMName == *x.vm }
	if x.vm == nil || leadsToVM(own) {
		return nil
	}
	ports := t.portsOf(router.Origin.Namespace, *x.vm)
	for f := range t.DB.FloatingIPsByRouter(router.Name) {
		hasAddress := func(p *model.Port) bool { return p.IP == f.FixedIP || p.Allows(f.FixedIP) }
		if leadsToVM(f) && f.Origin.Kind == KindFloatingIP.Origin() && !slices.ContainsFunc(ports, hasAddress) {
			return f
		}
	}
	return nil
}

// Detached returns a copy of a floating IP that keeps its address and leads nowhere.
func Detached(f *model.FloatingIP) *model.FloatingIP {
	out := *f
	out.RouterName, out.VMName, out.FixedIP = "", nil, netip.Addr{}
	return &out
}

// mayKeep reports whether a namespace may keep an address that it has in an external network.
func (t Translator) mayKeep(namespace, network string) bool {
	provider, _ := RefOf(Key{model.KindNetwork, network})
	return stored[*model.Network](t.DB, network) != nil && t.access(provider, namespace, forRouters, true) == nil
}

// networkWithoutTarget returns the external network for a floating IP that has neither a target nor an address, or "".
// One that has had an address waits for that network, because a restore brings objects in any order.
func (t Translator) networkWithoutTarget(o *Object) string {
	provider, _ := RefOf(Key{model.KindNetwork, o.Allocated.External.Network})
	switch {
	case provider.Kind != KindProviderNetwork:
		return t.onlyExternalNetwork(o.Namespace)
	case t.Provider(provider.Name) == nil:
		return ""
	case t.access(provider, o.Namespace, forRouters, false) != nil:
		return t.onlyExternalNetwork(o.Namespace)
	}
	return provider.ID()
}

// onlyExternalNetwork returns the external network of a namespace's routers, if they have exactly one.
func (t Translator) onlyExternalNetwork(namespace string) (only string) {
	for _, o := range t.Cluster.List(KindRouter, namespace) {
		switch id := externalOf(stored[*model.Router](t.DB, o.ID())); {
		case id == "" || !t.mayKeep(namespace, id):
		case only != "" && only != id:
			return ""
		default:
			only = id
		}
	}
	return only
}
