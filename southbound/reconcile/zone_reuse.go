package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"kvnet/internal/pause"
	"kvnet/southbound/openflow"
)

// A store that was rebuilt numbers conntrack zones anew, while the switches still forward with the old numbers. Old and new
// rules must never share a zone: one tenant's packets would get the other's translations, and so reach its VMs.

// reusedZones returns the zones that this leader has assigned and that a switch, at its first reading, uses for something else.
// It also returns the deletions of the rules that use them. Called with t.mu held, after begin.
func (t *target) reusedZones(flows []openflow.FlowStats) (zones []uint16, deletions []openflow.Message) {
	if t.zones.vacated || t.blocked != "" || len(t.orphans) == 0 {
		return nil, nil
	}
	reused := map[uint16]bool{}
	for i := range flows {
		f := &flows[i]
		if _, unwanted := t.orphans[orphan{f.Table, f.Cookie}]; !unwanted {
			continue
		}
		for id := range zonesOf(t.actionsOf(f)) {
			if _, assigned := t.e.assignedZones.Load(id); assigned {
				reused[id] = true
				deletions = append(deletions, openflow.DeleteFlows(f.Table, f.Cookie, ^uint64(0)))
			}
		}
	}
	return slices.Sorted(maps.Keys(reused)), deletions
}

// vacateZones deletes the former rules of some zones, and has them flushed before the next bundle.
func (t *target) vacateZones(ctx context.Context, s Session, zones []uint16, deletions []openflow.Message) error {
	if len(zones) == 0 {
		t.zones.vacated = true
		return nil
	}
	t.e.log.Warn("conntrack zones of a switch have other owners now; their connections end", "switch", t.dpid, "zones", len(zones))
	t.mu.Lock()
	t.zones.flush = append(t.zones.flush, zones...)
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	if err := s.SendAll(ctx, deletions); err != nil {
		return fmt.Errorf("delete the former rules of reused zones on switch %s: %w", t.dpid, err)
	}
	t.zones.vacated = true
	pause.For(ctx, flushDelay)
	return ctx.Err()
}
