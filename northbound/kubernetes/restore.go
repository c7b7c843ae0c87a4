package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// A store that was lost, or restored from an older backup, lacks values that statuses and Ports still show. This file
// takes them back. Until then nothing is allocated, and no status or Port is overwritten, so the next leader can go on.

// restoreGate holds subjects back. Its zero value is open.
type restoreGate struct {
	mu   sync.Mutex
	held map[subject]bool // nil while it is open
}

// hold reports whether a subject must wait. Nodes and ONOS's kinds choose nothing, and need not.
func (g *restoreGate) hold(x subject) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held == nil || x.kind != model.KindPort && slices.Contains(model.WantedKinds, x.kind) {
		return false
	}
	g.held[x] = true
	return true
}

func (g *restoreGate) isOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held == nil
}

func (g *restoreGate) open() (held map[subject]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	held = g.held
	g.held = nil
	return held
}

const (
	restorePause = 50 * time.Millisecond
	// maxRestoreConflicts keeps one object from holding up all others.
	maxRestoreConflicts = 20
)

// restoreAndOpen returns an error only if the session must end.
func (s *session) restoreAndOpen(ctx context.Context) error {
	sources := append([]*kind{portViews, namespaceKind, networkDefinitions, nodes, teamKinds[team.KindSecurityGroup]}, annotatedKinds...)
	for !s.teams.known(sources...) {
		if !pause.For(ctx, restorePause) {
			return ctx.Err()
		}
	}
	if err := s.restore(ctx); err != nil {
		return err
	}
	for x := range s.gate.open() {
		s.add(x)
	}
	return nil
}

// restoreStep writes one object.
type restoreStep func(context.Context) error

