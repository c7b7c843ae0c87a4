package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"kvnet/cluster/store"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// restoreLab has a real store of its own, which it backs up and replaces.
type restoreLab struct {
	*teamLab
	shared *store.Store
	dir    string
	// holdDowns gives the next stores hold-downs, as every server's has. stopKeeper ends the goroutine that ends them.
	holdDowns  bool
	stopKeeper func()
	// drawZone returns a number from 1 on. If it is nil, nothing gets a conntrack zone.
	drawZone func() uint16
	// oneWriter makes a restore write in a fixed order, so that a seed replays its run.
	oneWriter bool
}

func newRestoreLab(t *testing.T) *restoreLab {
	l := &restoreLab{teamLab: newTeamLab(t), shared: engine.Store, dir: t.TempDir(), stopKeeper: func() {}}
	shared := engine
	t.Cleanup(func() {
		l.closeStore()
		engine = shared
	})
	l.replaceStore(nil)
	return l
}

func (l *teamLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *restoreLab) backUp() []byte {
	var backup bytes.Buffer
	_, err := engine.Backup(l.t.Context(), &backup)
	l.must(err)
	return backup.Bytes()
}

func (l *restoreLab) closeStore() {
	l.stopKeeper()
	l.shutDown()
	if engine.Store != l.shared {
		l.must(engine.Close())
	}
}

// openStore replaces the store by a backup, or by an empty one for nil.
func (l *restoreLab) openStore(backup []byte) {
	ctx := l.t.Context()
	l.closeStore()
	l.must(os.RemoveAll(l.dir))
	if backup != nil {
		_, err := store.Restore(ctx, bytes.NewReader(backup), store.RestoreConfig{Dir: l.dir, Logger: l.log})
		l.must(err)
	}
	db := state.New()
	opened, err := store.Open(ctx, store.Config{Dir: l.dir, Listen: "127.0.0.1:0", MinFree: -1, HoldDowns: l.holdDowns, Logger: l.log}, db)
	l.must(err)
	engine.Store = opened
	engine.db = db
	engine.term, err = engine.TakeTerm(ctx, "test", "1")
	l.must(errors.Join(err, db.Wait(ctx, state.Snapshot.Complete)))
	l.db = db
}

func (l *restoreLab) replaceStore(backup []byte) {
	l.openStore(backup)
	l.changeLeader()
}

func (l *restoreLab) restorer() restorer {
	r := l.session.restorer()
	if l.oneWriter {
		r.writers = 1
	}
	return r
}

// lead does what a new leader does before it opens the gate.
func (l *restoreLab) lead(s Store) error {
	l.replaceSession(s)
	return l.restorer().prepare(l.t.Context())
}

func (l *restoreLab) changeLeader() {
	l.must(l.lead(engine.Store))
	l.keepHoldDowns()
	l.converge()
}

func hasHoldDowns(db state.Snapshot) bool { return db.Len(model.KindHoldDown) > 0 }

// keepHoldDowns ends them, as a leader does whose switches are all connected.
func (l *restoreLab) keepHoldDowns() {
	l.stopKeeper()
	if !l.holdDowns {
		return
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil && l.db.Wait(ctx, hasHoldDowns) == nil {
			var holds []*model.HoldDown
			for o := range l.db.Snapshot().Objects(model.KindHoldDown) {
				holds = append(holds, o.(*model.HoldDown))
			}
			_, _ = engine.EndHoldDowns(ctx, engine.term, holds) // the loop retries
		}
	})
	l.stopKeeper = func() {
		cancel()
		running.Wait()
	}
}

// respond has real informers get a status for the list of one kind.
func (l *restoreLab) respond(k *source.Kind, status int) {
	s := newAPIServer(l.t)
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		code := http.StatusServiceUnavailable
		if r.URL.Path == folder(k) {
			code = status
		}
		s.status(w, code, strings.ReplaceAll(http.StatusText(code), " ", ""))
		return true
	}
	api, err := rest.UnversionedRESTClientFor(dynamic.ConfigFor(&rest.Config{Host: s.http.URL, QPS: -1}))
	l.must(err)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	running.Go(func() { source.NewInformers(api, l.inputs.Cache, source.Options{AttachPods: true}, l.log).Run(ctx) })
	testenv.Until(l.t, "the response", func() bool { return l.latest().Absent(k) == (status != http.StatusServiceUnavailable) })
}

// leadWithoutList starts a leader whose list of one kind fails. It loses its term if it waits for that.
func (l *restoreLab) leadWithoutList(k *source.Kind, status int) {
	l.unsynced(k)
	l.respond(k, status)
	l.replaceSession(engine.Store)
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	db := l.db
	before, err := engine.Linearizable(ctx)
	l.must(err)
	idle := time.AfterFunc(6*restorePause, func() {
		if db.Snapshot().Revision() <= before {
			cancel()
		}
	})
	defer idle.Stop()
	if l.restorer().prepare(ctx) == nil {
		l.drain()
	}
	l.respond(k, http.StatusServiceUnavailable)
	l.relist()
}

