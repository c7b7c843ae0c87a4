package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/team"
)

// The kinds of teams. Package team translates them.
var (
	teamKinds = map[team.Kind]*kind{
		team.KindProviderNetwork: teamKind(team.KindProviderNetwork, teamResource("providernetworks")),
		team.KindNetwork:         teamKind(team.KindNetwork, teamResource("networks")),
		team.KindRouter:          teamKind(team.KindRouter, teamResource("routers")),
		team.KindFloatingIP:      teamKind(team.KindFloatingIP, teamResource("floatingips")),
		team.KindSecurityGroup:   teamKind(team.KindSecurityGroup, teamResource("securitygroups")),
		team.KindService:         teamKind(team.KindService, resource("", "services")),
	}
	namespaceKind = &kind{name: "Namespace", resource: resource("", "namespaces"), parse: func(*object, []byte) error { return nil }}
)

func teamResource(plural string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: team.Group, Version: team.Version, Resource: plural}
}

func teamKind(k team.Kind, resource schema.GroupVersionResource) *kind {
	return &kind{name: string(k), resource: resource, reports: true, parse: func(o *object, raw []byte) error {
		parsed, err := team.Parse(k, raw)
		if parsed == nil {
			return err
		}
		parsed.Allocated = o.allocated
		if spec, ok := parsed.Spec.(*team.ServiceSpec); k == team.KindService && (!ok || !spec.IsServed(false)) {
			o.keepOrdinary(parsed, spec)
			return nil
		}
		o.spec = parsed
		return parsed.Err
	}}
}

// teamObject returns what package team has parsed of an object. It is nil for nil and for other objects.
func teamObject(o *object) *team.Object {
	if o == nil {
		return nil
	}
	return o.spec
}

// allocator stores an object with the segment id, MAC or address that it lacks. *store.Store implements it.
type allocator interface {
	AllocateWith(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error)
	PutWith(ctx context.Context, t store.Term, changes []store.Write, a store.Allocation) (int64, error)
}

// teams reconciles the kinds of kvnet.io and Services. Their objects depend on each other, so no pure function of one
// object can translate them.
type teams struct {
	*mirror

	mu       sync.Mutex
	outcomes map[team.Ref]*outcome

	waiters *addressWaiters
	history claimHistory

	reservations   *reservation.Table
	routesReleased chan<- struct{}
}

func newTeams(m *mirror) *teams {
	return &teams{mirror: m, outcomes: map[team.Ref]*outcome{}, waiters: newAddressWaiters(), history: claimHistory{held: map[objectPath]heldClaims{}},
		reservations: newReservations(m)}
}

func (t *teams) translator() team.Translator {
	return team.Translator{Cluster: teamCluster{t.mirror}, DB: t.db.Snapshot().View, ServersBefore: t.serversBefore}
}

// teamCluster implements team.Cluster with the informers' caches.
type teamCluster struct{ *mirror }

func (c teamCluster) object(ref team.Ref) *object {
	return c.objects[teamKinds[ref.Kind]].at(teamSubject(ref).key)
}

func (c teamCluster) Get(ref team.Ref) *team.Object { return teamObject(c.object(ref)) }

func (c teamCluster) List(k team.Kind, namespace string) (out []*team.Object) {
	for _, o := range c.objects[teamKinds[k]].in(namespace) {
		if parsed := teamObject(o); parsed != nil {
			out = append(out, parsed)
		}
	}
	return out
}

func (c teamCluster) NamespaceLabels(name string) (map[string]string, bool) {
	if o := c.objects[namespaceKind].at(name); o != nil {
		return o.Labels, true
	}
	return nil, false
}

func (c teamCluster) Namespaces() []string { return c.objects[namespaceKind].ListKeys() }

