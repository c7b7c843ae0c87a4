package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/reserved"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/queue"
)

// How many subjects are reconciled at the same time: in all, and of one namespace. The store batches
// concurrent writes.
const (
	workers          = 48
	namespaceWorkers = 16
)

// The same for generated NetworkAttachmentDefinitions and views. They have workers of their own, because a write to the
// API server can hang.
const (
	definitionWorkers          = 32
	namespaceDefinitionWorkers = 2
)

// session is the work for one API server: informers and the state say what is to be looked at,
// and workers look at it.
type session struct {
	mirror
	roles     NodeRoles
	patience  time.Duration
	server    serverDefinitions
	waits     func() []*model.Problem
	reach     *reach
	informers map[*kind]cache.SharedIndexInformer
	gate      restoreGate
	views     *views
	// prepared is called when the gate has opened.
	prepared func()

	queue, definitionQueue *queue.Fair[subject]

	mu    sync.Mutex
	said  map[subject]failure               // what was last logged about a subject
	noted map[subject]map[noteKey]time.Time // when each event about it is due
	// touched and reconciled are what the next round of the reporter takes.
	touched    map[types.UID]*kind
	reconciled map[subject]bool
}

// failure is why a subject is not as it is wanted.
type failure struct {
	text string
	// refusals has the reason of each object.
	refusals map[types.UID]string
	// edit is the command that opens the first of them.
	edit string
}

func newSession(c Config, client dynamic.Interface, meta metadata.Interface) *session {
	server := newDefinitions(client, meta)
	s := sessionFor(mirror{
		db: c.DB, store: c.Store, term: c.Term, log: c.Logger, objects: map[*kind]*objects{},
		definitions: server, client: client, legacy: c.LegacyNamespaces, serversBefore: c.ServersBefore, ovsRunDir: c.OVSRunDir,
		defaultLoadBalancer: c.DefaultLoadBalancer,
	})
	s.roles, s.patience, s.server, s.waits = c.NodeRoles, cmp.Or(c.patience, patience), server, c.problems
	for _, k := range kinds {
		i := s.informer(k)
		s.informers[k], s.objects[k] = i, &objects{i.GetIndexer(), i.HasSynced, func() bool { return s.reach.absent(k) }}
	}
	s.teams = newTeams(&s.mirror)
	s.gate.held = map[subject]bool{}
	return s
}

// sessionFor returns a session without informers.
func sessionFor(m mirror) *session {
	m.events = kubeevent.NewWriter(m.client, m.term.Name, m.log)
	s := &session{
		mirror: m, reach: &reach{log: m.log, fault: map[*kind]string{}}, informers: map[*kind]cache.SharedIndexInformer{},
		queue: queue.NewFair[subject](namespaceWorkers), definitionQueue: queue.NewFair[subject](namespaceDefinitionWorkers),
		said: map[subject]failure{}, noted: map[subject]map[noteKey]time.Time{},
		touched: map[types.UID]*kind{}, reconciled: map[subject]bool{}, prepared: func() {},
	}
	s.views = newViews(s)
	return s
}

func (s *session) queueOf(x subject) *queue.Fair[subject] {
	if x.kind == definitionKind || x.kind == portViewKind || x.kind == providerViewKind || x.kind == allocatedKind {
		return s.definitionQueue
	}
	return s.queue
}

// run works until ctx is done. An error says that the term is no longer in force.
func (s *session) run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	changes, _ := s.db.Subscribe() // before anything is looked at, so that no change is missed
	defer changes.Close()
	var all sync.WaitGroup
	// What client-go would log is told by reach.
	silent := klog.NewContext(ctx, logr.Discard())
	for k, i := range s.informers {
		all.Go(func() { i.RunWithContext(silent) })
		all.Go(func() {
			if cache.WaitForCacheSync(ctx.Done(), i.HasSynced) {
				s.listed(k)
			}
		})
	}
	all.Go(func() {
		if err := s.restoreAndOpen(ctx); err != nil {
			stop(err)
		}
	})
	all.Go(func() { s.events.Run(ctx) })
	all.Go(func() { s.report(ctx) })
	reconcile := func(x subject) { s.reconcile(ctx, x, stop) }
	all.Go(func() { queue.Serve(ctx, s.queue, workers, reconcile) })
	all.Go(func() { queue.Serve(ctx, s.definitionQueue, definitionWorkers, reconcile) })
	s.followState(ctx, changes)
	stop(nil)
	all.Wait()
	if err := context.Cause(ctx); errors.Is(err, store.ErrNotLeader) {
		return err
	}
	return nil
}

