package team

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/northbound/internal/defaults"
)

// This file says which translations read an object, so that a change repeats only those. What changes
// often, a VM or a port, affects only the objects that name or select it.

func (t Translator) refs(namespace string, kinds ...Kind) (out []Ref) {
	for _, kind := range kinds {
		for _, o := range t.Cluster.List(kind, namespace) {
			out = append(out, o.Ref)
		}
	}
	return out
}

// UsersOfExternal returns the objects of a namespace that may have an external address, or wait for a prefix. The empty namespace
// stands for all.
func (t Translator) UsersOfExternal(namespace string) []Ref {
	return append(t.refs(namespace, KindRouter, KindFloatingIP, KindService), t.awaitingPrefix(namespace)...)
}

// AffectedByObject returns the objects to translate again after the spec of one has changed.
func (t Translator) AffectedByObject(ref Ref) []Ref {
	if ref.Kind == KindProviderNetwork || ref.Kind == KindRouter {
		return append(t.UsersOfExternal(ref.Namespace), ref)
	}
	if ref.Kind == KindSecurityGroup { // its selector concerns the groups that have it as a peer
		return append(t.groupsNaming(ref.Namespace, func(r Rule) bool { return r.SecurityGroup == ref.Name }), ref)
	}
	return []Ref{ref}
}

// AffectedByVM returns the Services and SecurityGroups that select a VM with these labels, and the groups that have those as peers.
func (t Translator) AffectedByVM(namespace string, labels Labels) []Ref {
	out, selecting := t.servicesSelecting(namespace, labels), map[string]bool{}
	for _, o := range t.Cluster.List(KindSecurityGroup, namespace) {
		if spec := specOf[*SecurityGroupSpec](o); spec != nil && spec.VMSelector.Selects(labels) {
			out, selecting[o.Name] = append(out, o.Ref), true
		}
	}
	return append(out, t.groupsNaming(namespace, func(r Rule) bool { return selecting[r.SecurityGroup] })...)
}

func (t Translator) servicesSelecting(namespace string, labels Labels) (out []Ref) {
	for _, o := range t.Cluster.List(KindService, namespace) {
		if spec := specOf[*ServiceSpec](o); spec != nil && spec.Selects(labels) {
			out = append(out, o.Ref)
		}
	}
	return out
}

// AffectedByPort returns the objects that lead to a port. labels are those of its VM.
func (t Translator) AffectedByPort(p *model.Port, labels Labels) []Ref {
	network, ok := RefOf(Key{model.KindNetwork, p.NetworkID})
	if ok && p.Addressless() { // groups warn of such peers
		return t.AffectedByVM(p.Origin.Namespace, labels)
	}
	if !ok || network.Kind != KindNetwork {
		return nil
	}
	out := t.servicesSelecting(network.Namespace, labels)
	for name := range t.DB.LoadBalancersByMember(p.NetworkID, p.IP) {
		if ref, ok := RefOf(Key{model.KindLoadBalancer, name}); ok {
			out = append(out, ref)
		}
	}
	for _, o := range t.Cluster.List(KindFloatingIP, network.Namespace) {
		if spec := specOf[*FloatingIPSpec](o); spec != nil && (spec.VM == p.VMName || spec.Address == p.IP || p.Allows(spec.Address)) {
			out = append(out, o.Ref)
		}
	}
	return out
}

