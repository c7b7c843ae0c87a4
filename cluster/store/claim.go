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
)

// claim is an address, segment id or MAC that an object has. Every write records its claims under
// ref/, so that an allocation can require in its transaction that a value is unused.
type claim struct {
	prefix string // of the keys of all objects with the value
	what   string // for messages
}

func addressClaim(network string, ip netip.Addr) claim {
	return claim{addressRefs(network, ip), fmt.Sprintf("address %s of network %q", ip, network)}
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
			out = append(out, claim{fmt.Sprintf("%ssegment/%d/", refPrefix, id), fmt.Sprint("segment id ", id)})
		}
	case *model.Router:
		if !o.MAC.IsZero() {
			out = append(out, claim{refPrefix + "mac/" + o.MAC.String() + "/", "MAC " + o.MAC.String()})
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
	by    string // see claimant
	since int64
}

func (e *claimedError) Error() string {
	kind, key := parseClaimant(e.by)
	return fmt.Sprintf("%s is that of %s %s", e.what, kind, key)
}

func (e *claimedError) Is(target error) bool { return target == ErrConflict }

// requireUnclaimed demands that no object has the value.
func (p *plan) requireUnclaimed(c claim) {
	p.require(condition{
		cmp:   clientv3.Compare(clientv3.CreateRevision(c.prefix), "=", 0).WithPrefix(),
		probe: clientv3.OpGet(c.prefix, clientv3.WithPrefix(), clientv3.WithLimit(1), clientv3.WithKeysOnly()),
		broken: func(kvs []*mvccpb.KeyValue) error {
			if len(kvs) == 0 {
				return nil
			}
			return &claimedError{c, lastSegment(string(kvs[0].Key)), kvs[0].ModRevision}
		},
	})
}

// deleteStaleClaim deletes a claim whose object an earlier release has deleted or changed, as happens
// in a rolling upgrade.
func (s *Store) deleteStaleClaim(ctx context.Context, e *claimedError) error {
	kind, name := parseClaimant(e.by)
	key, _ := objectKey(kind, name)
	claimKey, revision := e.prefix+escape(e.by), int64(0)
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
