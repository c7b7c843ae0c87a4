package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/cluster/store"
	"kvnet/internal/dedup"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

// engine is one real store for all tests; each test starts with it empty.
var engine struct {
	*store.Store
	db   *state.DB
	term store.Term
}

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) (code int) {
	fail := func(err error) {
		if err != nil {
			slog.Error("the tests' store", "error", err)
			code = 1
		}
	}
	dir, err := os.MkdirTemp("", "kvnet-kubernetes")
	if err != nil {
		fail(err)
		return 1
	}
	defer func() { fail(os.RemoveAll(dir)) }()
	engine.db = state.New()
	engine.Store, err = store.Open(context.Background(), store.Config{
		Dir: dir, Listen: "127.0.0.1:0", MinFree: -1, Logger: slog.New(slog.DiscardHandler),
	}, engine.db)
	if err != nil {
		fail(err)
		return 1
	}
	if engine.term, err = engine.TakeTerm(context.Background(), "test", "1"); err != nil {
		fail(err)
		return 1
	}
	code = m.Run()
	fail(engine.Close())
	if code == 0 {
		fail(goleak.Find())
	}
	return code
}

// cluster is a session whose cache the test fills, and whose subjects it reconciles.
type cluster struct {
	*session
	Store
	t        testing.TB
	db       *state.DB
	client   dynamic.Interface
	writes   int
	counting sync.Mutex             // a restore writes concurrently
	gone     map[*source.Kind]error // definitions
	clock    time.Time              // of the last creation
	// relist undoes the last call of unsynced.
	relist func()
	// order shuffles the subjects of settle.
	order *rand.Rand
}