// restore runs the steps of each phase together. A phase needs what the earlier ones have stored.
func (m *mirror) restore(ctx context.Context) error {
	all := func(team.Shown) bool { return true }
	services := m.teams.restoreSteps(team.KindService, all)
	phases := [][]restoreStep{
		m.teams.restoreSteps(team.KindProviderNetwork, all),
		m.teams.restoreSteps(team.KindNetwork, all),
		m.portRestoreSteps(true),
		m.portRestoreSteps(false),
		m.teams.restoreSteps(team.KindRouter, all),
		services,
		services, // a shared address needs the VIP to be stored
		m.teams.restoreSteps(team.KindFloatingIP, func(s team.Shown) bool { return s.Attached }),
		m.teams.restoreSteps(team.KindFloatingIP, func(s team.Shown) bool { return !s.Attached }),
	}
	count := len(slices.Concat(phases...)) - len(services)
	if count == 0 {
		return nil
	}
	m.log.Info("taking back MACs and addresses that Kubernetes shows and the store lacks", "objects", count)
	for _, steps := range slices.Insert(phases, 0, m.preparingSteps()) {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(workers)
		for _, step := range steps {
			group.Go(func() error { return runRestoreStep(ctx, step) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// runRestoreStep repeats a step while the store cannot take it. The ordinary reconciliation reports other errors.
func runRestoreStep(ctx context.Context, step restoreStep) error {
	for conflicts := 0; conflicts < maxRestoreConflicts; {
		wait := restorePause
		switch err := step(ctx); {
		case errors.Is(err, store.ErrNotLeader):
			return err
		case errors.Is(err, store.ErrConflict):
			conflicts++
		case errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrNoSpace):
			wait = time.Second
		default:
			return ctx.Err()
		}
		if !pause.For(ctx, wait) {
			break
		}
	}
	return ctx.Err()
}

// preparingSteps store the ONOS-style networks, and delete what an older backup has of objects that are gone: their
// values may be another's by now.
func (m *mirror) preparingSteps() (steps []restoreStep) {
	for _, o := range m.objects[networkDefinitions].in("") {
		for _, x := range o.subjects() {
			steps = append(steps, func(ctx context.Context) error { return m.look(ctx, x) })
		}
	}
	db := m.db.Snapshot()
	for p := range db.Ports() {
		if p.Origin != (model.Origin{}) && !m.alive(p.Origin) {
			steps = append(steps, func(ctx context.Context) error { return m.restorePorts(ctx, subjectOf(p).key) })
		}
	}
	for _, kind := range []model.Kind{model.KindFloatingIP, model.KindLoadBalancer, model.KindRouter, model.KindNetwork} {
		for _, id := range db.Keys(kind) {
			ref, ok := team.RefOf(team.Key{Kind: kind, ID: id})
			if ok && m.teams.canTranslate(ref.Kind) && (teamCluster{m}).Get(ref) == nil {
				steps = append(steps, func(ctx context.Context) error { return m.teams.look(ctx, teamSubject(ref)) })
			}
		}
	}
	return steps
}

// shownPort returns the Port with a name if kvnet has written it for this very object, and not for one that it was restored from.
func (m *mirror) shownPort(owner *object, name string) team.PortStatus {
	view := m.objects[portViews].at(owner.Namespace + "/" + name)
	if view == nil || !slices.ContainsFunc(view.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == owner.UID }) {
		return team.PortStatus{}
	}
	return team.ReadPort(view.rawStatus)
}

func (m *mirror) portRestoreSteps(running bool) (steps []restoreStep) {
	for _, key := range m.objects[portViews].ListIndexFuncValues(bySource) {
		vm := m.vmAt(key)
		if vm != nil && vm.isStarted() == running && len(m.portsOf(vm)) < len(m.objects[portViews].by(bySource, key)) {
			steps = append(steps, func(ctx context.Context) error { return m.restorePorts(ctx, key) })
		}
	}
	return steps
}

// restorePorts is lookAtPorts, but writes only the ports that are shown and not stored.
func (m *mirror) restorePorts(ctx context.Context, key string) error {
	return m.reconcileVM(ctx, key, func(ctx context.Context, r *portRequest) error {
		shown := m.shownPort(r.vm, portViewName(r.vm.Name, r.name))
		if r.old != nil || !shown.IsIn(r.vm.Namespace, r.attachment.network) {
			return nil
		}
		r.restoring = true
		r.former.Network = r.attachment.network
		r.former.Address = shown.Address()
		if !shown.MAC.IsZero() { // releases up to v0.5.0 show none for a stopped VM
			r.former.MAC = shown.MAC
			r.former.MACRequested = false
		}
		return m.port(ctx, r)
	})
}

func (t *teams) restoreSteps(k team.Kind, selects func(team.Shown) bool) (steps []restoreStep) {
	translator := t.translator()
	for _, o := range t.objects[teamKinds[k]].in("") {
		if o.spec == nil {
			continue
		}
		shown := translator.ReadShown(o.spec, o.rawStatus, t.shownPort(o, o.Name))
		stored, isStored := team.Allocated{}.WithStored(translator.DB, o.spec.Ref)
		if !shown.IsZero() && selects(shown) && (!isStored || len(stored.Claims()) < len(shown.Claims())) {
			steps = append(steps, func(ctx context.Context) error { return t.restoreObject(ctx, o, shown) })
		}
	}
	return steps
}

// restoreObject stores an object with the values that it shows, whatever its spec requests: that may have been refused.
func (t *teams) restoreObject(ctx context.Context, o *object, shown team.Shown) error {
	source := *o.spec
	source.Allocated = shown.Allocated
	translator := t.translator()
	result := translator.Translate(&source)
	for _, key := range source.Keys() {
		old := translator.DB.Get(key.Kind, key.ID)
		next := result.Objects[key]
		if next == nil || team.ClaimOf(old).HasValue() {
			continue
		}
		if value, ok := shown.For(next); ok {
			err := t.allocateWith(ctx, old, t.withIdentity(o, team.WithClaim(next, value), shown), store.Allocation{Restoring: true})
			if err == nil {
				continue
			}
			if !errors.As(err, new(*store.AllocationError)) {
				return err
			}
			t.reportLost(o, value.String(), err)
		}
		if team.ClaimOf(next).Network != "" { // it gets a new value later
			next = result.Fallbacks[key]
		}
		if old == nil && next != nil {
			if err := t.allocate(ctx, nil, t.withIdentity(o, next, shown)); err != nil {
				return err
			}
		}
	}
	return nil
}

// withIdentity gives a new network its segment, and a new router its MAC. The switches still forward by those.
func (t *teams) withIdentity(o *object, next model.Object, shown team.Shown) model.Object {
	inUse := errors.New("it is in use")
	db := t.db.Snapshot()
	switch next := next.(type) {
	case *model.Network:
		switch {
		case next.SegmentID != "" || shown.Segment == 0:
		case db.NetworkBySegment(shown.Segment) != nil:
			t.reportLost(o, fmt.Sprint("segment ", shown.Segment), inUse)
		default:
			next.SegmentID = fmt.Sprint(shown.Segment)
		}
	case *model.Router:
		switch {
		case !next.MAC.IsZero():
		case db.HolderOfMAC(shown.RouterMAC) != nil:
			t.reportLost(o, "MAC "+shown.RouterMAC.String(), inUse)
		default:
			next.MAC = shown.RouterMAC
		}
	}
	return next
}
