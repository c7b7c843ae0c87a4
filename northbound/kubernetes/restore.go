package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cluster/store"
	"kvnet/internal/dedup"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/record"
	"kvnet/northbound/kubernetes/internal/source"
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
	if err := s.restorer().prepare(ctx); err != nil {
		return err
	}
	s.openGate()
	s.prepared()
	return nil
}

// restoreStep writes one object.
type restoreStep func(context.Context) error

// restorer runs one comparison of the store with Kubernetes.
type restorer struct {
	inputs *source.Inputs
	writer *writer
	ports  *portReconciler
	log    *slog.Logger
	// reconcile is the ordinary reconciliation of a subject.
	reconcile func(context.Context, subject) error
	// writers is how many steps run at once.
	writers int

	records record.Records
	// fromBackup says that stored objects may have outdated specs, and overrules that the records are newer than they.
	fromBackup, overrules bool
}

func (s *session) restorer() restorer {
	return restorer{inputs: s.inputs, writer: s.writer, ports: s.ports, log: s.log, writers: workers, reconcile: func(ctx context.Context, x subject) error {
		defer s.add(x) // a worker reports its findings
		return s.reconcile(ctx, x)
	}}
}

func (r restorer) restore(ctx context.Context, f store.Freshness) error {
	in := r.inputs.Latest()
	r.records = readRecords(in)
	r.fromBackup = f.Restored
	r.overrules = f.Restored && r.records.NewerThan(f.BackupTime)
	if f.Restored {
		r.log.Info("comparing the restored store with Kubernetes", "statuses_are_newer", r.overrules)
	}
	if r.overrules {
		if err := runRestoreStep(ctx, r.correct); err != nil {
			return err
		}
	}
	phases := r.grantPhases()
	if len(phases) > 0 {
		r.log.Info("taking back the MACs and addresses that Kubernetes shows")
		phases = slices.Insert(phases, 0, r.preparingSteps())
	}
	// Allowed addresses are in no record, so VMs that had a port get them before anything is allocated.
	phases = append(phases, r.routeSteps(), r.stepsFor(slices.Concat(r.vmsToRestore(true), r.vmsToRestore(false))))
	if f.Restored {
		// The switches wait for whole objects. Twice, because networks, groups and Services also read later kinds.
		phases = append(phases, slices.Repeat(r.requestPhases(), 2)...)
	}
	if r.overrules {
		phases = append(phases, []restoreStep{r.decisionStep(r.records.Conntrack)})
	}
	return r.runPhases(ctx, slices.Concat(r.policyPhases(), phases)...)
}

func readRecords(in source.Input) record.Records {
	out := record.Records{Objects: map[team.Ref]team.Shown{}, Ports: map[record.Interface]record.Port{}}
	translator := in.Translator()
	for _, k := range append(slices.Collect(maps.Values(source.TeamKinds)), source.PortViews) {
		for _, o := range in.All(k) {
			if o.Written.After(out.Written) {
				out.Written = o.Written
			}
			if o.Spec != nil {
				out.Objects[o.Spec.Ref] = translator.ReadShown(o.Spec, o.RawStatus, in.ShownPort(o, o.Name))
			}
		}
	}
	for _, o := range in.All(source.PortViews) {
		vm := in.VMShownBy(o)
		if vm == nil {
			continue
		}
		if shown := in.ShownPort(vm, o.Name); shown.Interface != "" {
			key := record.Interface{Namespace: vm.Namespace, VM: vm.VMName(), Name: shown.Interface}
			out.Ports[key] = record.Port{PortStatus: shown, NetworkID: translator.NetworkOf(vm.Namespace, shown)}
		}
	}
	return out
}

// correct takes outdated values from the stored objects.
func (r restorer) correct(ctx context.Context) error {
	in := r.inputs.Latest()
	var group errgroup.Group
	group.SetLimit(r.writers)
	for _, w := range r.records.Corrections(in.DB.View) {
		group.Go(func() error { return r.writer.put(ctx, w) })
	}
	return group.Wait()
}

