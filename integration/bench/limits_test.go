package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/handlers/all"
	"kvnet/integration/server"
	"kvnet/internal/test/freeport"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/events"
	restapi "kvnet/northbound/rest"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

func last[T any](list []T) T { return list[len(list)-1] }

func TestEveryListOfTheSceneHasACaseAtItsLimit(t *testing.T) {
	cases := limitCases(testseed.Get(t))
	for _, o := range scene() {
		for _, s := range model.Sizes(o) {
			// REST can't write these, and no rule depends on them.
			kubernetesOnly := slices.Contains([]string{"interfaceIds", "foreignInterfaces", "grantedAddresses"}, s.Field)
			kubernetesOnly = kubernetesOnly || strings.HasSuffix(s.Unit, "of peer") // BenchmarkNewVMUnderASelector measures that
			if !strings.HasPrefix(s.Unit, "bytes") && !kubernetesOnly &&
				!slices.ContainsFunc(cases, func(c limitCase) bool { return c.kind == o.Kind() && c.field == s.Field && c.unit == s.Unit }) {
				t.Fatalf("no case for the %s in %s of a %s", s.Unit, s.Field, o.Kind())
			}
		}
	}
	for _, c := range cases {
		if sizes := model.Sizes(last(c.objects(c.limit))); !slices.Contains(sizes, model.Size{Field: c.field, Unit: c.unit, Count: c.limit, Limit: c.limit}) {
			t.Errorf("%s is not at its limit: %v", c, sizes)
		}
	}
}

// restLab is a REST server with a real store and no leader.
type restLab struct {
	t   *testing.T
	url string
	db  *state.DB
}

