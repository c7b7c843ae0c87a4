package team

import (
	"kvnet/model"
	"kvnet/model/defaults"
)

// Kind is a kind of Kubernetes object that is translated.
type Kind string

// The kinds.
const (
	KindProviderNetwork Kind = "ProviderNetwork"
	KindNetwork         Kind = "Network"
	KindRouter          Kind = "Router"
	KindFloatingIP      Kind = "FloatingIP"
	KindSecurityGroup   Kind = "SecurityGroup"
	KindService         Kind = "Service"
	KindFirewallPolicy  Kind = "FirewallPolicy"
)

// Origin is the kind in the origin of stored objects. It differs from all of ONOS's kinds.
func (k Kind) Origin() string { return string(k) + "." + Group }

// Ref names an object. A ProviderNetwork and a FirewallPolicy have no namespace.
type Ref struct {
	Kind      Kind
	Namespace string
	Name      string
}

// ID returns the id of the object in the model.
func (r Ref) ID() string {
	switch r.Kind {
	case KindProviderNetwork:
		return defaults.ID(defaults.ProviderScope, r.Name)
	case KindFirewallPolicy:
		return r.Name
	}
	return defaults.ID(r.Namespace, r.Name)
}

// Path returns namespace/name, or the name of a cluster-scoped object.
func (r Ref) Path() string { return model.Origin{Namespace: r.Namespace, Name: r.Name}.Path() }

// Key names a stored object.
type Key struct {
	Kind model.Kind
	ID   string
}

// Keys returns the stored objects that the object may own, in the order in which they are written. No two
// objects have a key in common.
func (r Ref) Keys() []Key {
	switch id := r.ID(); r.Kind {
	case KindRouter:
		return []Key{{model.KindRouter, id}}
	case KindFloatingIP:
		return []Key{{model.KindFloatingIP, id}}
	case KindSecurityGroup:
		return []Key{{model.KindSecurityGroup, id}}
	case KindFirewallPolicy:
		return []Key{{model.KindFirewallPolicy, id}}
	case KindService:
		return []Key{{model.KindLoadBalancer, id}, {model.KindFloatingIP, defaults.ServiceAddressID(id)}}
	default:
		return []Key{{model.KindSecurityGroup, defaults.IngressGroupID(id)}, {model.KindSecurityGroup, defaults.EgressGroupID(id)}, {model.KindNetwork, id}}
	}
}

// RefOf returns the object that may own a key, whether it exists or not.
func RefOf(key Key) (r Ref, ok bool) {
	if key.Kind == model.KindFirewallPolicy {
		return Ref{Kind: KindFirewallPolicy, Name: key.ID}, true
	}
	namespace, name, role, ok := defaults.SplitID(key.ID)
	r = Ref{Namespace: namespace, Name: name}
	switch {
	case key.Kind == model.KindNetwork, key.Kind == model.KindSecurityGroup && role != "":
		if r.Kind = KindNetwork; namespace == defaults.ProviderScope {
			r.Kind, r.Namespace = KindProviderNetwork, ""
		}
	case key.Kind == model.KindLoadBalancer, key.Kind == model.KindFloatingIP && role != "":
		r.Kind = KindService
	case key.Kind == model.KindRouter:
		r.Kind = KindRouter
	case key.Kind == model.KindFloatingIP:
		r.Kind = KindFloatingIP
	case key.Kind == model.KindSecurityGroup:
		r.Kind = KindSecurityGroup
	}
	return r, ok && namespace != "" && r.Kind != ""
}

// Owns reports whether a stored object with one of r's keys was written for r, and not through REST or for
// an object of ONOS's kinds.
func (r Ref) Owns(o model.Object) bool { return model.OriginOf(o).Kind == r.Kind.Origin() }

// IsProvider reports whether the id of a network is that of a ProviderNetwork.
func IsProvider(network string) bool {
	ref, ok := RefOf(Key{model.KindNetwork, network})
	return ok && ref.Kind == KindProviderNetwork
}
