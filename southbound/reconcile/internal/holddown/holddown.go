// Package holddown ends a model.HoldDown when the switches have confirmed that the former holder's rules are gone.
package holddown

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
)

const (
	pollInterval = 100 * time.Millisecond
	// grace follows the confirmation. It is for packets in flight, and for the datapath's cached copies of deleted rules.
	grace = 500 * time.Millisecond
	// After slowAfter, a switch is probably down. Its hold-downs are logged, and polled less often.
	slowAfter    = 30 * time.Second
	slowInterval = time.Second
	// batchSize lets the hold-downs of an identifier end in one transaction.
	batchSize = 50
)

// Switches is what the leader knows of the rules on switches.
type Switches interface {
	// Progress says that the versions up to a number cover all changes up to a revision of the store.
	Progress() (revision int64, version uint64)
	// Programmed lists the switches that may have rules.
	Programmed() []model.DPID
	// Clean reports whether a switch has no rule that was withdrawn up to a version, of objects created from a revision on.
	Clean(d model.DPID, version uint64, created int64) bool
}

// Releaser ends hold-downs.
type Releaser struct {
	DB       *state.DB
	Switches Switches
	// End deletes hold-downs from the store, unless one was written again, and returns the revision.
	End    func(context.Context, []*model.HoldDown) (int64, error)
	Logger *slog.Logger

	waits map[identifier]*wait
}

// identifier stands for all its hold-downs. They end together, because they say in their order who may use it.
type identifier struct {
	name     string
	segment  uint32
	modified int64 // the latest
	life     int64 // the earliest
}

type wait struct {
	version   uint64
	pending   []model.DPID // the first is known to be behind; shared, so never modified
	began     time.Time
	confirmed time.Time
	slow      bool
}

// Run works until ctx ends.
func (r *Releaser) Run(ctx context.Context) {
	for r.DB.Wait(ctx, hasHoldDowns) == nil {
		due, interval := r.poll()
		if len(due) > 0 && r.end(ctx, due) {
			continue
		}
		if !pause.For(ctx, interval) {
			return
		}
	}
}

func hasHoldDowns(db state.Snapshot) bool {
	for range db.Objects(model.KindHoldDown) {
		return true
	}
	return false
}

func (r *Releaser) end(ctx context.Context, holds []*model.HoldDown) bool {
	revision, err := r.End(ctx, holds)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, slowAfter)
		defer cancel()
		err = r.DB.WaitRevision(ctx, revision)
	}
	if err != nil {
		r.Logger.Debug("cannot end hold-downs; retrying", "error", err)
	}
	return err == nil
}

// poll returns some hold-downs that may end, and when to poll again.
func (r *Releaser) poll() (due []*model.HoldDown, interval time.Duration) {
	byName := map[string][]*model.HoldDown{}
	for o := range r.DB.Snapshot().Objects(model.KindHoldDown) {
		if h := o.(*model.HoldDown); h.Stored() {
			byName[h.Identifier] = append(byName[h.Identifier], h)
		}
	}
	revision, version := r.Switches.Progress()
	programmed := sync.OnceValue(r.Switches.Programmed)
	former := r.waits
	r.waits = map[identifier]*wait{}
	interval = slowInterval
	for _, holds := range byName {
		id := identifierOf(holds)
		w := former[id]
		if w == nil || !w.slow {
			interval = pollInterval
		}
		if id.modified > revision {
			continue
		}
		if w == nil {
			w = &wait{version: version, pending: programmed(), began: time.Now()}
		}
		r.waits[id] = w
		if r.over(id, w) && len(due) < batchSize {
			due = append(due, holds...)
		}
	}
	return due, interval
}

func identifierOf(holds []*model.HoldDown) identifier {
	id := identifier{name: holds[0].Identifier, segment: holds[0].Segment, life: holds[0].Life}
	for _, h := range holds {
		id.modified = max(id.modified, h.Modified)
		id.life = min(id.life, h.Life)
	}
	return id
}

func (r *Releaser) over(id identifier, w *wait) bool {
	for len(w.pending) > 0 && r.clean(w.pending[0], id, w.version) {
		w.pending = w.pending[1:]
		w.confirmed = time.Now()
	}
	if len(w.pending) > 0 && !w.slow && time.Since(w.began) > slowAfter {
		w.slow = true
		r.Logger.Info("an identifier stays reserved until a switch has deleted its old rules, or its node is deleted", "identifier", id.name, "switch", w.pending[0])
	}
	return len(w.pending) == 0 && time.Since(w.confirmed) >= grace
}

// clean also covers the tenant bridge behind a br-tun. The segment's next holder would get that bridge with the rules
// that it has, and a new leader knows it only by its patch port until it connects.
func (r *Releaser) clean(d model.DPID, id identifier, version uint64) bool {
	db := r.DB.Snapshot()
	if id.segment != 0 && db.SwitchPort(d, model.TunnelPatchPort(id.segment)) != nil && db.NodeByBridge(d) != nil {
		bridge := model.TenantDPID(db.NodeByBridge(d).Hostname, id.segment)
		if sw := db.Switch(bridge); sw == nil || !sw.Connected || !r.Switches.Clean(bridge, version, id.life) {
			return false
		}
	}
	return r.Switches.Clean(d, version, id.life)
}
