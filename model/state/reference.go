package state

import (
	"fmt"
	"iter"
	"net/netip"
	"strings"

	"github.com/cilium/statedb"
	"go4.org/netipx"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/relation"
)

// This file indexes what package relation finds in an object.

var (
	networkByReference        = byReference[*model.Network]()
	securityGroupByReference  = byReference[*model.SecurityGroup]()
	firewallPolicyByReference = byReference[*model.FirewallPolicy]()
	routerByReference         = byReference[*model.Router]()
	portByReference           = byReference[*model.Port]()
	loadBalancerByReference   = byReference[*model.LoadBalancer]()
	floatingIPByReference     = byReference[*model.FloatingIP]()
)

func byReference[T model.Object]() *secondary[T] {
	return by("reference", func(o T) (keys []string) {
		for _, r := range relation.Of(o) {
			keys = append(keys, referenceKey(r.Kind, r.Key))
		}
		return dedup.List(keys)
	})
}

func referenceKey(kind model.Kind, key string) string { return string(kind) + "/" + key }

// ObjectsNaming returns the objects that have a reference to another, which need not exist.
func (v View) ObjectsNaming(target model.Ref) (out []model.Object) {
	t, key := typed(v.t), referenceKey(target.Kind, target.Key)
	out = appendObjects(out, list(v, t.networks, networkByReference, key))
	out = appendObjects(out, list(v, t.routers, routerByReference, key))
	out = appendObjects(out, list(v, t.loadBalancers, loadBalancerByReference, key))
	out = appendObjects(out, list(v, t.floatingIPs, floatingIPByReference, key))
	out = appendObjects(out, list(v, t.securityGroups, securityGroupByReference, key))
	out = appendObjects(out, list(v, t.firewallPolicies, firewallPolicyByReference, key))
	return appendObjects(out, list(v, t.ports, portByReference, key))
}

func appendObjects[T model.Object](out []model.Object, objects iter.Seq[T]) []model.Object {
	for o := range objects {
		out = append(out, o)
	}
	return out
}

// PhysicalNetworks iterates over the FLAT and VLAN networks, in no particular order.
func (v View) PhysicalNetworks() iter.Seq[*model.Network] {
	t := typed(v.t).networks
	v.record.read(t.whole, "")
	return inFamily(v, statedb.ToSeq(t.Prefix(reading(v.txn), networkByTag.Query(""))))
}

// scopeNetwork is the network under which the address index has the named addresses of a scope. No stored network can have
// this name.
func scopeNetwork(s relation.Scope) string { return fmt.Sprintf("\x00%d/%s", s.Reach, s.Key) }

// namedAddresses returns the entries of the address index for the addresses that an object names. o may be nil.
func namedAddresses(o model.Object) (out []ipam.Holder) {
	var scope relation.Scope
	var network, key string
	for i, a := range relation.AddressesNamedBy(o) {
		if i == 0 || a.Scope != scope {
			scope, network, key = a.Scope, scopeNetwork(a.Scope), referenceKey(o.Kind(), o.Key())
		}
		out = append(out, ipam.Holder{Network: network, Addr: a.Addr, Role: ipam.Named, Key: key})
	}
	return dedup.List(out)
}

// ObjectsNamingAddresses returns the objects that name an address of a prefix in a scope, once for each address.
func (v View) ObjectsNamingAddresses(scope relation.Scope, addresses netip.Prefix) (out []model.Object) {
	network := scopeNetwork(scope)
	v.record.read(holderReads, network)
	for _, h := range ipam.HoldersInRange(v.addresses, network, netipx.RangeOfPrefix(addresses)) {
		kind, key, _ := strings.Cut(h.Key, "/")
		if o := v.Get(model.Kind(kind), key); o != nil {
			out = append(out, o)
		}
	}
	return out
}