// leadFor starts a leader that loses its term after some allocations.
func (l *restoreLab) leadFor(allocations int) {
	s := &expiringStore{Store: engine.Store}
	s.left.Store(int64(allocations))
	if err := l.lead(s); !errors.Is(err, store.ErrNotLeader) {
		l.must(err)
	}
	revision, err := engine.Linearizable(l.t.Context())
	l.must(errors.Join(err, l.db.WaitRevision(l.t.Context(), revision)))
}

type expiringStore struct {
	*store.Store
	left atomic.Int64
}

func (s *expiringStore) Allocate(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error) {
	if s.left.Add(-1) < 0 {
		return 0, store.ErrNotLeader
	}
	return s.Store.Allocate(context.WithoutCancel(ctx), t, w, a) // so that none arrives in the next term
}

// converge retries what was refused until nothing changes, and then writes the statuses.
func (l *restoreLab) converge() {
	for before := int64(-1); before != l.db.Snapshot().Revision(); {
		before = l.db.Snapshot().Revision()
		for _, x := range l.failedSubjects() {
			l.session.add(x)
		}
		l.drain()
		l.decideRoutes()
		l.decideZones()
		if l.holdDowns {
			l.must(l.db.Wait(l.t.Context(), func(db state.Snapshot) bool { return !hasHoldDowns(db) }))
		}
	}
	l.writeStatuses()
}

func (l *teamLab) writeStatuses() {
	for name, k := range source.TeamKinds {
		for _, o := range l.latest().All(k) {
			if patch := l.status(name, o.Path()); patch != "null" {
				o.RawStatus = json.RawMessage(patch)
				o.Written = time.Now()
			}
		}
	}
}

// decideRoutes does the decider's part.
func (l *restoreLab) decideRoutes() {
	db := l.db.Snapshot().View
	claims := decide.NewPrefixClaims(db)
	claims.Reserved = l.ledger.Reservations.BlocksRoute
	for r := range db.Routers() {
		old := db.RouterStatus(r.Name)
		next := *cmp.Or(old, &model.RouterStatus{Name: r.Name, Life: r.Created})
		next.Routed = claims.Claim(r)
		if old == nil || !slices.Equal(old.Routed, next.Routed) {
			l.storeStatus(&next)
		}
	}
}

func (l *restoreLab) storeStatus(next model.Object) {
	revision, err := engine.Decide(l.t.Context(), l.writer.term, []store.Decision{{Old: l.db.Snapshot().Get(next.Kind(), next.Key()), New: next}})
	l.must(errors.Join(err, l.db.WaitRevision(l.t.Context(), revision)))
}

// decideZones is the decider's part too, but draws among the free zones.
func (l *restoreLab) decideZones() {
	if l.drawZone == nil {
		return
	}
	db := l.db.Snapshot()
	used := map[uint16]bool{}
	for st := range db.NetworkStatuses() {
		used[st.Zone] = true
	}
	for st := range db.RouterStatuses() {
		used[st.Zone] = true
	}
	free := func(base uint16) uint16 {
		for {
			if zone := base + l.drawZone(); !used[zone] {
				used[zone] = true
				return zone
			}
		}
	}
	for n := range db.Networks() {
		if st := db.NetworkStatus(n.ID); st == nil || st.Zone == 0 {
			l.storeStatus(&model.NetworkStatus{ID: n.ID, Life: n.Created, Zone: free(model.ZoneNetworks)})
		}
	}
	for r := range db.Routers() {
		if next := *db.RouterStatus(r.Name); next.Zone == 0 {
			next.Zone = free(0)
			l.storeStatus(&next)
		}
	}
}

// endReturnPeriod lets the time pass for which ProviderNetworks keep addresses for their former holders.
func (l *restoreLab) endReturnPeriod() {
	for _, o := range l.latest().All(source.TeamKinds[team.KindProviderNetwork]) {
		for _, passed := range []time.Duration{0, reservation.Period} {
			_, err := l.ledger.Review(l.t.Context(), o.Spec.ID(), time.Now().Add(passed))
			l.must(err)
		}
	}
}

// backUpKubernetes is a snapshot of its etcd from an hour ago. rollBack returns the UIDs of the objects that were not edited since.
func (l *restoreLab) backUpKubernetes() (rollBack func() map[string]bool) {
	saved := map[*source.Kind][]*source.Object{}
	for _, k := range source.Kinds {
		for _, o := range l.latest().All(k) {
			copied := *o
			copied.Written = time.Now().Add(-time.Hour)
			saved[k] = append(saved[k], &copied)
		}
	}
	return func() map[string]bool {
		unchanged := map[string]bool{}
		for _, k := range source.Kinds {
			present := l.latest().All(k)
			l.replaceAll(k, saved[k])
			for _, o := range present {
				old := l.latest().ByUID(k, string(o.UID))
				unchanged[string(o.UID)] = old != nil && old.Generation == o.Generation
			}
		}
		return unchanged
	}
}
