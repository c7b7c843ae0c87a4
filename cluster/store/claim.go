package store

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
	"kvnet/model"
	"kvnet/model/ipam"
)

// claim is an address, segment id or MAC that an object has. Every write records its claims under
// ref/, so that an allocation can require in its transaction that a value is unused.
type claim struct {
	prefix string // of the keys of all objects with the value
	what   string // for messages
	// network and ip are set for an address.
	network string
	ip      netip.Addr
}

func addressClaim(network string, ip netip.Addr) claim {
	return claim{addressRefs(network, ip), fmt.Sprintf("address %s of network %q", ip, network), network, ip}
}

func macClaim(mac model.MAC) claim {
	return claim{prefix: refPrefix + "mac/" + mac.String() + "/", what: "MAC " + mac.String()}
}

func vlanClaim(n *model.Network) claim {
	return claim{prefix: vlanRefs(n.VLAN()), what: fmt.Sprintf("the VLAN of network %q", n.ID)}
}

// claimsOf returns the claims of an object other than a port, whose claims are in addressRefsOf.
func claimsOf(obj model.Object) (out []claim) {
	address := func(network string, ip netip.Addr) {
		if ip.IsValid() {
			out = append(out, addressClaim(network, ip))
		}
	}
	switch o := obj.(type) {
	case *model.Network:
		if id, ok := o.Segment(); ok && o.Type.IsTunnel() {
			out = append(out, claim{prefix: fmt.Sprintf("%ssegment/%d/", refPrefix, id), what: fmt.Sprint("segment id ", id)})
		}
		if o.CIDR6From != "" && o.CIDR6.IsValid() {
			out = append(out, claim{prefix: refPrefix + "cidr6/" + o.CIDR6.Addr().String() + "/", what: "prefix " + o.CIDR6.String()})
		}
	case *model.Router:
		if !o.MAC.IsZero() {
			out = append(out, macClaim(o.MAC))
		}
		if o.External != nil {
			address(o.External.NetworkID, o.SNATIP())
		}
	case *model.FloatingIP:
		address(o.NetworkName, o.FloatingIP)
	case *model.LoadBalancer:
		address(o.NetworkID, o.VIP)
	}
	return out
}

func claimRefs(obj model.Object) (out []ref) {
	who := claimant(obj.Kind(), obj.Key())
	for _, c := range claimsOf(obj) {
		out = append(out, ref{key: c.prefix + escape(who), value: who})
	}
	if n, ok := obj.(*model.Network); ok && !n.Type.IsTunnel() {
		out = append(out, ref{key: subnetRefs(n) + escape(who), value: who})
	}
	return out
}

// claimant names an object in its claims. Ports are named by their MAC alone, as earlier releases did.
func claimant(kind model.Kind, key string) string {
	if kind == model.KindPort {
		return key
	}
	return string(kind) + "/" + key
}

func parseClaimant(who string) (model.Kind, string) {
	if kind, key, ok := strings.Cut(who, "/"); ok {
		return model.Kind(kind), key
	}
	return model.KindPort, who
}

// claimedError says that another object got a value first. It is an ErrConflict.
type claimedError struct {
	claim
	key   string // of the other claim; it ends with the claimant
	since int64
}

func (e *claimedError) Error() string {
	kind, key := parseClaimant(lastSegment(e.key))
	return fmt.Sprintf("%s is used by %s %s", e.what, kind, key)
}

func (e *claimedError) Is(target error) bool { return target == ErrConflict }

// requireUnclaimed demands that no object has the value. An address must be unclaimed in its whole address
// space, except by the objects that the transaction writes.
func (p *plan) requireUnclaimed(c claim) {
	p.requireNoClaim(c)
	for _, network := range p.neighbours(c.network, c.ip) {
		if !p.writesHolder(network, c.ip) {
			p.requireNoClaim(addressClaim(network, c.ip))
		}
	}
}

// neighbours returns the other networks of an address space whose prefix contains an address. It also demands
// that no such network was written that the plan's tables do not have yet.
func (p *plan) neighbours(network string, ip netip.Addr) []string {
	n := p.db.Network(network)
	if n == nil || n.Type.IsTunnel() {
		return nil
	}
	p.requireNoLaterClaim(vlanClaim(n))
	return p.db.AddressSpace(n, func(other *model.Network) bool {
		return other.InPrefixOrFloatingPool(ip)
	})[1:]
}

// writes reports whether the plan writes or deletes the object of a holder.
func (p *plan) writes(h ipam.Holder) bool {
	holder := p.db.HolderObject(h)
	key, _ := objectKey(holder.Kind(), holder.Key())
	return p.objects[key]
}

// writesHolder reports whether the plan writes an object that holds an address in a network.
func (p *plan) writesHolder(network string, ip netip.Addr) bool {
	for h := range p.db.AddressHolders(network, ip) {
		if h.Network == network && p.writes(h) {
			return true
		}
	}
	return false
}

// requireNoLaterClaim demands that no key under the claim's prefix is later than the plan's tables.
func (p *plan) requireNoLaterClaim(c claim) {
	revision := p.db.Revision()
	if slices.ContainsFunc(p.conditions, func(x condition) bool { return string(x.probe.KeyBytes()) == c.prefix }) {
		return // the prefix has a condition that is as strict
	}
	p.require(condition{
		cmp: clientv3.Compare(clientv3.ModRevision(c.prefix), "<", revision+1).WithPrefix(),
		probe: clientv3.OpGet(c.prefix, clientv3.WithPrefix(), clientv3.WithMinModRev(revision+1),
			clientv3.WithLimit(1), clientv3.WithKeysOnly()),
		broken: c.claimedBy,
	})
}

// claimedBy returns the error for the first of the keys, or nil if there are none.
func (c claim) claimedBy(kvs []*mvccpb.KeyValue) error {
	if len(kvs) == 0 {
		return nil
	}
	return &claimedError{c, string(kvs[0].Key), kvs[0].ModRevision}
}

func (p *plan) requireNoClaim(c claim) {
	p.require(condition{
		cmp:    clientv3.Compare(clientv3.CreateRevision(c.prefix), "=", 0).WithPrefix(),
		probe:  clientv3.OpGet(c.prefix, clientv3.WithPrefix(), clientv3.WithLimit(1), clientv3.WithKeysOnly()),
		broken: c.claimedBy,
	})
}

// deleteStaleClaim deletes a claim whose object an earlier release has deleted or changed, as happens
// in a rolling upgrade.
func (s *Store) deleteStaleClaim(ctx context.Context, e *claimedError) error {
	kind, name := parseClaimant(lastSegment(e.key))
	key, _ := objectKey(kind, name)
	claimKey, revision := e.key, int64(0)
	if o := s.db.Snapshot().Get(kind, name); o != nil {
		if slices.ContainsFunc(refsOf(o), func(r ref) bool { return r.key == claimKey }) {
			return nil
		}
		revision = o.Revisions().Modified
	}
	_, err := s.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
		Then(clientv3.OpDelete(claimKey)).Commit()
	return etcd.Classify(err)
}
