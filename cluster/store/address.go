package store

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
	"kvnet/model"
	"kvnet/model/decide"
)

// NoAddressError says why a port gets no address.
type NoAddressError struct {
	Network string
	Reason  string
	Full    bool // the network has a pool, and all of it is taken
}

// Error implements error.
func (e *NoAddressError) Error() string {
	return fmt.Sprintf("no address for the port in network %q: %s", model.Shown(e.Network), e.Reason)
}

// addressTakenError says that another port got the address first. For whoever chose it that is
// an ErrConflict.
type addressTakenError struct {
	network string
	ip      netip.Addr
	mac     string // of the other port
	since   int64
}

func (e *addressTakenError) Error() string {
	return fmt.Sprintf("address %s of network %q is that of port %s", e.ip, e.network, e.mac)
}

func (e *addressTakenError) Is(target error) bool { return target == ErrConflict }

// giveAddress gives obj an address if it is a port that waits for one. It chooses from the
// tables, which may be late. So the transaction that stores the port requires that no other
// port has the address; retry brings the tables up to date then.
func (s *Store) giveAddress(ctx context.Context, obj model.Object) error {
	p, ok := obj.(*model.Port)
	if !ok || !p.AwaitsIP() {
		return nil
	}
	var err error
	if p.IP, err = s.freeAddress(p); err == nil {
		return nil
	}
	revision, late := s.revision(ctx)
	if late == nil {
		late = s.db.WaitRevision(ctx, revision)
	}
	if late != nil {
		return etcd.Classify(late)
	}
	p.IP, err = s.freeAddress(p)
	return err
}

// freeAddress is a free address of the port's network. It begins to look at a place that
// follows from the MAC: ports that are created at the same time seldom want the same one, and a
// port that is created anew gets its former address if that is free.
func (s *Store) freeAddress(p *model.Port) (netip.Addr, error) {
	db := s.db.Snapshot()
	n := db.Network(p.NetworkID)
	if n == nil {
		return netip.Addr{}, &NoAddressError{Network: p.NetworkID, Reason: "there is no such network"}
	}
	place := fnv.New64a()
	_, _ = place.Write(p.MAC[:])
	ip, size := decide.FreeAddress(db.View, n, p, place.Sum64())
	if size == 0 {
		return netip.Addr{}, &NoAddressError{Network: n.ID, Reason: "its ipPool has no IPv4 address inside of its cidr"}
	}
	if !ip.IsValid() {
		return netip.Addr{}, &NoAddressError{Network: n.ID, Full: true, Reason: fmt.Sprintf("all addresses of its ipPool, %s to %s, are taken", n.IPPool.Start, n.IPPool.End)}
	}
	return ip, nil
}

// retry gets ready for another attempt at a write that met another one. It returns false if ctx
// has ended.
func (s *Store) retry(ctx context.Context, err error, attempt int) bool {
	var taken *addressTakenError
	if errors.As(err, &taken) && (s.db.WaitRevision(ctx, taken.since) != nil || s.forgetAddress(ctx, taken) != nil) {
		return false
	}
	return backOff(ctx, attempt)
}

// forgetAddress deletes what is left under ref/ of a port that an earlier version of kvnet has
// deleted or changed, as happens in a rolling upgrade.
func (s *Store) forgetAddress(ctx context.Context, t *addressTakenError) error {
	key, _ := objectKey(model.KindPort, t.mac)
	revision := int64(0)
	if p := s.db.Snapshot().PortByKey(t.mac); p != nil {
		if p.NetworkID == t.network && slices.Contains(p.ReservedAddresses(), t.ip) {
			return nil
		}
		revision = p.Modified
	}
	_, err := s.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
		Then(clientv3.OpDelete(addressRef(t.network, t.ip, t.mac))).Commit()
	return etcd.Classify(err)
}

// maxAddressRefs keeps the write of a port within an external etcd's limit of 128 operations. Further
// addresses are reserved by the tables alone.
const maxAddressRefs = 32

// addressRefsOf are the index keys that reserve the addresses of a port.
func addressRefsOf(p *model.Port) (out []ref) {
	reserved := p.ReservedAddresses()
	for _, ip := range reserved[:min(len(reserved), maxAddressRefs)] {
		out = append(out, ref{key: addressRef(p.NetworkID, ip, p.Key()), value: p.Key()})
	}
	return out
}

// requireFree demands that no port has the address.
func (p *plan) requireFree(network string, ip netip.Addr) {
	refs := addressRefs(network, ip)
	p.require(condition{
		cmp:   clientv3.Compare(clientv3.CreateRevision(refs), "=", 0).WithPrefix(),
		probe: clientv3.OpGet(refs, clientv3.WithPrefix(), clientv3.WithLimit(1), clientv3.WithKeysOnly()),
		broken: func(kvs []*mvccpb.KeyValue) error {
			if len(kvs) == 0 {
				return nil
			}
			return &addressTakenError{network, ip, lastSegment(string(kvs[0].Key)), kvs[0].ModRevision}
		},
	})
}
