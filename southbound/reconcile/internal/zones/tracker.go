// Package zones flushes conntrack zones.
//
// Conntrack entries outlive their rules. Those of a router's earlier time on a gateway would break its
// connections when it returns, and those of a deleted router or network would apply to the next holder
// of the zone. A flush may dump the kernel's whole table, so a takeover must not need one:
//
//   - A zone is flushed in the background once the switch has confirmed that its rules are gone (sweep.go).
//   - A gateway then gets a marker rule for the zone, from which later leaders know that it is empty.
//   - The first rule that uses a zone removes the marker, or flushes the zone if it has none.
//   - A router's SNAT zone is also flushed after its address has changed, or busy flows would keep the old one.
//     Until then it has a reminder rule, in case the leader changes first.
//
// The Registry turns changes of the state into events for the Tracker of each switch.
package zones

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Conn is what a tracker needs of a switch. *switchsync.Conn implements it.
type Conn interface {
	Target() ruleset.Target
	Unwanted() []*ruleset.Flow
	Blocked() string
	Busy() bool
	Delete(ctx context.Context, flows []*ruleset.Flow) error
	ExpectRemoval(cookie uint64)
	SendAll(ctx context.Context, msgs []openflow.Message) error
}

// content is what a conntrack zone of a switch may hold.
type content uint8

const (
	zoneUnknown content = iota // like zoneStale, unless the switch turns out to have rules for it
	zoneStale
	zoneEmpty // the switch has its marker
	zoneInUse
)

// zone is a conntrack zone of a switch.
type zone struct {
	content content
	// ofRouter says that the switch is a gateway's, and a router has the zone. Other zones are followed only
	// until they are flushed.
	ofRouter  bool
	elsewhere bool // that router is on another gateway
	// freed says that rules of a former holder may still add entries, even if the zone is in use again.
	freed bool
	// flushAt is zero until the sweep has seen that no unwanted rule uses the zone.
	flushAt time.Time
	// forSNAT says that the zone translates to one address, and source is the one that its rules had last.
	forSNAT bool
	source  netip.Addr
	// reminded says that the switch has a reminder, or is about to get it.
	reminded bool
}

// Tracker follows the zones of one switch. Its methods and events run in the goroutine of that switch's syncer.
type Tracker struct {
	registry *Registry
	log      *slog.Logger

	todo map[uint16]struct{} // for the sweep
	// These go to the switch before the next bundle: flushes, and markers and reminders to add (true) or delete.
	flush []uint16
	notes map[note]bool
	// unpublished counts the events whose rules the planner is still computing.
	unpublished int
	pausedUntil time.Time // of the sweep
	vacated     bool      // vacate has succeeded once

	// mu lets the registry read which zones are empty. It is held to change all, or a zone's content.
	mu  sync.Mutex
	all map[uint16]*zone
}

// NewTracker returns the tracker of a switch.
func (r *Registry) NewTracker(log *slog.Logger) *Tracker {
	return &Tracker{registry: r, log: log, all: map[uint16]*zone{}, todo: map[uint16]struct{}{}, notes: map[note]bool{}}
}

// note is a rule that says something about a zone. No packet reaches its table.
type note struct {
	zone     uint16
	priority uint16
}

const (
	markerPriority   = 0 // the zone is empty
	reminderPriority = 1 // it is still to be flushed, although it is in use
)

func (n note) rule() flow.Rule {
	match := flow.Match{Metadata: flow.Masked64{Value: uint64(n.zone), Mask: ^uint64(0)}}
	return flow.Rule{Table: flow.TableGwEmptyZones, Priority: n.priority, Match: match}
}

// change returns a zone that is about to change, and has the sweep look at it.
func (t *Tracker) change(id uint16) *zone {
	if t.all[id] == nil {
		t.all[id] = &zone{}
	}
	t.todo[id] = struct{}{}
	return t.all[id]
}

// Sending prepares the zones of rules that are about to be added.
func (t *Tracker) Sending(ctx context.Context, c Conn, additions []*ruleset.Flow) error {
	t.mu.Lock()
	for i := 0; i < len(additions) && len(t.all) > 0; i++ {
		t.use(additions[i].Rule())
	}
	t.mu.Unlock()
	return t.send(ctx, c)
}

