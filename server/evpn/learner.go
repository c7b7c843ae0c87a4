package evpn

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

const (
	retryInterval = 200 * time.Millisecond
	writeTimeout  = 30 * time.Second
	// maxWrites lets a migration's route pass a peer's whole table.
	maxWrites = 500
	// maxReports bounds the frames that wait for the Learner. A guest's next frame repeats one that is lost.
	maxReports = 256
)

// LearnerConfig is what a Learner needs from the leader.
type LearnerConfig struct {
	DB    *state.DB
	Table *Table
	// Decide writes under the leader's term.
	Decide func(context.Context, []store.Decision) (revision int64, err error)
	Logger *slog.Logger
}

// unit follows a port, or the destination that is its Part.
type unit = state.Unit[struct{}]

// Learner stores where the MACs, prefixes and VTEPs of all VNIs are, during one term.
type Learner struct {
	c       LearnerConfig
	reports chan model.EVPNDestination
	ignored ignoredRoutes

	// The rest belongs to Run.
	follower *state.Follower[struct{}]
	units    map[model.EVPNDestination]*unit
	// due has the destinations to decide. Those of local ports are in dueFirst.
	due, dueFirst map[model.EVPNDestination]bool
	// sent has the MACs from which a local guest has sent since they were last decided.
	sent  map[model.EVPNDestination]bool
	usage usage
}

// NewLearner returns a Learner, which writes while Run runs.
func NewLearner(c LearnerConfig) *Learner {
	return &Learner{
		c: c, reports: make(chan model.EVPNDestination, maxReports), units: map[model.EVPNDestination]*unit{},
		due: map[model.EVPNDestination]bool{}, dueFirst: map[model.EVPNDestination]bool{}, sent: map[model.EVPNDestination]bool{},
	}
}

// HandlePacket takes the copy of a guest's frame, whose destination is the port's own MAC. It never blocks.
func (l *Learner) HandlePacket(p desired.Packet) {
	const addresses = 12
	if len(p.Frame) < addresses {
		return
	}
	db, source := l.c.DB.Snapshot().View, model.MAC(p.Frame[6:])
	port := db.Port(model.MAC(p.Frame))
	if port == nil || !slices.Contains(handlers.AwaitedMACs(db, port), source) || !handlers.SentBy(db, port, p.Switch, p.InPort) {
		return
	}
	select {
	case l.reports <- model.EVPNDestination{VNI: handlers.VNIOf(db, port.NetworkID), MAC: source}:
	default:
	}
}

// Run writes until ctx ends, or the term. Without a peer it only deletes the stored routes.
func (l *Learner) Run(ctx context.Context) error {
	if l.c.DB.Wait(ctx, state.Snapshot.Complete) != nil {
		return nil //nolint:nilerr // it fails only with ctx
	}
	if len(l.c.Table.peers) == 0 && l.c.DB.Snapshot().Len(model.KindEVPNRoute) == 0 {
		<-ctx.Done()
		return nil
	}
	changes, db := l.c.DB.Subscribe()
	defer changes.Close()
	defer l.c.Table.follow()()
	l.start(db.View)
	for ctx.Err() == nil {
		db, changed := changes.Take()
		if err := l.write(ctx, l.step(db.View, changed)); err != nil {
			return err
		}
		if len(l.due)+len(l.dueFirst) > 0 {
			continue
		}
		select {
		case <-ctx.Done():
		case <-changes.C():
		case <-l.c.Table.wake:
		case to := <-l.reports:
			l.sent[to], l.dueFirst[to] = true, true
		}
	}
	return nil
}

func (l *Learner) start(db state.View) {
	l.follower = state.NewFollower[struct{}](state.Objects(model.KindPort)).WithAllFields()
	l.follow(l.follower.Renew(db))
	for r := range db.EVPNRoutes() {
		l.usage.add(r, 1)
		l.due[r.To] = true
	}
}

// follow makes the destinations of some units due.
func (l *Learner) follow(units []*unit) {
	for _, u := range units {
		if to, isDestination := u.Part.(model.EVPNDestination); isDestination {
			l.due[to] = true
		} else if !u.Gone() {
			l.follower.Run(u, func(db state.View) { l.followPort(db, db.PortByKey(u.Key)) })
		}
	}
}

// followPort makes the MACs of a port due, whenever it arrives, moves or leaves.
func (l *Learner) followPort(db state.View, p *model.Port) {
	if vni := handlers.VNIOf(db, p.NetworkID); vni != 0 && workerOf(db, p).IsValid() {
		for _, mac := range handlers.ClaimedMACs(db, p) {
			l.dueFirst[model.EVPNDestination{VNI: vni, MAC: mac}] = true
		}
	}
}

