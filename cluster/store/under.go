package store

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"kvnet/model"
)

// PutUnder is Put for a leader who writes what others want, as Kubernetes does. If t is not in
// force the error is ErrNotLeader. One of the changes may be a port that waits for an address; it
// has one afterwards, or the error is a NoAddressError. A port that takes the place of another
// one may have its address. The error is a TakenError if a change asks for an address that is in use.
func (s *Store) PutUnder(ctx context.Context, t Term, changes []Write, a Allocation) (int64, error) {
	doing := fmt.Sprintf("write %d objects under term %d", len(changes), t.Term)
	return s.op(ctx, OpPut, doing, func(ctx context.Context) (int64, error) {
		mine, err := encodeValue(t)
		if err != nil {
			return 0, err
		}
		waits, err := waitingPort(changes)
		if err != nil {
			return 0, err
		}
		for attempt := 0; ; attempt++ {
			if waits != nil {
				waits.IP = netip.Addr{}
				if err := s.giveAddress(ctx, waits, a); err != nil {
					return 0, err
				}
			}
			p, err := s.planWithoutConflicts(ctx, changes, changes)
			if err != nil {
				return 0, err
			}
			p.requireValue(leaderKey, string(mine), notLeader)
			rev, err := s.commit(ctx, p, clientWrite)
			var taken *claimedError
			if waits == nil || !errors.As(err, &taken) {
				return rev, err
			}
			if !s.retry(ctx, err, attempt) {
				return 0, fmt.Errorf("%w; retried until the deadline", err)
			}
		}
	})
}

// waitingPort is the port among the changes that waits for an address; nil: none does.
func waitingPort(changes []Write) (waits *model.Port, err error) {
	for _, w := range changes {
		p, ok := w.New.(*model.Port)
		switch {
		case !ok || !p.AwaitsIP():
		case waits != nil:
			return nil, errors.New("two ports can't get their addresses in one transaction: they might get the same one")
		default:
			waits = p
		}
	}
	return waits, nil
}