func (t *Tracker) use(r ruleset.Rule) {
	for id := range r.Zones {
		z := t.all[id]
		switch {
		case z == nil || z.content == zoneInUse:
			continue
		case z.content == zoneEmpty:
			t.notes[note{id, markerPriority}] = false
		default:
			t.flush = append(t.flush, id)
		}
		z.content = zoneInUse
		z.source = netip.Addr{}
		if z.elsewhere && t.unpublished > 0 { // the router has left again, and this rule is about to follow
			t.change(id).content = zoneStale
		}
	}
	t.followSource(r)
}

// followSource has a SNAT zone flushed if a rule translates to another address than its earlier ones.
func (t *Tracker) followSource(r ruleset.Rule) {
	if !r.TranslatesSource() || len(t.all) == 0 {
		return
	}
	for a := range flow.Deep(r.Decode().Actions) {
		ct, _ := a.(flow.CT)
		z := t.all[ct.Zone]
		if ct.NAT.Kind != flow.NATSource || z == nil || !z.forSNAT {
			continue
		}
		if z.source.IsValid() && z.source != ct.NAT.IPMin {
			t.change(ct.Zone)
			z.freed = true
			z.flushAt = time.Time{}
			z.reminded = true
			t.notes[note{ct.Zone, reminderPriority}] = true
		}
		z.source = ct.NAT.IPMin
	}
}

// send sends the queued flushes and notes. After an error they stay queued.
func (t *Tracker) send(ctx context.Context, c Conn) error {
	var msgs []openflow.Message
	slices.Sort(t.flush)
	t.flush = slices.Compact(t.flush)
	for _, id := range t.flush {
		msgs = append(msgs, openflow.FlushZone(id))
	}
	for n, wanted := range t.notes {
		switch e, err := openflow.EncodeRule(n.rule()); {
		case err != nil:
			return err
		case wanted:
			msgs = append(msgs, openflow.AddFlow(e, ruleset.CookieOf(e)))
		default:
			c.ExpectRemoval(ruleset.CookieOf(e))
			msgs = append(msgs, openflow.DeleteStrict(e))
		}
	}
	err := c.SendAll(ctx, msgs)
	if refused, ok := errors.AsType[*openflow.BundleError](err); ok {
		for _, r := range refused.Refused {
			if r.Index >= 0 && r.Index < len(t.flush) {
				t.log.Warn("cannot flush old conntrack entries on a switch", "zone", t.flush[r.Index], "reason", r.Text)
			}
		}
	} else if err != nil {
		return fmt.Errorf("prepare the conntrack zones of switch %s: %w", c.Target().Switch, err)
	}
	t.flush = nil
	clear(t.notes)
	return nil
}

// free records that the holder of a zone is gone.
func (t *Tracker) free(id uint16) {
	z := t.change(id)
	z.ofRouter = false
	z.forSNAT = false
	if z.content != zoneEmpty {
		z.content = zoneStale
		z.freed = true
		z.flushAt = time.Time{}
	}
}

// gatewayZones returns the zones of a router on a gateway.
func gatewayZones(gateway *model.Node, r *model.RouterStatus) []uint16 {
	if snat := r.ZoneOn(gateway); snat != 0 {
		return model.RouterZones(snat)
	}
	return nil
}

// place records on a gateway where a router runs. created says that it has just got its zones.
func (t *Tracker) place(r *model.RouterStatus, gateway *model.Node, created bool) {
	for _, id := range gatewayZones(gateway, r) {
		z := t.change(id)
		z.forSNAT = id == r.ZoneOn(gateway)
		z.ofRouter = true
		z.elsewhere = r.Gateway != "" && r.Gateway != gateway.Hostname
		switch {
		case z.content == zoneEmpty || z.content == zoneStale:
		case created:
			z.content = zoneStale
			z.flushAt = time.Now()
		case z.elsewhere:
			z.content = zoneStale
			z.flushAt = time.Time{}
		}
	}
}

// placeAll finds the routers that may come to a switch.
func (t *Tracker) placeAll(db state.Snapshot, d model.DPID) {
	for id := range t.all {
		t.change(id).ofRouter = false
	}
	if n := db.NodeByBridge(d); n != nil && n.IsGateway() && n.GatewayDPID() == d {
		for r := range db.RouterStatuses() {
			t.place(r, n, false)
		}
	}
}

// nonEmpty returns the zones that may have entries. Any goroutine may call it.
func (t *Tracker) nonEmpty() (ids []uint16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, z := range t.all {
		if z.content != zoneEmpty {
			ids = append(ids, id)
		}
	}
	return ids
}
