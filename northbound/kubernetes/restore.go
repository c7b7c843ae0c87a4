package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/cluster/store"
	"kvnet/internal/dedup"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/record"
	"kvnet/northbound/kubernetes/internal/team"
)

// A store that was lost, or restored from an older backup, lacks values that statuses and Ports still show, or has
// outdated ones. This file takes back all that was granted. Until then no request is read, and no status or Port is
// overwritten, so the next leader can go on.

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
	if err := s.prepare(ctx); err != nil {
		return err
	}
	for x := range s.gate.open() {
		s.add(x)
	}
	s.prepared()
	return nil
}

// restoreStep writes one object.
type restoreStep func(context.Context) error

// restorer runs one comparison of the store with Kubernetes.
type restorer struct {
	*mirror
	records record.Records
	// fromBackup says that stored objects may have outdated specs, and overrules that the records are newer than they.
	fromBackup, overrules bool
}

func restore(ctx context.Context, m *mirror, f store.Freshness) error {
	r := restorer{mirror: m, records: readRecords(m), fromBackup: f.Restored}
	r.overrules = f.Restored && r.records.NewerThan(f.BackupTime)
	if f.Restored {
		m.log.Info("comparing the restored store with Kubernetes", "statuses_are_newer", r.overrules)
	}
	if r.overrules {
		if err := runRestoreStep(ctx, r.correct); err != nil {
			return err
		}
	}
	phases := r.grantPhases()
	if len(slices.Concat(phases...)) > 0 {
		m.log.Info("taking back the MACs and addresses that Kubernetes shows")
		phases = slices.Insert(phases, 0, r.preparingSteps())
	}
	// Allowed addresses are in no record, so VMs that had a port get them before anything is allocated.
	phases = append(phases, r.routeSteps(), stepsFor(m, slices.Concat(r.vmsToRestore(true), r.vmsToRestore(false))))
	if f.Restored {
		// The switches wait for whole objects. Twice, because networks, groups and Services also read later kinds.
		phases = append(phases, slices.Repeat(r.requestPhases(), 2)...)
	}
	return runPhases(ctx, phases...)
}

func readRecords(m *mirror) record.Records {
	out := record.Records{Objects: map[team.Ref]team.Shown{}, Ports: map[record.Interface]record.Port{}}
	translator := m.teams.translator()
	for _, k := range append(slices.Collect(maps.Values(teamKinds)), portViews) {
		for _, o := range m.objects[k].in("") {
			if o.written.After(out.Written) {
				out.Written = o.written
			}
			if o.spec != nil {
				out.Objects[o.spec.Ref] = translator.ReadShown(o.spec, o.rawStatus, m.shownPort(o, o.Name))
			}
		}
	}
	for _, o := range m.objects[portViews].in("") {
		vm := m.vmAt(portViewSource(o))
		if vm == nil {
			continue
		}
		if shown := m.shownPort(vm, o.Name); shown.Interface != "" {
			key := record.Interface{Namespace: vm.Namespace, VM: vm.Name, Name: shown.Interface}
			out.Ports[key] = record.Port{PortStatus: shown, NetworkID: translator.NetworkOf(vm.Namespace, shown)}
		}
	}
	return out
}

// correct takes outdated values from the stored objects.
func (r restorer) correct(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, w := range r.records.Corrections(r.db.Snapshot().View) {
		group.Go(func() error { return r.put(ctx, w) })
	}
	return group.Wait()
}

// grantPhases store the objects with the values of their records.
func (r restorer) grantPhases() [][]restoreStep {
	all := func(team.Shown) bool { return true }
	services := r.objectSteps(team.KindService, all)
	return [][]restoreStep{
		r.objectSteps(team.KindProviderNetwork, all),
		r.objectSteps(team.KindNetwork, func(s team.Shown) bool { return s.HasIPv6 }),
		r.objectSteps(team.KindNetwork, func(s team.Shown) bool { return !s.HasIPv6 }), // whose cidr6 may have been refused
		r.portSteps(true),
		r.portSteps(false),
		r.objectSteps(team.KindRouter, all),
		services,
		services, // a shared address needs the VIP to be stored
		r.objectSteps(team.KindFloatingIP, func(s team.Shown) bool { return s.Attached }),
		r.objectSteps(team.KindFloatingIP, func(s team.Shown) bool { return !s.Attached }),
	}
}

// routeSteps give the routers their prefixes. Meanwhile Watcher.RouteReserved keeps the decider from granting any.
func (r restorer) routeSteps() (steps []restoreStep) {
	decider, ok := r.store.(leaderStore)
	for ref, shown := range r.records.Objects {
		if !ok || len(shown.Routed) == 0 {
			continue
		}
		steps = append(steps, func(ctx context.Context) error {
			decisions := record.Routed(r.db.Snapshot().View, ref.ID(), shown.Routed, r.overrules)
			if len(decisions) == 0 {
				return nil
			}
			revision, err := decider.Decide(ctx, r.term, decisions)
			if err != nil {
				return err
			}
			return r.db.WaitRevision(ctx, revision)
		})
	}
	return steps
}

