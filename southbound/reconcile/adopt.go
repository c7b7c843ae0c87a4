package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/adopt"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// Adoption says which rules of a former controller are taken over: those whose
// cookie is equal to Cookie under Mask.
type Adoption struct {
	Cookie, Mask uint64
	Switch       model.DPID // 0: all that are connected
	DryRun       bool       // only count
	// RemoveUnsupported also removes rules for which kvnet has no handler. Without it a
	// switch that holds such rules is not taken over.
	RemoveUnsupported bool
}

// AdoptView says what an adoption does, or has done, on one switch.
type AdoptView struct {
	DPID     model.DPID
	Matched  int // rules of the former controller
	Replaced int // of them, those in whose place kvnet has a rule of its own
	Removed  int // of them, the others
	Groups   int // of the former controller's that no other rule uses
	Added    int // rules of kvnet's that replace none
	Rules    []RemovedRule
	Err      error
}

// RemovedRule is a rule of a former controller that an adoption removes.
type RemovedRule struct {
	Rule string // ovs-ofctl text
	// Unsupported names what the rule is for, if kvnet has no handler for that: it ends
	// with the rule. Empty: kvnet has one, which wants no such rule.
	Unsupported string
}

// ErrAdoption is wrapped by the errors of an adoption that can't be meant.
var ErrAdoption = errors.New("the adoption is refused")

// Validate reports whether a is safe: it must not match rules of kvnet's own.
func (a Adoption) Validate() error {
	switch {
	case a.Mask == 0:
		return fmt.Errorf("%w: the mask 0 matches all rules; name the bits that only the former controller's cookies have", ErrAdoption)
	case a.Cookie&^a.Mask != 0:
		return fmt.Errorf("%w: the cookie 0x%016x has bits outside of the mask 0x%016x", ErrAdoption, a.Cookie, a.Mask)
	case (a.Cookie^flow.CookieMark)&a.Mask&flow.CookieMask == 0:
		return fmt.Errorf("%w: 0x%016x/0x%016x matches cookies with kvnet's own mark 0x6b in the upper 8 bits", ErrAdoption, a.Cookie, a.Mask)
	}
	return nil
}

// adoptTimeout bounds how long an adoption waits for kvnet's own rules to be
// whole: longer than deletes are held.
const adoptTimeout = 25 * time.Second

// Adopt takes over what a former controller has on the connected switches: its
// rules and the groups that no other rule uses. On one switch that is one bundle,
// kvnet's own rules first, so that no packet finds neither the old rules nor the
// new ones. The views come in the order of the switches' ids.
func (e *Engine) Adopt(ctx context.Context, a Adoption) ([]AdoptView, error) {
	if err := a.Validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	targets := slices.DeleteFunc(e.selected(a.Switch), func(t *target) bool { return !t.Connected() })
	if a.Switch != 0 && len(targets) == 0 {
		return []AdoptView{{DPID: a.Switch, Err: switchsync.ErrNotConnected}}, nil
	}
	request := adopt.Request{Cookie: a.Cookie, Mask: a.Mask, DryRun: a.DryRun, RemoveUnsupported: a.RemoveUnsupported}
	views := make([]AdoptView, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		wg.Go(func() { views[i] = adoptView(t.dpid, adopt.Run(ctx, t.Syncer, request)) })
	}
	wg.Wait()
	for _, v := range views {
		if !a.DryRun && v.Err == nil && v.Matched > 0 {
			e.cfg.Logger.Info("adopted the rules of a former controller", "switch", v.DPID, "cookie", fmt.Sprintf("0x%016x/0x%016x", a.Cookie, a.Mask),
				"replaced", v.Replaced, "removed", v.Removed, "groups", v.Groups, "added", v.Added)
		}
	}
	return views, nil
}

// Preview counts what this server will change on a switch that another kvnet controls,
// once it is taken over. It only reads, so that the session needs no role. Matched are
// the rules with kvnet's mark, Replaced those of them that stay or get other actions.
func (e *Engine) Preview(ctx context.Context, s Session) AdoptView {
	if !e.Planned() {
		return AdoptView{DPID: s.DPID(), Err: errors.New("the switch's desired rules are not computed yet")}
	}
	wanted := ruleset.Target{Switch: s.DPID()}
	if t := e.existing(s.DPID()); t != nil {
		wanted.Version = t.Version()
		wanted.Ports, _ = t.Ports()
	}
	return adoptView(s.DPID(), adopt.Preview(ctx, s, wanted))
}

func adoptView(d model.DPID, r adopt.Result) AdoptView {
	v := AdoptView{DPID: d, Matched: r.Matched, Replaced: r.Replaced, Removed: len(r.Removed), Groups: len(r.Groups), Added: r.Added, Err: r.Err}
	for _, rule := range r.Removed {
		v.Rules = append(v.Rules, RemovedRule(rule))
	}
	return v
}