func emptyStore(t testing.TB) {
	ctx := t.Context()
	for i := len(model.WantedKinds) - 1; i >= 0; i-- {
		for _, key := range engine.db.Snapshot().Keys(model.WantedKinds[i]) {
			rev, err := engine.Delete(ctx, model.WantedKinds[i], key)
			if err != nil {
				t.Fatal(err)
			}
			if err := engine.db.WaitRevision(ctx, rev); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func newCluster(t testing.TB) *cluster {
	emptyStore(t)
	c := &cluster{Store: engine.Store, t: t, db: engine.db, gone: map[*source.Kind]error{}, clock: time.Date(2026, 1, 15, 10, 0, 0, 0, time.UTC)}
	c.order = rand.New(rand.NewPCG(testseed.Get(t), 0))
	c.session = openSession(t, Config{DB: c.db, Store: c, Term: engine.term}, sourcetest.New(t).Cache, nil, c)
	return c
}

// openSession returns a session whose queues the test serves. By default it waits for nothing.
func openSession(t testing.TB, c Config, objects *source.Cache, client dynamic.Interface, definitions crds) *session {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.patience = cmp.Or(c.patience, -time.Second)
	s := newSession(c, objects, client, definitions)
	for x := range s.gate.open() {
		s.add(x)
	}
	t.Cleanup(s.shutDown)
	return s
}

// replaceSession starts the session of another leader.
func (c *cluster) replaceSession(s Store) {
	c.shutDown()
	settings := c.inputs.Settings
	c.session = openSession(c.t, Config{DB: c.db, Store: s, Term: engine.term}, c.inputs.Cache, c.client, c)
	c.inputs.Settings = settings
}

func (c *cluster) latest() source.Input { return c.inputs.Latest() }

// allSubjects returns those of all objects, in Kubernetes and in the store.
func (c *cluster) allSubjects() (all []subject) {
	in := c.latest()
	for _, k := range source.Kinds {
		for _, o := range in.All(k) {
			all = append(all, subjectsOfObject(in.Snapshot, o)...)
		}
	}
	for _, k := range model.WantedKinds {
		for o := range in.DB.Objects(k) {
			all = append(all, subjectsOfStored(o)...)
		}
	}
	return all
}

func (s *session) shutDown() {
	s.unsubscribe()
	s.reporter.statuses.ShutDown()
	s.queue.ShutDown()
	s.definitionQueue.ShutDown()
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	s.events.Run(ended) // which shuts its queue down
}

// unsynced is the cluster before the first list of a kind.
func (c *cluster) unsynced(k *source.Kind) {
	hidden := c.latest().All(k)
	c.replaceAll(k, nil)
	c.inputs.Cache.SetListed(k, false)
	c.relist = func() {
		c.replaceAll(k, hidden)
		c.inputs.Cache.SetListed(k, true)
	}
}

func (c *cluster) replaceAll(k *source.Kind, objects []*source.Object) {
	for _, o := range c.latest().All(k) {
		c.inputs.Cache.Delete(o)
	}
	for _, o := range objects {
		c.inputs.Cache.Put(o)
	}
}

// PutUnder implements Store.
func (c *cluster) PutUnder(ctx context.Context, t store.Term, changes []store.Write, a store.Allocation) (int64, error) {
	rev, err := engine.PutUnder(ctx, t, changes, a)
	if err == nil {
		c.countWrite()
	}
	return rev, err
}

func (c *cluster) countWrite() {
	c.counting.Lock()
	defer c.counting.Unlock()
	c.writes++
}

func (c *cluster) HasStatus(context.Context, *source.Kind) bool { return true }

func (c *cluster) Defined(_ context.Context, k *source.Kind) error { return c.gone[k] }

// apply does what kubectl apply does, and settles.
func (c *cluster) apply(list ...*source.Object) string {
	c.t.Helper()
	for _, o := range list {
		if old := c.latest().At(o.Kind, o.Path()); old != nil {
			o.UID, o.CreationTimestamp = old.UID, old.CreationTimestamp
		} else {
			c.clock = c.clock.Add(time.Second)
			o.CreationTimestamp.Time = c.clock
			o.UID = types.UID(fmt.Sprint(o, " of ", c.clock.Unix()))
		}
		c.inputs.Cache.Put(o)
	}
	return c.settle()
}

// delete does what kubectl delete does, and settles.
func (c *cluster) delete(list ...*source.Object) string {
	c.t.Helper()
	for _, o := range list {
		c.inputs.Cache.Delete(o)
	}
	return c.settle()
}

// settle looks at everything until nothing is written any more. It returns what can't be had.
func (c *cluster) settle() string {
	c.t.Helper()
	for range 10 {
		all := slices.DeleteFunc(dedup.List(c.allSubjects()), func(x subject) bool { return c.queueOf(x) != c.queue })
		c.order.Shuffle(len(all), reflect.Swapper(all))
		before, errs := c.writes, []string{}
		for _, s := range all {
			if err := c.reconcile(c.t.Context(), s); err != nil {
				errs = append(errs, err.Error())
			}
		}
		if c.writes == before {
			slices.Sort(errs)
			return strings.Join(errs, "\n")
		}
	}
	c.t.Fatal("the mirror goes on writing")
	return ""
}

// byREST writes an object as a client of REST does.
func (c *cluster) byREST(o model.Object) {
	c.t.Helper()
	old := c.db.Snapshot().Get(o.Kind(), o.Key())
	rev, err := engine.Put(c.t.Context(), []store.Write{{Old: old, New: o}})
	if err == nil {
		err = c.db.WaitRevision(c.t.Context(), rev)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) has(k model.Kind, keys ...string) {
	c.t.Helper()
	if got := c.db.Snapshot().Keys(k); !slices.Equal(got, keys) {
		c.t.Errorf("%s %v, want %v", k, got, keys)
	}
}

func (c *cluster) refused(got string, want ...string) {
	c.t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			c.t.Errorf("refused: %q, want %q", got, w)
		}
	}
	if len(want) == 0 && got != "" {
		c.t.Errorf("refused: %s", got)
	}
}

// everything are the recorded objects of a whole cluster.
func everything(t testing.TB) (all []*source.Object) {
	for _, file := range []string{"networks.yaml", "nodes.yaml", "onos.yaml", "vm.yaml", "vmi/2-running.yaml"} {
		all = append(all, recorded(t, file)...)
	}
	return all
}

func TestANewLeaderWritesNothingWhereNothingDiffers(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(everything(t)...))
	c.has(model.KindNetwork, "external", "office", "tenant-a")
	c.has(model.KindNode, "gw1", "w1", "w2")
	c.has(model.KindRouter, "router-1")
	c.has(model.KindFloatingIP, "fip-vm1")
	c.has(model.KindLoadBalancer, "web")
	c.has(model.KindSecurityGroup, "sg-web")
	c.has(model.KindPort, "fa:16:3e:00:00:31")

	c.writes = 0
	for _, k := range source.Kinds { // the lists of a new leader arrive one after the other
		c.unsynced(k)
		c.refused(c.settle())
		c.relist()
		c.refused(c.settle())
	}
	if c.writes != 0 {
		t.Errorf("%d writes", c.writes)
	}
}

func TestWhatNobodyWantsAnyMoreIsDeleted(t *testing.T) {
	c := newCluster(t)
	all := everything(t)
	c.apply(all...)
	c.refused(c.delete(all...))
	for _, k := range model.WantedKinds {
		c.has(k)
	}
}

func TestWhatRESTMadeStays(t *testing.T) {
	c := newCluster(t)
	network := &model.Network{ID: "office", Name: "by REST"}
	router := &model.Router{Name: "other"}
	c.byREST(network)
	c.byREST(router)
	list := recorded(t, "networks.yaml")
	c.refused(c.apply(list...), "NetworkAttachmentDefinition default/office: it was written by REST")
	c.delete(list...)
	c.has(model.KindNetwork, "office")
	c.has(model.KindRouter, "other")
	if n := c.db.Snapshot().Network("office"); n.Name != "by REST" {
		t.Errorf("network %+v", n)
	}
}

func TestWhatIsDeletedByRESTButWantedComesBack(t *testing.T) {
	c := newCluster(t)
	c.apply(recorded(t, "networks.yaml")...)
	if _, err := engine.Delete(t.Context(), model.KindNetwork, "office"); err != nil {
		t.Fatal(err)
	}
	if err := c.db.Wait(t.Context(), func(s state.Snapshot) bool { return s.Network("office") == nil }); err != nil {
		t.Fatal(err)
	}
	c.refused(c.settle())
	c.has(model.KindNetwork, "external", "office", "tenant-a")
}

func TestObjectsStayWhenTheirDefinitionTakesThemAlong(t *testing.T) {
	c := newCluster(t)
	all := everything(t)
	c.apply(all...)
	for _, k := range source.Kinds {
		c.gone[k] = fmt.Errorf("%s is being deleted", k.Name)
	}
	before := c.writes
	c.refused(c.delete(all...), "VirtualRouter is being deleted", "VirtualMachine is being deleted", "SecurityGroupRule is being deleted")
	if c.writes != before {
		t.Errorf("%d writes", c.writes-before)
	}
	clear(c.gone) // the definitions are back, and the objects with other UIDs
	c.refused(c.apply(everything(t)...))
	c.has(model.KindPort, "fa:16:3e:00:00:31")
	c.has(model.KindRouter, "router-1")
}

func TestAnObjectThatBecomesInvalidChangesNothing(t *testing.T) {
	c := newCluster(t)
	c.apply(everything(t)...)
	before := c.writes
	c.apply(one(t, "kind: VirtualRouter\nmetadata: {name: router-1}\nspec: {name: router-1}"),
		one(t, "kind: SecurityGroupRule\nmetadata: {name: sgr-web-80}\nspec: {}"),
		one(t, "kind: NetworkAttachmentDefinition\nmetadata: {name: tenant-a, namespace: default, annotations: {network-config: x}}"),
		one(t, "kind: VirtualMachine\nmetadata: {name: vm1, namespace: default}\nspec: {template: {metadata: {annotations: {interfaces: x, securityGroups: x}}}}"))
	if c.writes != before {
		t.Errorf("%d writes", c.writes-before)
	}
	if g := c.db.Snapshot().SecurityGroup("sg-web"); len(g.Rules) != 1 {
		t.Errorf("rules %+v", g.Rules)
	}
}

func TestOfTwoObjectsThatWantToBeOneTheOldestIs(t *testing.T) {
	c := newCluster(t)
	network := func(namespace string, mtu int) *source.Object {
		return one(t, fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata:
  name: n
  namespace: %s
  annotations: {network-config: '{"type":"FLAT","mtu":%d,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}}'}
`, namespace, mtu))
	}
	mtu := func() int32 { return c.db.Snapshot().Network("n").MTU }
	first := network("z", 1400)
	c.refused(c.apply(first))
	c.refused(c.apply(network("a", 1500)), `NetworkAttachmentDefinition a/n: network "n" is in use by NetworkAttachmentDefinition z/n, which is older`)
	if mtu() != 1400 {
		t.Errorf("mtu %d, want that of the older one", mtu())
	}
	c.refused(c.delete(first))
	if mtu() != 1500 {
		t.Errorf("mtu %d, want that of the remaining one", mtu())
	}
}

func TestAnObjectThatIsRenamedInItsSpecLeavesNothingBehind(t *testing.T) {
	c := newCluster(t)
	const text = "kind: SecurityGroup\nmetadata: {name: g}\nspec: {id: %s, name: g}"
	c.apply(one(t, fmt.Sprintf(text, "old")))
	c.refused(c.apply(one(t, fmt.Sprintf(text, "new"))))
	c.has(model.KindSecurityGroup, "new")
}

func TestARouterStaysAsLongAsAFloatingIPNeedsIt(t *testing.T) {
	c := newCluster(t)
	list := recorded(t, "onos.yaml")
	c.apply(list...)
	c.refused(c.delete(list[0]), store.ErrInUse.Error())
	c.refused(c.delete(list[1]))
	c.has(model.KindRouter)
}

func TestGroupsHaveTheRulesOfTheirSpecAndThoseOfTheirOwn(t *testing.T) {
	c := newCluster(t)
	rules := func() string {
		var ids []string
		for _, r := range c.db.Snapshot().SecurityGroup("g").Rules {
			ids = append(ids, r.ID)
		}
		return strings.Join(ids, " ")
	}
	const rule = "{id: %s, securityGroupId: g, direction: ingress}"
	apart := one(t, "kind: SecurityGroupRule\nmetadata: {name: b}\nspec: "+fmt.Sprintf(rule, "b"))
	c.refused(c.apply(apart)) // waits for its group
	c.has(model.KindSecurityGroup)
	c.refused(c.apply(one(t, "kind: SecurityGroup\nmetadata: {name: g}\nspec: {id: g, name: g, rules: ["+fmt.Sprintf(rule, "a")+"]}")))
	if rules() != "a b" {
		t.Errorf("rules %s, want a b", rules())
	}
	c.refused(c.apply(one(t, "kind: SecurityGroupRule\nmetadata: {name: b}\nspec: "+fmt.Sprintf(rule, "c"))))
	if rules() != "a c" {
		t.Errorf("rules %s, want a c: rules may be changed", rules())
	}
	c.refused(c.delete(apart))
	if rules() != "a" {
		t.Errorf("rules %s, want a", rules())
	}
	c.byREST(&model.SecurityGroup{ID: "g", Name: "by REST"})
	c.refused(c.apply(apart), "written by REST")
	if rules() != "b" {
		t.Errorf("rules %s, want b: a group of REST may have rules of Kubernetes", rules())
	}
}

func TestAFormerLeaderMirrorsNothing(t *testing.T) {
	c := newCluster(t)
	former := c.writer.term
	var err error
	if engine.term, err = engine.TakeTerm(t.Context(), "test", "2"); err != nil {
		t.Fatal(err)
	}
	list := recorded(t, "networks.yaml")
	c.inputs.Cache.Put(list[0])
	c.writer.term = former
	if err := c.reconcile(t.Context(), subject{model.KindNetwork, "tenant-a"}); !errors.Is(err, store.ErrNotLeader) {
		t.Errorf("error %v, want %v", err, store.ErrNotLeader)
	}
}