// informer keeps the objects of a kind in memory, each as far as it is of interest.
func (s *session) informer(k *kind) cache.SharedIndexInformer {
	resource := s.client.Resource(k.resource)
	answered := func(err error) {
		was := s.reach.absent(k)
		if s.reach.answered(k, err); !was && s.reach.absent(k) {
			s.listed(k)
		}
	}
	i := cache.NewSharedIndexInformerWithOptions(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			list, err := resource.List(ctx, o)
			answered(err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			w, err := resource.Watch(context.WithValue(ctx, observerKey{}, answered), o)
			if err != nil { // only the transport knows whether a watch succeeded
				answered(err)
			}
			return w, err
		},
	}, s.client), &unstructured.Unstructured{}, cache.SharedIndexInformerOptions{Indexers: indexers, ObjectDescription: k.name})
	// None of these fails before the informer runs.
	_ = i.SetTransform(func(x any) (any, error) {
		u, ok := x.(*unstructured.Unstructured)
		if !ok {
			return x, nil
		}
		if k == nodes && len(s.roles) > 0 {
			if err := s.roles.annotate(u); err != nil {
				return nil, err
			}
		}
		raw, err := u.MarshalJSON()
		if err != nil {
			return nil, err
		}
		o, err := k.read(raw)
		if err != nil {
			return nil, err
		}
		if s.defaultLoadBalancer {
			o.serveByDefault()
		}
		o.startGrace(s.objects[k].at(o.path()), time.Now())
		return o, nil
	})
	_, _ = i.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(x any) { s.changed(nil, x) },
		UpdateFunc: s.changed,
		DeleteFunc: func(x any) {
			if last, ok := x.(cache.DeletedFinalStateUnknown); ok {
				x = last.Obj
			}
			s.changed(x, nil)
		},
	})
	return i
}

// changed has everything looked at that an object wanted or wants.
func (s *session) changed(old, now any) {
	was, _ := old.(*object)
	is, _ := now.(*object)
	if is != nil && is.complaint() != "" && (was == nil || was.complaint() != is.complaint()) {
		s.log.Warn("a Kubernetes object has a problem", "object", is.String(), "error", is.complaint())
		s.events.Add(is.event(complaintReason(is), is.complaint()))
	}
	for _, o := range []*object{was, is} {
		if o == nil {
			continue
		}
		if o.kind.reports || o.kind == nodes {
			s.mu.Lock()
			s.touched[o.UID] = o.kind
			s.mu.Unlock()
		}
		if s.add(o.subjects()...); was != is { // a resync changes nothing
			s.addDependents(o)
			if o.vm != nil {
				s.touchServices(o)
			}
		}
	}
	if was != nil && was.err != nil && was.kind.reports && was.kind.want != nil && (is == nil || is.err == nil) {
		s.listed(was.kind) // an invalid object does not name what was kept for it
	}
	s.add(s.teams.changed(was, is)...)
	s.views.objectChanged(was, is)
}

// addDependents queues what depends on an object in ways that the store does not show.
func (s *session) addDependents(o *object) {
	switch o.kind {
	case networkDefinitions:
		s.add(subject{model.KindNetwork, o.Name})
		if o.wanted != nil || o.err != nil {
			s.addVMs(byNetwork, o.Name)
		} else { // it defines no network, so it matters only to the VMs that name it
			s.addVMs(byDefinition, o.path())
		}
		s.addPorts(s.db.Snapshot().PortsByNetwork(o.Name)) // also those of invalid VMs
	case instances:
		s.add(s.migrationPeers(o)...)
		if o.vm == nil {
			return
		}
		for _, host := range o.vm.hosts() {
			if n := s.objects[nodes].at(host); n != nil && !runsVMs(n) {
				s.add(subject{model.KindNode, host}) // which may be kept for its VMs
			}
		}
	case nodes:
		s.add(subject{model.KindNode, o.Name})
	}
}

// addVMs queues the ports of the VMs that an index has under a key.
func (s *session) addVMs(index, key string) { s.add(s.teams.portsWhere(index, key, nil)...) }