// grantPhases store the objects with the values of their records. There are none if the store lacks nothing.
func (r restorer) grantPhases() [][]restoreStep {
	all := func(team.Shown) bool { return true }
	providers := [][]restoreStep{r.objectSteps(team.KindProviderNetwork, all)}
	networks := [][]restoreStep{
		r.objectSteps(team.KindNetwork, func(s team.Shown) bool { return s.HasIPv6 }),
		r.objectSteps(team.KindNetwork, func(s team.Shown) bool { return !s.HasIPv6 }), // whose cidr6 may have been refused
	}
	services := r.objectSteps(team.KindService, all)
	holders := [][]restoreStep{
		r.portSteps(true),
		r.portSteps(false),
		r.objectSteps(team.KindRouter, all),
		services,
		services, // a shared address needs the VIP to be stored
		r.objectSteps(team.KindFloatingIP, func(s team.Shown) bool { return s.Attached }),
		r.objectSteps(team.KindFloatingIP, func(s team.Shown) bool { return !s.Attached }),
	}
	if len(slices.Concat(slices.Concat(providers, networks, holders)...)) == 0 {
		return nil
	}
	providers = append(providers, r.stepsWithoutStatus(team.KindProviderNetwork))
	networks = append(networks, r.stepsWithoutStatus(team.KindNetwork))
	return slices.Concat(providers, networks, holders)
}

// stepsWithoutStatus store the networks of a kind that have no status yet. Other objects may already show addresses of
// such a network, and can take those back only once it is stored.
func (r restorer) stepsWithoutStatus(k team.Kind) []restoreStep {
	var subjects []subject
	for _, o := range r.inputs.Latest().All(source.TeamKinds[k]) {
		if o.Spec != nil && r.records.Objects[o.Spec.Ref].IsZero() {
			subjects = append(subjects, teamSubject(o.Spec.Ref))
		}
	}
	return r.stepsFor(subjects)
}

// routeSteps give the routers their prefixes. Meanwhile Watcher.RouteReserved keeps the decider from granting any.
func (r restorer) routeSteps() (steps []restoreStep) {
	byID := func(a, b team.Ref) int { return cmp.Compare(a.ID(), b.ID()) }
	for _, ref := range slices.SortedFunc(maps.Keys(r.records.Objects), byID) {
		if shown := r.records.Objects[ref]; len(shown.Routed) > 0 {
			steps = append(steps, r.decisionStep(func(db state.View) []store.Decision { return record.Routed(db, ref.ID(), shown.Routed, r.overrules) }))
		}
	}
	return steps
}

// decisionStep writes statuses that are otherwise the decider's.
func (r restorer) decisionStep(decide func(state.View) []store.Decision) restoreStep {
	return func(ctx context.Context) error {
		decisions := decide(r.inputs.DB.Snapshot().View)
		if len(decisions) == 0 {
			return nil
		}
		revision, err := r.writer.store.Decide(ctx, r.writer.term, decisions)
		if err != nil {
			return err
		}
		return r.inputs.DB.WaitRevision(ctx, revision)
	}
}

// requestPhases reconcile all that is stored or specified, a kind at a time.
func (r restorer) requestPhases() (phases [][]restoreStep) {
	in := r.inputs.Latest()
	all := []subject{teamSubject(defaultEgress)}
	for _, k := range source.Kinds {
		for _, o := range in.All(k) {
			all = append(all, storeSubjects(o)...)
		}
	}
	for _, kind := range model.WantedKinds {
		for o := range in.DB.Objects(kind) {
			all = append(all, subjectsOfStored(o)...)
		}
	}
	byKind := map[model.Kind][]subject{}
	for _, x := range dedup.List(all) {
		byKind[x.kind] = append(byKind[x.kind], x)
	}
	for _, kind := range []model.Kind{
		model.Kind(team.KindFirewallPolicy), model.KindNode, model.KindNetwork, model.Kind(team.KindProviderNetwork), model.Kind(team.KindNetwork),
		model.KindSecurityGroup, model.Kind(team.KindSecurityGroup), model.KindPort, model.KindRouter, model.Kind(team.KindRouter),
		model.KindLoadBalancer, model.Kind(team.KindService), model.KindFloatingIP, model.Kind(team.KindFloatingIP),
	} {
		phases = append(phases, r.stepsFor(byKind[kind]))
	}
	return phases
}

// stepsFor returns the ordinary reconciliation of subjects.
func (r restorer) stepsFor(subjects []subject) (steps []restoreStep) {
	for _, x := range subjects {
		steps = append(steps, func(ctx context.Context) error { return r.reconcile(ctx, x) })
	}
	return steps
}