// AffectedByStored returns the objects to translate again after a change of a stored object other than a port.
func (t Translator) AffectedByStored(c model.Change) []Ref {
	if old, next := model.OldNew[*model.RouterStatus](c); next != nil && (old == nil || !slices.Equal(old.Routed, next.Routed)) {
		if namespace := defaults.Namespace(c.Key); namespace != "" && slices.ContainsFunc(next.Routed, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
			return t.refs(namespace, KindService) // they warn of an IPv6 VIP that is not routed
		}
	}
	ref, ok := RefOf(Key{c.Kind, c.Key})
	if !ok {
		return nil
	}
	out := append(t.heirsOfDNSServers(c), ref)
	if old, next := model.OldNew[*model.Network](c); old != nil && old.CIDR6.IsValid() && (next == nil || next.CIDR6 != old.CIDR6) {
		out = append(out, t.awaitingPrefix("")...)
	}
	switch c.Kind {
	case model.KindNetwork, model.KindRouter:
		if out = append(out, t.UsersOfExternal(ref.Namespace)...); ref.Kind == KindNetwork {
			out = append(out, t.groupsNaming(ref.Namespace, func(r Rule) bool { return r.Network == ref.Name })...)
		}
	case model.KindSecurityGroup:
		if ref.Kind == KindSecurityGroup {
			out = append(out, t.groupsNaming(ref.Namespace, func(r Rule) bool { return r.SecurityGroup == ref.Name })...)
			out = append(out, t.refs(ref.Namespace, KindService)...) // they warn of closed target ports
		}
	case model.KindFloatingIP:
		out = append(out, t.sharersOf(ref.Namespace, c)...)
		// Another one may wait for the address that this one has left.
		if old, _ := c.Old.(*model.FloatingIP); old != nil && old.FixedIP.IsValid() {
			if next, _ := c.New.(*model.FloatingIP); next == nil || next.FixedIP != old.FixedIP || next.RouterName != old.RouterName {
				out = append(out, t.wantingTargetOf(ref.Namespace, old)...)
			}
		}
	case model.KindLoadBalancer:
		for _, o := range t.Cluster.List(KindFloatingIP, ref.Namespace) {
			spec := specOf[*FloatingIPSpec](o)
			if spec != nil && slices.ContainsFunc(model.Versions[*model.LoadBalancer](c), func(lb *model.LoadBalancer) bool { return lb.VIP == spec.Address }) {
				out = append(out, o.Ref)
			}
		}
	}
	return out
}

// heirsOfDNSServers returns the Networks that may take other DNS servers after a change of a router or of its external network.
func (t Translator) heirsOfDNSServers(c model.Change) (out []Ref) {
	routers := model.Versions[*model.Router](c)
	if old, next := model.OldNew[*model.Network](c); next != nil && (old == nil || !slices.Equal(old.DNSes, next.DNSes)) {
		routers = slices.Collect(t.DB.RoutersByExternal(c.Key))
	}
	for _, r := range routers {
		for _, id := range r.Internal {
			if n := stored[*model.Network](t.DB, id); n != nil && n.InheritsDNS {
				ref, _ := RefOf(Key{model.KindNetwork, id})
				out = append(out, ref)
			}
		}
	}
	return out
}

// wantingTargetOf returns the objects of a namespace whose floating IP may lead where f does.
func (t Translator) wantingTargetOf(namespace string, f *model.FloatingIP) (out []Ref) {
	for _, o := range t.Cluster.List(KindFloatingIP, namespace) {
		if spec := specOf[*FloatingIPSpec](o); spec != nil && (spec.Address == f.FixedIP || f.VMName != nil && spec.VM == *f.VMName) {
			out = append(out, o.Ref)
		}
	}
	for name := range t.DB.LoadBalancersByVIP(f.FixedIP) {
		if ref, ok := RefOf(Key{model.KindLoadBalancer, name}); ok && ref.Namespace == namespace {
			out = append(out, ref)
		}
	}
	return out
}

func (t Translator) groupsNaming(namespace string, names func(Rule) bool) (out []Ref) {
	for _, o := range t.Cluster.List(KindSecurityGroup, namespace) {
		if spec := specOf[*SecurityGroupSpec](o); spec != nil && (slices.ContainsFunc(spec.Ingress, names) || slices.ContainsFunc(spec.Egress, names)) {
			out = append(out, o.Ref)
		}
	}
	return out
}