// step takes in all that has changed, and returns the next writes.
func (l *Learner) step(db state.View, changes []model.Change) (writes []store.Decision) {
	l.follow(l.follower.Update(db, changes))
	for _, c := range changes {
		if c.Kind == model.KindEVPNRoute {
			old, next := model.OldNew[*model.EVPNRoute](c)
			l.usage.add(old, -1)
			l.usage.add(next, 1)
			l.due[model.Versions[*model.EVPNRoute](c)[0].To] = true
		}
	}
	l.takeInputs(db)
	var added usage
	for _, due := range []map[model.EVPNDestination]bool{l.dueFirst, l.due} {
		for to := range due {
			if len(writes) == maxWrites {
				return writes
			}
			delete(l.dueFirst, to)
			delete(l.due, to)
			if w, changes := l.decide(to, &added); changes {
				writes = append(writes, w)
			}
		}
	}
	// A map keeps the room of its largest size, and each later pass would walk all of it.
	l.due, l.dueFirst = map[model.EVPNDestination]bool{}, map[model.EVPNDestination]bool{}
	return writes
}

// takeInputs makes those destinations due that something outside the state concerns.
func (l *Learner) takeInputs(db state.View) {
	for len(l.reports) > 0 {
		to := <-l.reports
		l.sent[to], l.dueFirst[to] = true, true
	}
	changed, completed := l.c.Table.takeChanges()
	for to := range changed {
		l.due[to] = true
	}
	if completed {
		for r := range db.EVPNRoutes() {
			l.due[r.To] = true
		}
	}
	for _, to := range l.ignored.surplus(func(t model.EVPNTable) int { return l.usage.room(t, &usage{}) }) {
		l.due[to] = true
	}
}

// decide returns the write that a destination needs, if any. added counts the new routes of the same write.
func (l *Learner) decide(to model.EVPNDestination, added *usage) (w store.Decision, changes bool) {
	u := l.units[to]
	if u == nil {
		u = l.follower.Watch(to)
		l.units[to] = u
	}
	var old, next *model.EVPNRoute
	var offers []Offer
	var ignored reason
	l.follower.Run(u, func(db state.View) {
		var keep bool
		old = db.EVPNRoute(to)
		offers, keep = l.c.Table.lookUp(to, old)
		next, ignored = l.route(db, to, old, offers, keep)
	})
	delete(l.sent, to)
	if next.IsRemote() && old == nil {
		if l.usage.room(to.Table(), added) > 0 {
			added.add(next, 1)
		} else {
			next, ignored = nil, tableFull
		}
	}
	l.ignored.set(to, ignored)
	if old == nil && next == nil && len(offers) == 0 {
		l.follower.Unwatch(u)
		delete(l.units, to)
	}
	if old != nil {
		w.Old = old
	}
	if next != nil {
		w.New = next
	}
	if old != nil && next != nil {
		next.Meta = old.Meta
	}
	return w, !reflect.DeepEqual(old, next)
}

// route returns what must be stored for a destination, or nil.
func (l *Learner) route(db state.View, to model.EVPNDestination, old *model.EVPNRoute, offers []Offer, keep bool) (*model.EVPNRoute, reason) {
	use := handlers.UseOfVNI(db, to.VNI)
	if len(l.c.Table.peers) == 0 || !isWanted(db, use, to) {
		return nil, reason{}
	}
	offers, ignored := usable(db, use, offers)
	var stored model.EVPNRoute
	if old != nil {
		stored = *old
	}
	r := withStored(best(offers, stored.NextHop), old, keep && ignored == reason{})
	var p *model.Port
	if !to.MAC.IsZero() {
		p = handlers.PortAt(db, use.Network, to.MAC)
	}
	if p == nil {
		return choose(old, nil, r, false), ignored
	}
	next := choose(old, localRoute(db, p, to), r, l.sent[to])
	if next == nil && old != nil { // the VM's next start needs a higher number
		next = &model.EVPNRoute{To: to, Sequence: max(old.Sequence, old.RivalSequence)}
	}
	return next, ignored
}

// write stores some decisions, and waits until the state has them. If that fails, they are due again.
func (l *Learner) write(term context.Context, writes []store.Decision) error {
	if len(writes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(term, writeTimeout)
	defer cancel()
	revision, err := l.c.Decide(ctx, writes)
	if err == nil {
		err = l.c.DB.WaitRevision(ctx, revision)
	}
	switch {
	case err == nil || term.Err() != nil:
		return nil
	case errors.Is(err, store.ErrNotLeader):
		return err
	case !errors.Is(err, store.ErrConflict):
		l.c.Logger.Error("cannot store EVPN routes; retrying", "routes", len(writes), "error", err)
	}
	for _, w := range writes {
		l.due[model.Versions[*model.EVPNRoute](model.Change{Old: w.Old, New: w.New})[0].To] = true
	}
	pause.For(term, retryInterval)
	return nil
}