func (c teamCluster) VMs(namespace string) (out []team.VM) {
	for _, o := range c.vmsIn(namespace) {
		if o.vm != nil {
			vm := teamVM(o)
			if !o.vm.ignores(team.UncoveredInterface) {
				vm.Uncovered = c.interfacesOutside(o.vm, isGenerated)
			}
			out = append(out, vm)
		}
	}
	return out
}

func (c teamCluster) VMsListed() bool { return c.teams.known(machines, instances) }

func teamVM(o *object) team.VM {
	out := team.VM{Name: o.Name, Instance: o.vm.uid, Labels: o.vm.labels, Ready: o.vm.ready, GraceUntil: o.vm.graceUntil(time.Now())}
	for _, i := range o.vm.interfaces {
		out.Networks = append(out.Networks, i.definition())
		if i.down {
			out.Down = append(out.Down, i.name)
		}
	}
	return out
}

// in returns the objects of a namespace, or all for the empty one.
func (s *objects) in(namespace string) (out []*object) {
	if namespace != "" {
		return s.by(byNamespace, namespace)
	}
	for _, x := range s.List() {
		out = append(out, x.(*object))
	}
	return out
}

func teamSubject(ref team.Ref) subject {
	if ref.Namespace == "" {
		return subject{model.Kind(ref.Kind), ref.Name}
	}
	return subject{model.Kind(ref.Kind), ref.ID()}
}

// teamRef is the inverse of teamSubject.
func teamRef(s subject) team.Ref {
	if namespace, name, ok := strings.Cut(s.key, "/"); ok {
		return team.Ref{Kind: team.Kind(s.kind), Namespace: namespace, Name: name}
	}
	return team.Ref{Kind: team.Kind(s.kind), Name: s.key}
}

// known reports whether each of the kinds has been listed, or is absent.
func (t *teams) known(list ...*kind) bool {
	return !slices.ContainsFunc(list, func(k *kind) bool { return !t.objects[k].synced() && !t.objects[k].absent() })
}

// canTranslate reports whether everything has been listed that the translation of a kind reads.
func (t *teams) canTranslate(k team.Kind) bool {
	return t.objects[teamKinds[k]].synced() && t.known(namespaceKind, teamKinds[team.KindProviderNetwork], teamKinds[team.KindRouter]) &&
		(k != team.KindService || t.known(machines, instances)) && (k != team.KindProviderNetwork || t.known(nodes))
}

// look reconciles a subject whose kind is not one of the model. An error is retried.
func (t *teams) look(ctx context.Context, s subject) error {
	ref := teamRef(s)
	if s.kind == definitionKind {
		return t.lookAtDefinition(ctx, ref.Namespace, ref.Name)
	}
	if teamKinds[ref.Kind] == nil || !t.canTranslate(ref.Kind) {
		return nil // listed queues it again
	}
	o := teamCluster{t.mirror}.object(ref)
	source := teamObject(o)
	if source == nil {
		t.record(ref, nil, awaited{})
		if ref.Kind == team.KindProviderNetwork {
			return t.removeProvider(ctx, ref)
		}
		return t.remove(ctx, ref)
	}
	translator := t.translator()
	result := translator.Translate(source)
	if result.Unclaimed {
		t.record(ref, nil, awaited{})
		return nil
	}
	starved, err := t.apply(ctx, translator, o, &result)
	if err != nil {
		return &refusal{o, err}
	}
	if ref.Kind == team.KindProviderNetwork && t.db.Snapshot().Network(ref.ID()) != nil {
		if result.Expires, err = t.reservations.Returned(ctx, ref.ID(), time.Now()); err != nil {
			return err
		}
		notify(t.routesReleased)
	}
	t.record(ref, &outcome{source.UID, source.Generation, result.Problems, result.Warnings, result.Exposure, result.Expires}, starved)
	var errs []error
	for _, p := range result.Problems {
		if !p.Code.Waits() && source.Err == nil { // those get their events elsewhere
			errs = append(errs, &refusal{o, p})
		}
	}
	for _, w := range result.Warnings {
		errs = append(errs, &refusal{o, transient{errors.New(w)}})
	}
	return errors.Join(errs...)
}