func (s *session) addPorts(ports iter.Seq[*model.Port]) { s.add(portSubjects(ports)...) }

func (s *session) add(list ...subject) {
	for _, x := range list {
		s.queueOf(x).Add(x)
	}
}

// listed has everything looked at that depends on the list of a kind, which has arrived: what
// came before was not acted on, of other kinds that make the same objects neither.
func (s *session) listed(k *kind) {
	if s.views.kindListed(k); k == portViews || k == providerViews {
		return
	}
	s.add(s.teams.listed(k)...)
	if k.parse != nil {
		s.addAll(model.KindPort)
		return
	}
	s.addAll(k.makes)
	for o := range s.db.Snapshot().Objects(k.makes) {
		s.add(subjectOf(o))
	}
	if k == networkDefinitions {
		s.addAll(model.KindPort)
		s.addPorts(s.db.Snapshot().Ports())
	}
}

// addAll has everything looked at that objects of Kubernetes want to be of a kind of kvnet's.
func (s *session) addAll(makes model.Kind) {
	for _, k := range kinds {
		if k.makes != makes {
			continue
		}
		for _, x := range s.objects[k].List() {
			s.add(x.(*object).subjects()...)
		}
	}
}

// followState has looked at what others write, and what depends on it, until ctx is done.
func (s *session) followState(ctx context.Context, sub *state.Subscription) {
	for {
		_, changes, err := sub.Next(ctx)
		if err != nil {
			return
		}
		for _, c := range changes {
			s.stateChanged(c)
		}
	}
}

func (s *session) stateChanged(c model.Change) {
	s.add(s.teams.stored(c)...)
	s.views.storeChanged(c)
	if c.New != nil {
		s.addPorts(slices.Values(reserved.Ports(s.db.Snapshot().View, c.New))) // whose VMs get an event
	}
	switch c.Kind {
	case model.KindInterface:
		if old, next := model.OldNew[*model.Interface](c); old == nil && next != nil {
			s.warnPlainPod(next)
		}
		return
	case model.KindNetwork:
		for _, n := range model.Versions[*model.Network](c) {
			s.addVMs(byNetwork, n.ID) // teams.stored has queued those of a team's network
		}
		s.addRoutersWithRoutes()
	case model.KindNode:
		for _, n := range model.Versions[*model.Node](c) {
			s.addVMs(byNode, n.Hostname)
		}
	case model.KindSecurityGroup:
		if groups := model.Versions[*model.SecurityGroup](c); len(groups) == 1 { // created or deleted
			s.addPorts(s.db.Snapshot().PortsByGroup(groups[0].ID))
		}
	case model.KindPort:
		if ports := model.Versions[*model.Port](c); len(ports) == 1 && len(s.objects[networkDefinitions].by(byKey, ports[0].NetworkID)) > 0 && s.db.Snapshot().Network(ports[0].NetworkID) == nil {
			s.add(subject{model.KindNetwork, ports[0].NetworkID}) // whose name may be free now
		}
	case model.KindFloatingIP:
		for _, f := range model.Versions[*model.FloatingIP](c) {
			s.add(subject{model.KindRouter, f.RouterName}) // which may wait for its deletion
		}
	case model.KindPortStatus:
		old, next := model.OldNew[*model.PortStatus](c)
		if p := s.db.Snapshot().PortByKey(c.Key); p != nil && old.Declines(p) != next.Declines(p) {
			s.add(subjectOf(p))
			s.views.addViewOf(p)
		}
		return
	case model.KindRouter, model.KindLoadBalancer:
	default:
		return
	}
	for _, o := range model.Versions[model.Object](c) {
		s.add(subjectOf(o))
	}
}

// addRoutersWithRoutes queues the routers whose validity depends on the prefixes of networks.
func (s *session) addRoutersWithRoutes() {
	for _, x := range s.objects[routers].List() {
		o := x.(*object)
		if r, ok := o.wanted.(router); ok && len(r.Routes) > 0 {
			s.add(o.subjects()...)
		}
	}
}

