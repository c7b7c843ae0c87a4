package leader

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// Checked stores what health checks have shown of members, by balancer and address. Members that are
// none any more are left out.
func (d *Decider) Checked(ctx context.Context, states map[string]map[netip.Addr]model.MemberHealth) error {
	for {
		snap := d.c.DB.Snapshot()
		var ds []store.Decision
		for name, members := range states {
			l, old := snap.LoadBalancer(name), snap.LoadBalancerStatus(name)
			if l == nil || old == nil {
				continue
			}
			if next := decide.Checked(snap.WithAllMembers(l), old, members); !same(old, next) {
				ds = append(ds, store.Decision{Old: old, New: next})
			}
		}
		if len(ds) == 0 {
			return nil
		}
		rev, err := d.c.Store.Decide(ctx, d.c.Term, ds)
		if err == nil {
			d.tell(ds)
			return d.c.DB.WaitRevision(ctx, rev)
		}
		if !errors.Is(err, store.ErrConflict) {
			return fmt.Errorf("store the states of members of %d load balancers: %w", len(ds), err)
		}
		// Somebody decided about one of them meanwhile: look again when the snapshot shows it.
		if err := d.c.DB.Wait(ctx, func(s state.Snapshot) bool { return s.Revision() > snap.Revision() }); err != nil {
			return fmt.Errorf("store the states of members of %d load balancers: %w", len(ds), err)
		}
	}
}

// tellMembers logs which members of a balancer went down, and which came up again.
func (d *Decider) tellMembers(old, now *model.LoadBalancerStatus) {
	for _, h := range now.Health {
		switch before := old.HealthOf(h.IP).State; {
		case before == h.State:
		case h.State == model.MemberDown:
			d.c.Logger.Warn("a member of a load balancer is DOWN and gets no new connections", "loadbalancer", now.Name, "member", h.IP, "reason", h.Reason)
		case before == model.MemberDown:
			d.c.Logger.Info("a member of a load balancer is no longer DOWN", "loadbalancer", now.Name, "member", h.IP, "state", h.State)
		}
	}
}