// apply writes a translation, and adds to its problems what could not be allocated. starved is the
// address that it waits for.
func (t *teams) apply(ctx context.Context, from team.Translator, o *object, r *team.Result) (starved awaited, err error) {
	if r.Keep {
		return starved, nil
	}
	for _, key := range o.spec.Keys() {
		// The version that the translation saw: a write fails if there is a later one.
		old, next := from.DB.Get(key.Kind, key.ID), r.Objects[key]
		err := t.allocateAsBefore(ctx, o, old, next)
		if refused := (*store.AllocationError)(nil); errors.As(err, &refused) {
			code := model.CodeAddressUnavailable
			if refused.Exhausted {
				code = model.CodePoolExhausted
			}
			r.Problems = slices.Insert(r.Problems, 0, &model.Problem{Code: code, Message: refused.Reason})
			if starved, err = awaitedBy(from.DB, next, refused), nil; r.Fallbacks[key] != nil {
				err = t.allocate(ctx, old, r.Fallbacks[key])
			}
		}
		if err != nil {
			return starved, err
		}
	}
	return starved, nil
}

// allocate is write for an object that may lack what the store allocates.
func (t *teams) allocate(ctx context.Context, old, next model.Object) error {
	return t.allocateWith(ctx, old, next, t.allocationFor(next))
}

func (t *teams) allocateWith(ctx context.Context, old, next model.Object, how store.Allocation) error {
	if next == nil || same(old, next) {
		return t.write(ctx, old, next)
	}
	a, ok := t.store.(allocator)
	if !ok {
		return fmt.Errorf("the store %T cannot allocate", t.store)
	}
	how.Granted = func(namespace string) bool { return t.translator().MayUsePoolOf(next, namespace) }
	ctx = store.WithWarnings(ctx, func(text string) { t.warnOfAllocation(next, text) })
	revision, err := a.AllocateWith(ctx, t.term, store.Write{Old: old, New: next}, how)
	if err != nil {
		return err
	}
	return t.db.WaitRevision(ctx, revision)
}

// warnOfAllocation writes an event for the object that a stored one comes from.
func (t *teams) warnOfAllocation(stored model.Object, text string) {
	ref, ok := team.RefOf(team.Key{Kind: stored.Kind(), ID: stored.Key()})
	if !ok {
		return
	}
	if o := t.objects[teamKinds[ref.Kind]].at(ref.ID()); o != nil {
		t.events.Add(o.event(string(model.CodeConflict), text))
	}
}

// remove deletes what is stored for an object that is gone.
func (t *teams) remove(ctx context.Context, ref team.Ref) error {
	db := t.db.Snapshot()
	var writes []store.Write
	for _, key := range ref.Keys() {
		if o := db.Get(key.Kind, key.ID); ref.Owns(o) {
			writes = append(writes, store.Write{Old: o})
		}
	}
	if len(writes) == 0 {
		return nil
	}
	if err := t.definitions.defined(ctx, teamKinds[ref.Kind]); err != nil {
		return fmt.Errorf("is kept: %w", err)
	}
	if n := db.Network(ref.ID()); ref.Kind == team.KindProviderNetwork && n != nil {
		switch err := t.reservations.Reserve(ctx, db.View, n); {
		case errors.Is(err, store.ErrUnavailable), errors.Is(err, store.ErrNotLeader):
			return err
		case err != nil: // a full store must still accept deletions
			t.log.Warn("only this leader knows who had the addresses of a deleted network", "network", n.ID, "error", err)
		}
	}
	if ref.Kind == team.KindRouter { // the store deletes no router that is in use
		for f := range db.FloatingIPsByRouter(ref.ID()) {
			if isTeams(f) {
				if err := t.write(ctx, f, team.Detached(f)); err != nil {
					return err
				}
			}
		}
	}
	return t.put(ctx, writes...)
}