// runPhases runs the steps of each phase together. A phase needs what the earlier ones have stored.
func (r restorer) runPhases(ctx context.Context, phases ...[]restoreStep) error {
	for _, steps := range phases {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(r.writers)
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
func (r restorer) preparingSteps() (steps []restoreStep) {
	in := r.inputs.Latest()
	for _, o := range in.All(source.NetworkDefinitions) {
		steps = append(steps, r.stepsFor(storeSubjects(o))...)
	}
	db := in.DB
	for p := range db.Ports() {
		if p.Origin != (model.Origin{}) && !in.HasVM(p.Origin) {
			steps = append(steps, func(ctx context.Context) error { return r.ports.restore(ctx, p.QualifiedVMName()) })
		}
	}
	for _, kind := range []model.Kind{model.KindFloatingIP, model.KindLoadBalancer, model.KindRouter, model.KindNetwork} {
		for _, id := range db.Keys(kind) {
			ref, ok := team.RefOf(team.Key{Kind: kind, ID: id})
			if ok && canTranslate(in, ref.Kind) && source.TeamObject(in.Team(ref)) == nil {
				steps = append(steps, func(ctx context.Context) error { return r.reconcile(ctx, teamSubject(ref)) })
			}
		}
	}
	return steps
}

// vmsToRestore returns the running or the stopped VMs that show a port which is not stored.
func (r restorer) vmsToRestore(running bool) (out []subject) {
	in := r.inputs.Latest()
	for _, view := range in.All(source.PortViews) {
		vm := in.VMShownBy(view)
		if vm == nil || vm.IsStarted() != running {
			continue
		}
		isStored := slices.ContainsFunc(in.PortsOf(vm), func(p *model.Port) bool { return source.PortViewName(vm.Name, p.Origin.Part) == view.Name })
		if !isStored && in.ShownPort(vm, view.Name).Interface != "" {
			out = append(out, subject{model.KindPort, vm.Path()})
		}
	}
	return dedup.List(out)
}

func (r restorer) portSteps(running bool) (steps []restoreStep) {
	for _, vm := range r.vmsToRestore(running) {
		steps = append(steps, func(ctx context.Context) error { return r.ports.restore(ctx, vm.key) })
	}
	return steps
}

func (r restorer) objectSteps(k team.Kind, selects func(team.Shown) bool) (steps []restoreStep) {
	in := r.inputs.Latest()
	for _, o := range in.All(source.TeamKinds[k]) {
		if o.Spec == nil {
			continue
		}
		shown := r.records.Objects[o.Spec.Ref]
		stored, isStored := team.Allocated{}.WithStored(in.DB.View, o.Spec.Ref)
		if !shown.IsZero() && selects(shown) && (r.fromBackup || !isStored || len(stored.Claims()) < len(shown.Claims())) {
			steps = append(steps, func(ctx context.Context) error { return r.restoreObject(ctx, o, shown) })
		}
	}
	return steps
}

// restoreObject stores an object with the values that it has or shows, whatever its spec requests: that may have been refused.
func (r restorer) restoreObject(ctx context.Context, o *source.Object, shown team.Shown) error {
	in := r.inputs.Latest()
	spec := *o.Spec
	spec.Allocated = shown.Allocated
	translator := in.Translator()
	translator.PlainNetworks = true // Its status shows that it was admitted.
	result := translator.Translate(&spec)
	for _, key := range spec.Keys() {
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
			err := r.writer.allocateWith(ctx, old, r.withIdentity(o, translator.WithGrant(next, value), shown), store.Allocation{Restoring: true})
			if err == nil {
				continue
			}
			if !errors.As(err, new(*store.AllocationError)) {
				return err
			}
			r.writer.reportLost(o, value.String(), err)
		}
		if team.ClaimOf(next).Network != "" { // it gets a new value later
			next = result.Fallbacks[key]
		}
		if next != nil {
			if err := r.writer.allocate(ctx, old, r.withIdentity(o, next, shown)); err != nil {
				return err
			}
		}
	}
	return nil
}

// withIdentity gives a new network its segment, and a new router its MAC. The switches still forward by those.
func (r restorer) withIdentity(o *source.Object, next model.Object, shown team.Shown) model.Object {
	in := r.inputs.Latest()
	inUse := errors.New("it is in use")
	db := in.DB
	switch next := next.(type) {
	case *model.Network:
		switch {
		case next.SegmentID != "" || shown.Segment == 0:
		case db.NetworkBySegment(shown.Segment) != nil:
			r.writer.reportLost(o, fmt.Sprint("segment ", shown.Segment), inUse)
		default:
			next.SegmentID = fmt.Sprint(shown.Segment)
		}
	case *model.Router:
		switch {
		case !next.MAC.IsZero():
		case db.HolderOfMAC(shown.RouterMAC) != nil:
			r.writer.reportLost(o, "MAC "+shown.RouterMAC.String(), inUse)
		default:
			next.MAC = shown.RouterMAC
		}
	}
	return next
}