func newRESTLab(t *testing.T) restLab {
	log, db := slog.New(slog.DiscardHandler), state.New()
	address, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	st, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "a", Listen: address, OpTimeout: time.Minute, Logger: log}, db)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	s, err := restapi.New(restapi.Config{
		Listen: "127.0.0.1:0", MetricsListen: "-", Store: st, DB: db, Inspector: struct{ restapi.Inspector }{}, Logger: log,
		Limits: restapi.Limits{OwnWrite: time.Minute, Store: time.Minute, Body: 16 << 20},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return restLab{t, "http://" + s.Addr().String(), db}
}

// answer is what a request has caused.
type answer struct {
	status   int
	text     string
	warnings []string
	changes  int // of stored objects
}

func (l restLab) send(method, path string, o model.Object) answer {
	l.t.Helper()
	body, err := json.Marshal(bodyOf(o))
	if err != nil {
		l.t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(l.t.Context(), method, l.url+path, bytes.NewReader(body))
	if err != nil {
		l.t.Fatal(err)
	}
	r.SetBasicAuth("onos", "rocks")
	r.Header.Set("Content-Type", "application/json")
	sub, _ := l.db.Subscribe()
	defer sub.Close()
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		l.t.Fatal(err)
	}
	_, changes := sub.Take()
	changes = slices.DeleteFunc(changes, func(c model.Change) bool { return model.New(c.Kind) == nil }) // hold-downs are not stored
	return answer{response.StatusCode, string(text), response.Header.Values("Warning"), len(changes)}
}

func (l restLab) create(objects ...model.Object) {
	l.t.Helper()
	for _, o := range objects {
		if l.db.Snapshot().Get(o.Kind(), o.Key()) != nil {
			continue
		}
		if a := l.send(http.MethodPost, server.NetworkingPath+"/"+string(o.Kind()), o); a.status != http.StatusCreated {
			l.t.Fatalf("create %s %s: %d %s", o.Kind(), o.Key(), a.status, a.text)
		}
	}
}

func TestAWriteIsAcceptedAtEachLimitAndRefusedAtTenTimesThat(t *testing.T) {
	l := newRESTLab(t)
	l.create(scene()...)
	for _, c := range limitCases(testseed.Get(t)) {
		objects := c.objects(c.limit)
		o := last(objects)
		path := server.ObjectPath(string(o.Kind()), o.Key())
		l.create(objects[:len(objects)-1]...)
		if a := l.send(http.MethodPut, path, o); a.status != http.StatusOK || a.changes != 1 || len(strings.Join(a.warnings, "")) > 4<<10 {
			t.Errorf("%s: status %d, %d changes, warnings %q: %.200s", c, a.status, a.changes, a.warnings, a.text)
		}
		a := l.send(http.MethodPut, path, last(c.objects(10*c.limit)))
		named := slices.ContainsFunc(regexp.MustCompile(` × |\[\]\.`).Split(c.field, -1), func(field string) bool { return strings.Contains(a.text, field) })
		statesLimit := strings.Contains(a.text, "the limit is") || strings.Contains(a.text, "at most")
		if a.status != http.StatusBadRequest || a.changes != 0 || !named || !statesLimit || len(a.text) > 200 {
			t.Errorf("ten times %s: status %d, %d changes: %.300s", c, a.status, a.changes, a.text)
		}
	}
}

// leader follows a state with all handlers. Its objects pass no check, like those that an earlier release has stored.
type leader struct {
	t        testing.TB
	db       *state.DB
	sub      *state.Subscription
	follower *desired.Follower[struct{}]
	revision int64
}

func newLeader(t testing.TB) *leader {
	l := &leader{t: t, db: state.New(), follower: desired.Follow[struct{}](all.Handlers()...)}
	l.sub, _ = l.db.Subscribe()
	t.Cleanup(l.sub.Close)
	objects := []model.Object{
		&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, node(gateway, model.NodeGateway, 1, new("external")),
		&model.NodeStatus{Hostname: gateway, Life: revision, State: model.NodeComplete, ExternalMAC: model.FirstExternalMAC},
		&model.NetworkStatus{ID: networkID(0), Life: revision, Zone: model.ZoneNetworks},
		&model.RouterStatus{Name: sceneRouter, Life: revision, Gateway: gateway, Zone: 1, PeerIP: address(172<<24|16<<16, 1), PeerMAC: mac(0x52, 1)},
		&model.LoadBalancerStatus{Name: "balancer", Life: revision, GroupID: flow.GroupIDMin},
	}
	for w := range sceneWorkers {
		objects = append(objects, node(worker(w), model.NodeWorker, 2+w, nil))
	}
	l.store(append(objects, scene()...)...)
	return l
}

// work is what a write has caused.
type work struct {
	rules, actions int // computed
	events         int
	warnings       int // bytes
	allocated      int // bytes
}

func (l *leader) store(objects ...model.Object) (w work) {
	l.revision++
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var stored []state.Event
	for _, o := range objects {
		*o.Revisions() = model.Meta{Created: revision, Modified: revision + l.revision}
		stored = append(stored, state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
	}
	if err := l.db.Apply(revision+l.revision, stored); err != nil {
		l.t.Fatal(err)
	}
	snap, changes := l.sub.Take()
	for _, u := range l.follower.Update(snap.View, changes) {
		if !u.Gone() {
			l.follower.Compute(u, func(_ flow.Owner, set flow.Set) {
				w.rules += len(set.Rules)
				for i := range set.Rules {
					w.actions += len(set.Rules[i].Actions)
				}
			})
		}
	}
	for _, c := range changes {
		w.events += len(eventsOf(c))
	}
	w.warnings = len(strings.Join(diagnosis.Warnings(snap, last(objects)), ""))
	runtime.ReadMemStats(&after)
	w.allocated = int(after.TotalAlloc - before.TotalAlloc)
	return w
}

func eventsOf(c model.Change) []events.Name {
	switch c.Kind {
	case model.KindNetwork:
		return events.OfNetwork(model.OldNew[*model.Network](c))
	case model.KindPort:
		return events.OfPort(model.OldNew[*model.Port](c))
	case model.KindSecurityGroup:
		return events.OfSecurityGroup(model.OldNew[*model.SecurityGroup](c))
	case model.KindLoadBalancer:
		return events.OfLoadBalancer(model.OldNew[*model.LoadBalancer](c))
	case model.KindRouter:
		if old, now := model.OldNew[*model.Router](c); old != nil {
			return events.OfRouter(&events.Router{Router: old}, &events.Router{Router: now})
		}
	}
	return nil
}

// enlarge returns the write that gives the object of a case the size n.
func (l *leader) enlarge(c limitCase, n int) func() work {
	objects := c.objects(n)
	if len(objects) > 1 {
		l.store(objects[:len(objects)-1]...)
	}
	return func() work { return l.store(last(objects)) }
}

// These tests count the allocations of the whole process, so they are not parallel.

func TestAStoredObjectOfTenTimesALimitCostsLinearWork(t *testing.T) {
	// A router's rules grow with n log n, and some slices double.
	const maxRules, linear = 20_000, 16
	for _, c := range limitCases(testseed.Get(t)) {
		one, ten := newLeader(t).enlarge(c, c.limit)(), newLeader(t).enlarge(c, 10*c.limit)()
		t.Logf("%s: %+v; ten times: %+v", c, one, ten)
		if one.rules > maxRules || ten.rules > linear*one.rules || ten.actions > linear*one.actions || ten.allocated > linear*one.allocated {
			t.Errorf("%s: too much work", c)
		}
		if one.events == 0 || ten.events > 3 || ten.warnings > 2<<10 {
			t.Errorf("%s: too many events or warnings, or no event", c)
		}
		// Only DHCP and people read the other lists.
		if c.kind != model.KindNetwork && !strings.HasPrefix(c.unit, "bytes") && ten.actions <= one.actions {
			t.Errorf("%s: what exceeds the limit has no rules", c)
		}
	}
}

func TestAPortCostsNoMoreInALargeGroup(t *testing.T) {
	for name, change := range map[string]func(*model.Port){
		"plain":                  func(*model.Port) {},
		"with allowed addresses": func(p *model.Port) { p.AllowedAddresses = []netip.Prefix{netip.PrefixFrom(p.IP, 31).Masked()} },
	} {
		l, ports := newLeader(t), scenePorts
		add := func(n int) work {
			return l.store(listOf(n, func(int) model.Object {
				p := scenePort(ports)
				ports++
				change(p)
				return p
			})...)
		}
		costAmong := func(n int) (sum work) {
			add(n - ports)
			for range 50 {
				w := add(1)
				sum.rules, sum.allocated = sum.rules+w.rules, sum.allocated+w.allocated
			}
			return sum
		}
		// Dependencies are tracked by hashes, and a collision recomputes an owner in vain.
		if few, many := costAmong(300), costAmong(3000); many.rules > few.rules*11/10 || many.allocated > few.allocated*3/2 {
			t.Errorf("%s: 50 ports cost %+v among 300, and %+v among 3000", name, few, many)
		}
	}
}

// BenchmarkStoredObject shows quadratic comparisons too, which allocate nothing.
func BenchmarkStoredObject(b *testing.B) {
	for _, c := range limitCases(1) {
		for _, factor := range []int{1, 10} {
			b.Run(fmt.Sprintf("%s/%dx", c, factor), func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					write := newLeader(b).enlarge(c, factor*c.limit)
					b.StartTimer()
					write()
				}
			})
		}
	}
}
