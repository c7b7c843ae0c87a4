package zones

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Read takes in the wanted rules and the notes that a switch has when its session begins.
func (t *Tracker) Read(ctx context.Context, c Conn, db state.Snapshot, wanted iter.Seq2[*ruleset.Flow, time.Duration], notes []flow.Rule) error {
	t.mu.Lock()
	t.placeAll(db, c.Target().Switch)
	used := map[uint16]bool{}
	see := func(r ruleset.Rule) {
		for id := range r.Zones {
			used[id] = true
		}
		t.followSource(r)
	}
	for _, f := range c.Unwanted() {
		see(f.Rule())
	}
	for f := range wanted {
		see(f.Rule())
	}
	t.freeAbandoned(db, c.Target(), maps.Clone(used))
	t.readNotes(notes, used)
	t.mu.Unlock()
	return t.vacate(ctx, c)
}

func (t *Tracker) readNotes(notes []flow.Rule, used map[uint16]bool) {
	marked := map[uint16]bool{}
	for _, r := range notes {
		id := uint16(r.Match.Metadata.Value)
		if z := t.change(id); r.Priority == reminderPriority {
			z.freed = true
			z.reminded = true
		} else {
			marked[id] = true
		}
	}
	for id, z := range t.all {
		delete(t.notes, note{id, markerPriority}) // of a session that has failed
		if marked[id] && !used[id] {
			z.content = zoneEmpty
			z.freed = false
			continue
		}
		if marked[id] { // a leader of an earlier release has not removed it yet
			t.notes[note{id, markerPriority}] = false
		}
		if z.content == zoneEmpty {
			z.content = zoneUnknown
			z.flushAt = time.Time{}
		}
		if z.content == zoneUnknown && used[id] && !z.elsewhere {
			z.content = zoneInUse
		}
	}
}

// freeAbandoned frees those of some zones whose holder was deleted before this leader reached the switch.
func (t *Tracker) freeAbandoned(db state.Snapshot, target ruleset.Target, zones map[uint16]bool) {
	// Zone 0 is the host's.
	maps.DeleteFunc(zones, func(id uint16, _ bool) bool { return id == 0 || id == flow.ZoneEmpty || target.UsesZone(id) })
	if len(zones) == 0 {
		return
	}
	node := db.NodeByBridge(target.Switch)
	for r := range db.RouterStatuses() {
		held := model.RouterZones(r.Zone)
		if node != nil && node.GatewayDPID() == target.Switch {
			held = gatewayZones(node, r)
		}
		for _, id := range held {
			delete(zones, id)
		}
	}
	for n := range db.NetworkStatuses() {
		delete(zones, n.Zone)
	}
	for id := range zones {
		t.free(id)
	}
}

// vacate deletes a former leader's rules for zones that this one has assigned, and has those flushed before the next bundle.
// A store that was rebuilt numbers zones anew, while the switches still forward with the old numbers. In a shared zone,
// one tenant's packets would get the other's translations.
func (t *Tracker) vacate(ctx context.Context, c Conn) error {
	if t.vacated || c.Blocked() != "" {
		return nil
	}
	var former []*ruleset.Flow
	for _, f := range c.Unwanted() {
		queued := len(t.flush)
		for id := range f.Rule().Zones {
			if _, assigned := t.registry.assigned.Load(id); assigned && f.Rule().Owner() == "" {
				t.flush = append(t.flush, id)
			}
		}
		if len(t.flush) > queued {
			former = append(former, f)
		}
	}
	if len(former) > 0 {
		t.log.Warn("conntrack zones of a switch have other owners now; their connections end", "rules", len(former))
		if err := c.Delete(ctx, former); err != nil {
			return fmt.Errorf("delete the former rules of reused zones on switch %s: %w", c.Target().Switch, err)
		}
		pause.For(ctx, FlushDelay)
	}
	t.vacated = true
	return ctx.Err()
}
