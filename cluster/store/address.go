package store

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"

	"kvnet/cluster/etcd"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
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

// giveAddress gives obj an address if it is a port that waits for one. It chooses from the
// tables, which may be late. So the transaction that stores the port requires that nothing
// else has the address; retry brings the tables up to date then.
func (s *Store) giveAddress(ctx context.Context, obj model.Object, a Allocation) error {
	p, ok := obj.(*model.Port)
	if !ok || !p.AwaitsIP() {
		return nil
	}
	a = s.awaitChoice(ctx, a, func(db state.View, a Allocation) (_ model.Object, err error) {
		chosen := *p
		chosen.IP, err = freeAddress(db, p, a)
		return &chosen, err
	})
	var err error
	if p.IP, err = freeAddress(s.db.Snapshot().View, p, a); err == nil {
		return nil
	}
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	p.IP, err = freeAddress(s.db.Snapshot().View, p, a)
	return err
}

// catchUp waits until the tables have everything that is stored now.
func (s *Store) catchUp(ctx context.Context) error {
	revision, err := s.revision(ctx)
	if err == nil {
		err = s.db.WaitRevision(ctx, revision)
	}
	return etcd.Classify(err)
}

// freeAddress is a free address of the port's network. It begins to look at a place that
// follows from the MAC: ports that are created at the same time seldom want the same one, and a
// port that is created anew gets its former address if that is free.
func freeAddress(db state.View, p *model.Port, a Allocation) (netip.Addr, error) {
	n := db.Network(p.NetworkID)
	if n == nil {
		return netip.Addr{}, &NoAddressError{Network: p.NetworkID, Reason: "there is no such network"}
	}
	if n.Plain {
		return netip.Addr{}, &NoAddressError{Network: n.ID, Reason: "it is plain, so its ports have none; remove ipAddress"}
	}
	place := fnv.New64a()
	_, _ = place.Write(p.MAC[:])
	pool := decide.AddressPoolOf(db, n)
	pool.Reserve(p)
	if pool.Size() == 0 {
		return netip.Addr{}, &NoAddressError{Network: n.ID, Reason: "its ipPool has no IPv4 address inside of its cidr"}
	}
	ip, ok := a.chooseAddress(db, p, n.ID, pool, place.Sum64())
	if !ok {
		return netip.Addr{}, &NoAddressError{Network: n.ID, Full: true, Reason: fmt.Sprintf("all addresses of its ipPool, %s to %s, are taken", n.IPPool.Start, n.IPPool.End)}
	}
	return ip, nil
}

// retry gets ready for another attempt at a write that met another one. It returns false if ctx
// has ended.
func (s *Store) retry(ctx context.Context, err error, attempt int) bool {
	var taken *claimedError
	if errors.As(err, &taken) && (s.db.WaitRevision(ctx, taken.since) != nil || s.deleteStaleClaim(ctx, taken) != nil) {
		return false
	}
	if errors.Is(err, errTablesBehind) && s.catchUp(ctx) != nil {
		return false
	}
	return backOff(ctx, attempt)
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