// look reconciles a subject of any kind. An error is retried.
func (s *session) look(ctx context.Context, x subject) error {
	switch x.kind {
	case portViewKind:
		return s.views.reconcilePorts(ctx, x.key)
	case providerViewKind:
		return s.views.reconcileProvider(ctx, x.key)
	case allocatedKind:
		return s.views.reconcileAnnotations(ctx, x.key)
	case poolKind:
		s.views.reconcilePool(x.key)
		return nil
	}
	began := time.Now()
	err := s.mirror.look(ctx, x)
	// An earlier expiry is left from before a failed write, which is retried with a backoff.
	if expires := s.teams.expiry(x); expires.After(began) {
		s.queueOf(x).AddAfter(x, time.Until(expires))
	}
	return err
}

// reconcile looks at a subject, and queues it again if that fails.
func (s *session) reconcile(ctx context.Context, x subject, stop context.CancelCauseFunc) {
	if s.gate.hold(x) {
		return
	}
	err := s.look(ctx, x)
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, store.ErrNotLeader):
		stop(err)
		return
	case err != nil:
		s.queueOf(x).AddRateLimited(x)
	default:
		s.queueOf(x).Forget(x)
	}
	s.say(x, err)
}

// refused is what can't be had: objects that can't be used, and what others want.
func (s *session) refused() (out []Refused) {
	for _, k := range kinds {
		for _, x := range s.objects[k].List() {
			if o := x.(*object); o.complaint() != "" {
				out = append(out, Refused{Object: o.String(), Reason: o.complaint(), Warning: o.err == nil, Edit: o.editCommand()})
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for x, why := range s.said {
		out = append(out, Refused{Object: x.String(), Reason: why.text, Warning: x.kind == allocatedKind, Edit: why.edit})
	}
	slices.SortFunc(out, func(a, b Refused) int {
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Reason, b.Reason))
	})
	return out
}

// sentence is the text of an error, which may be several of errors.Join.
func sentence(err error) string {
	return kubeevent.Truncate(strings.ReplaceAll(err.Error(), "\n", "; "), maxMessage)
}

// refusalOf returns why an object is invalid or was refused, or "". It makes the object's subjects inputs of its status.
func (s *session) refusalOf(db state.View, o *object) (why string) {
	subjects := o.subjects()
	if o.spec != nil {
		subjects = []subject{teamSubject(o.spec.Ref), definitionSubject(o.Namespace, o.Name)}
	}
	if o.err != nil {
		why = o.complaint()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range subjects {
		db.ReadInput(x.input())
		why = cmp.Or(why, s.said[x].refusals[o.UID])
	}
	return why
}

// settling is how long a transient reason must last to become an event.
const settling = 3 * time.Second

// repetition is how often an event is written again while its reason lasts.
const repetition = 10 * time.Minute

// noteKey identifies an event.
type noteKey struct {
	uid  types.UID
	text string
}

// say logs why something isn't as it is wanted and writes events about it, each once. Then statuses follow.
func (s *session) say(x subject, err error) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reconciled[x] = true
	}()
	if errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrUnavailable) || errors.Is(err, errUnsynced) || errors.Is(err, errViewPending) {
		return // the next attempt will tell
	}
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.said, x)
		delete(s.noted, x)
		return
	}
	s.mu.Lock()
	before := s.noted[x] // only this worker has the subject
	s.mu.Unlock()
	f := failure{text: sentence(err), refusals: map[types.UID]string{}}
	noted, reasons, early, now := map[noteKey]time.Time{}, map[types.UID]int{}, false, time.Now()
	for _, r := range refusals(err) {
		if reasons[r.object.UID]++; reasons[r.object.UID] > maxReasons {
			continue
		}
		key := noteKey{r.object.UID, sentence(r.err)}
		f.refusals[key.uid] = key.text
		f.edit = cmp.Or(f.edit, r.object.editCommand())
		due, known := before[key]
		if !known && errors.As(r.err, new(transient)) {
			due = now.Add(min(settling, s.patience))
		}
		if wait := due.Sub(now); wait > 0 {
			if wait <= settling {
				early = true
				s.queueOf(x).AddAfter(x, wait)
			}
		} else if s.events.Add(r.event()) {
			due = now.Add(repetition)
		}
		noted[key] = due
	}
	s.mu.Lock()
	s.noted[x] = noted
	news := !early && s.said[x].text != f.text
	if !early {
		s.said[x] = f
	}
	s.mu.Unlock()
	if news {
		s.log.Warn("cannot apply changes from Kubernetes; retrying", "what", x.String(), "error", f.text)
	}
}
