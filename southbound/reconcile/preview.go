package reconcile

import (
	"context"
	"fmt"

	"kvnet/southbound/flow"
)

// Preview counts what this server will change on a switch that another kvnet controls,
// once it is taken over. It only reads, so that the session needs no role. Matched are
// the rules with kvnet's mark, Replaced those of them that stay or get other actions.
func (e *Engine) Preview(ctx context.Context, s Session) AdoptView {
	v := AdoptView{DPID: s.DPID()}
	if !e.planned.Load() {
		v.Err = fmt.Errorf("the switch's desired rules are not computed yet")
		return v
	}
	t := e.target(s.DPID())
	flows, groups, err := t.read(ctx, s)
	if err != nil {
		v.Err = err
		return v
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.session == nil {
		t.loadPorts()
	}
	wanted := t.wanted()
	there := map[flow.Key]bool{}
	for i := range flows {
		f := &flows[i]
		if !own(f.Cookie) {
			continue
		}
		v.Matched++
		if k := keyOf(f); wanted[k] != nil {
			v.Replaced++
			there[k] = true
			continue
		}
		r := removedRule(f)
		r.Unsupported = "" // a kvnet has made it
		v.Rules = append(v.Rules, r)
	}
	v.Removed, v.Added = len(v.Rules), len(wanted)-len(there)
	for _, g := range groups {
		if gc := t.groups[g.Group.ID]; ownGroup(g.Group.ID) && (gc == nil || gc.winner() == nil) {
			v.Groups++
		}
	}
	return v
}