// attach resolves an interface of a VM, and reports whether a team defines its network. After an error the
// interface gets no new port, and loses its port if the error wraps errDenied.
func (t *teams) attach(vm *object, i vmInterface) (attachment, bool, error) {
	definition := t.objects[networkDefinitions].at(i.definition())
	if definition != nil && !isGenerated(definition) {
		return attachment{}, false, nil
	}
	translator := t.translator()
	ref, n := translator.Resolve(i.namespace, i.network)
	if n == nil && ref.Kind == team.KindProviderNetwork && definition == nil {
		return attachment{}, false, nil
	}
	if !t.canAttach() {
		return attachment{}, true, errUnsynced
	}
	if n == nil {
		return attachment{}, true, transient{fmt.Errorf("%w: Network %s does not exist or is not ready", errDenied, i.definition())}
	}
	a := attachment{network: n.ID, owner: ref.Namespace}
	groups, problem := translator.Attach(vm.Namespace, teamVM(vm), ref, t.portIn(n.ID, vm, i))
	a.groups, a.notes = groups.IDs, groups.Refused
	switch {
	case problem == nil && ref.Kind == team.KindProviderNetwork && i.namespace != vm.Namespace:
		// The other namespace could redirect the VM with a Network of that name.
		return a, true, fmt.Errorf("%w: write networkName %s, without a namespace, for %s; a tool that needs one must name %s/%s", errDenied, i.network, ref, vm.Namespace, i.network)
	case problem == nil:
		return a, true, nil
	case ref.Kind == team.KindProviderNetwork && definition == nil && translator.DB.Network(i.network) != nil:
		return attachment{}, false, nil // the name is that of an ONOS-style network too
	case problem.Code.Waits():
		return a, true, transient{problem}
	}
	return a, true, fmt.Errorf("%w: %w", errDenied, problem)
}

// canAttach reports whether everything has been listed that decides the access and the groups of a port.
func (t *teams) canAttach() bool {
	return t.known(namespaceKind, teamKinds[team.KindNetwork], teamKinds[team.KindProviderNetwork]) &&
		t.objects[teamKinds[team.KindSecurityGroup]].synced()
}

// updateAccess applies selectors to the stored ports of a VM whose own wishes were refused. Asking for a MAC that is
// taken, or for a network that is full, must not preserve access or groups.
func (t *teams) updateAccess(ctx context.Context, key string) error {
	if !t.canAttach() {
		return nil
	}
	var errs []error
	_, ports := t.portScope(key)
	for _, p := range ports {
		network, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: p.NetworkID})
		vm, translator := t.vmOf(p), t.translator()
		if !ok || vm == nil || vm.vm == nil || !network.Owns(translator.DB.Get(model.KindNetwork, p.NetworkID)) {
			continue
		}
		if p.Addressless() && !translator.DB.Network(p.NetworkID).ExternalIPv4 {
			errs = append(errs, t.write(ctx, p, nil)) // it could go on using any address
		} else if groups, problem := translator.Attach(vm.Namespace, teamVM(vm), network, p); problem == nil {
			next := *p
			next.SecurityGroups = groups.IDs
			errs = append(errs, t.write(ctx, p, &next))
		} else if problem.Code == model.CodeNotAllowed {
			errs = append(errs, t.write(ctx, p, nil))
		}
	}
	return errors.Join(errs...)
}

// portIn returns a stored port of a VM in a network, or nil.
func (t *teams) portIn(network string, vm *object, i vmInterface) *model.Port {
	if p := t.db.Snapshot().Port(i.mac); p != nil && p.NetworkID == network && p.Origin.UID == string(vm.UID) {
		return p // without reading the ports of all VMs of that name
	}
	for _, p := range t.portsOf(vm) {
		if p.NetworkID == network {
			return p
		}
	}
	return nil
}
