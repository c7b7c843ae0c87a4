package relation

import (
	"iter"
	"net/netip"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
)

// Index is what this package reads of a state. The IPv4 state.View implements it, and scans for none of these.
type Index interface {
	Get(kind model.Kind, key string) model.Object
	Network(id string) *model.Network
	Router(name string) *model.Router
	RoutersByInternal(network string) iter.Seq[*model.Router]
	LoadBalancers() iter.Seq[*model.LoadBalancer]
	LoadBalancersByNetwork(network string) iter.Seq[*model.LoadBalancer]
	PhysicalNetworks() iter.Seq[*model.Network]
	RoutersByGateway(hostname string) iter.Seq[string]
	PortStatusesByDevice(bridge model.DPID) iter.Seq[string]

	// ObjectsNaming is the inverse of Of, and ObjectsNamingAddresses that of AddressesNamedBy.
	ObjectsNaming(target model.Ref) []model.Object
	ObjectsNamingAddresses(scope Scope, addresses netip.Prefix) []model.Object
}

// Missing returns the required references of an object whose targets do not exist. o need not be stored.
func Missing(db Index, o model.Object) []Reference {
	return slices.DeleteFunc(Of(o), func(r Reference) bool {
		return !r.Role.Required() || r.Ref == model.RefOf(o) || db.Get(r.Kind, r.Key) != nil
	})
}

// Users returns the other objects that name o or one of its addresses. Those of a node include the routers and ports that the
// leader has placed there. o need not be stored.
func Users(db Index, o model.Object) []model.Object {
	users := db.ObjectsNaming(model.RefOf(o))
	for _, e := range EndpointsOf(db, o) {
		users = append(users, UsersOfEndpoint(db, e)...)
	}
	if n, ok := o.(*model.Node); ok {
		users = append(users, placedOn(db, n)...)
	}
	return distinctOthers(users, o)
}

// UsersOfEndpoint returns the objects that name one of its addresses.
func UsersOfEndpoint(db Index, e Endpoint) (users []model.Object) {
	for _, scope := range ScopesOf(db, e.Network) {
		users = append(users, db.ObjectsNamingAddresses(scope, e.Prefix)...)
	}
	return dedup.List(users)
}

func placedOn(db Index, n *model.Node) (out []model.Object) {
	add := func(kind model.Kind, keys iter.Seq[string]) {
		for key := range keys {
			if o := db.Get(kind, key); o != nil {
				out = append(out, o)
			}
		}
	}
	add(model.KindRouter, db.RoutersByGateway(n.Hostname))
	if bridge := n.IntegrationDPID(); bridge != 0 {
		out = append(out, db.ObjectsNaming(model.Ref{Kind: model.KindSwitch, Key: bridge.String()})...)
		add(model.KindPort, db.PortStatusesByDevice(bridge))
	}
	return out
}

// Dependents returns the other objects that may work differently when o is written or deleted: its users and theirs, and the
// objects that it affects. It goes no further, so its cost grows with the site only if o is about the whole site.
func Dependents(db Index, o model.Object) []model.Object {
	users := Users(db, o)
	out := slices.Clone(users)
	for _, user := range users {
		// A peer or a remote group passes nothing on. Nor does an object that only has the address, as a network has that of
		// its DNS server.
		if user.Kind() != o.Kind() && Names(user, model.RefOf(o)) {
			out = append(out, Users(db, user)...)
		}
	}
	for _, r := range Of(o) {
		if r.Role.Affected() {
			out = append(out, affectedThrough(db, r.Ref)...)
		}
	}
	if o.Kind() == model.KindNode { // they choose among the uplinks of all nodes
		for n := range db.PhysicalNetworks() {
			out = append(out, n)
		}
	}
	if policy, ok := o.(*model.FirewallPolicy); ok && policy.SelectsAll() { // it may close the members of any
		for lb := range db.LoadBalancers() {
			out = append(out, lb)
		}
	}
	return distinctOthers(out, o)
}

// affectedThrough returns an object, if it exists, and the load balancers that use it. They work only if a router serves
// their network, and no policy closes their members. A network also has its routers, but not its ports, which may be thousands.
func affectedThrough(db Index, target model.Ref) (out []model.Object) {
	o := db.Get(target.Kind, target.Key)
	if o != nil {
		out = append(out, o)
	}
	if target.Kind == model.KindNetwork {
		for lb := range db.LoadBalancersByNetwork(target.Key) {
			out = append(out, lb)
		}
		for r := range db.RoutersByInternal(target.Key) {
			out = append(out, r)
		}
	} else if o != nil {
		out = append(out, OfKind(model.KindLoadBalancer, Users(db, o))...)
	}
	return out
}

// OfKind returns those of some objects that have a kind.
func OfKind(kind model.Kind, objects []model.Object) []model.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o model.Object) bool { return o.Kind() != kind })
}

func distinctOthers(objects []model.Object, o model.Object) []model.Object {
	self := model.RefOf(o)
	return slices.DeleteFunc(dedup.List(objects), func(other model.Object) bool { return other.Kind() == self.Kind && other.Key() == self.Key })
}