// requestPhases reconcile all that is stored or specified, a kind at a time.
func (r restorer) requestPhases() (phases [][]restoreStep) {
	all := r.teams.listed(nodes)
	for _, k := range kinds {
		if k.makes == "" {
			continue
		}
		for _, o := range r.objects[k].in("") {
			all = append(all, o.subjects()...)
		}
		for o := range r.db.Snapshot().Objects(k.makes) {
			all = append(all, subjectOf(o))
		}
	}
	byKind := map[model.Kind][]subject{}
	for _, x := range dedup.List(all) {
		byKind[x.kind] = append(byKind[x.kind], x)
	}
	for _, kind := range []model.Kind{
		model.KindNode, model.KindNetwork, model.Kind(team.KindProviderNetwork), model.Kind(team.KindNetwork),
		model.KindSecurityGroup, model.Kind(team.KindSecurityGroup), model.KindPort, model.KindRouter, model.Kind(team.KindRouter),
		model.KindLoadBalancer, model.Kind(team.KindService), model.KindFloatingIP, model.Kind(team.KindFloatingIP),
	} {
		phases = append(phases, stepsFor(r.mirror, byKind[kind]))
	}
	return phases
}

// stepsFor returns the ordinary reconciliation of subjects.
func stepsFor(m *mirror, subjects []subject) (steps []restoreStep) {
	for _, x := range subjects {
		steps = append(steps, func(ctx context.Context) error { return m.look(ctx, x) })
	}
	return steps
}

// runPhases runs the steps of each phase together. A phase needs what the earlier ones have stored.
func runPhases(ctx context.Context, phases ...[]restoreStep) error {
	for _, steps := range phases {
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
		steps = append(steps, stepsFor(m, o.subjects())...)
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

// vmsToRestore returns the running or the stopped VMs that show a port which is not stored.
func (r restorer) vmsToRestore(running bool) (out []subject) {
	for _, key := range r.objects[portViews].ListIndexFuncValues(bySource) {
		vm := r.vmAt(key)
		if vm == nil || vm.isStarted() != running {
			continue
		}
		stored := r.portsOf(vm)
		if slices.ContainsFunc(r.objects[portViews].by(bySource, key), func(view *object) bool {
			isStored := slices.ContainsFunc(stored, func(p *model.Port) bool { return portViewName(vm.Name, p.Origin.Part) == view.Name })
			return !isStored && r.shownPort(vm, view.Name).Interface != ""
		}) {
			out = append(out, subject{model.KindPort, key})
		}
	}
	return out
}

func (r restorer) portSteps(running bool) (steps []restoreStep) {
	for _, vm := range r.vmsToRestore(running) {
		steps = append(steps, func(ctx context.Context) error { return r.restorePorts(ctx, vm.key) })
	}
	return steps
}

// restorePorts is lookAtPorts, but writes only the ports that are shown and not stored.
func (m *mirror) restorePorts(ctx context.Context, key string) error {
	return m.reconcileVM(ctx, key, func(ctx context.Context, r *portRequest) error {
		shown := m.shownPort(r.vm, portViewName(r.vm.Name, r.name))
		if r.old != nil || shown.Network == "" {
			return nil
		}
		if !shown.IsIn(r.vm.Namespace, r.attachment.network) && !returnToNetwork(m, r, shown) {
			return nil
		}
		r.restoring = true
		r.former.Network = r.attachment.network
		r.former.Address = shown.Address()
		r.grantedMACs = shown.AllowedMACs
		if !shown.MAC.IsZero() { // releases up to v0.5.0 show none for a stopped VM
			r.former.MAC = shown.MAC
			r.former.MACRequested = false
			if !r.mac.IsZero() {
				r.mac = shown.MAC // the requested one may have been refused
			}
		}
		return m.port(ctx, r)
	})
}

// returnToNetwork undoes a change of networkName that has not taken effect yet, if the VM may still use the former network.
func returnToNetwork(m *mirror, r *portRequest, shown team.PortStatus) bool {
	p := &model.Port{MAC: shown.MAC, NetworkID: m.teams.translator().NetworkOf(r.vm.Namespace, shown), InterfaceIDs: r.ids}
	p.Origin.Part = r.name
	former := m.formerInterface(r.vm, p)
	a, err := m.attach(r.vm, former, nil)
	if err != nil || !shown.IsIn(r.vm.Namespace, a.network) {
		return false
	}
	r.vmInterface = former
	r.attachment = a
	return true
}

func (r restorer) objectSteps(k team.Kind, selects func(team.Shown) bool) (steps []restoreStep) {
	for _, o := range r.objects[teamKinds[k]].in("") {
		if o.spec == nil {
			continue
		}
		shown := r.records.Objects[o.spec.Ref]
		stored, isStored := team.Allocated{}.WithStored(r.db.Snapshot().View, o.spec.Ref)
		if !shown.IsZero() && selects(shown) && (r.fromBackup || !isStored || len(stored.Claims()) < len(shown.Claims())) {
			steps = append(steps, func(ctx context.Context) error { return r.teams.restoreObject(ctx, o, shown) })
		}
	}
	return steps
}

// restoreObject stores an object with the values that it has or shows, whatever its spec requests: that may have been refused.
func (t *teams) restoreObject(ctx context.Context, o *object, shown team.Shown) error {
	source := *o.spec
	source.Allocated = shown.Allocated
	translator := t.translator()
	result := translator.Translate(&source)
	for _, key := range source.Keys() {
		old := translator.DB.Get(key.Kind, key.ID)
		next := result.Objects[key]
		value, ok := shown.For(next)
		if stored := team.ClaimOf(old); stored.HasValue() {
			if stored.Network != team.ClaimOf(next).Network {
				continue
			}
			value = stored
			ok = true
		}
		if ok {
			err := t.allocateWith(ctx, old, t.withIdentity(o, translator.WithGrant(next, value), shown), store.Allocation{Restoring: true})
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
		if next != nil {
			if err := t.allocate(ctx, old, t.withIdentity(o, next, shown)); err != nil {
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
