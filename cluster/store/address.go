package store

import (
	"context"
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
		return netip.Addr{}, &NoAddressError{Network: n.ID, Full: true, Reason: fmt.Sprintf("all addresses of its ipPool, %s to %s, are taken, or named by objects such as load balancers and routes", n.IPPool.Start, n.IPPool.End)}
	}
	return ip, nil
}
