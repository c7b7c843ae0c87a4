package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
)

// Apply creates or replaces the objects of a manifest. It writes none if the server says in advance that it
// would refuse one.
func (s Session) Apply(ctx context.Context, m Manifest) error {
	s.Client.Consistent = true
	s.IgnoreNotFound = true // somebody else may delete what it prunes
	if len(m.objects) == 0 && !s.Prune {
		fmt.Fprintln(s.Err, "The manifest lists no objects.")
	}
	if s.DryRun == DryRunClient {
		objects, err := emptyPlanner().withIDs(m.objects)
		if err := cmp.Or(m.checkPools(), err); err != nil {
			return err
		}
		for _, o := range objects {
			alone, err := o.kind.store.model(o.node)
			if err != nil {
				return fmt.Errorf("check %s: %w", o.objectID, err)
			}
			warnings := lint.Alone(alone).Strings()
			if err := model.CheckLimits(nil, alone); err != nil {
				warnings = append(warnings, fmt.Sprintf("%v: the server refuses that, unless the stored object is as large", err))
			}
			if err := s.report(o, "valid", warnings); err != nil {
				return err
			}
		}
		return nil
	}
	return s.planAndWrite(ctx, m)
}

const (
	maxPlans = 5
	// replanDelay grows with each plan. It lets the server catch up with the write that came first.
	replanDelay = 50 * time.Millisecond
)

// planAndWrite applies a manifest. If another client takes the default id of a floating IP first, it plans the rest again.
func (s Session) planAndWrite(ctx context.Context, m Manifest) error {
	done := map[objectID]bool{}
	written := false
	for plans := 1; ; plans++ {
		changes, err := s.plan(ctx, m)
		if err == nil {
			changes = slices.DeleteFunc(changes, func(c change) bool { return done[c.objectID] })
			err = s.carryOut(ctx, changes, "Applied")
		}
		if u, ok := errors.AsType[unchangedError](err); ok && written {
			err = u.cause
		}
		lost := slices.IndexFunc(changes, change.mayHaveLostID)
		if lost < 0 {
			return err
		}
		if plans == maxPlans || !pause.For(ctx, time.Duration(plans)*replanDelay) {
			// The conflict may have another cause, such as a full pool. Then err says enough.
			if other, _ := client.FloatingIPs.Get(ctx, s.Client, changes[lost].key); other != nil {
				return fmt.Errorf("%w\nAnother client took that id at the same time: apply the file again", err)
			}
			return err
		}
		for _, c := range changes {
			done[c.objectID] = c.done
			written = written || c.done && c.request != nil && s.DryRun == ""
		}
	}
}
