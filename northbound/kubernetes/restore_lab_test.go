package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/cluster/store"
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
}

func newRestoreLab(t *testing.T) *restoreLab {
	l := &restoreLab{teamLab: newTeamLab(t), shared: engine.Store, dir: t.TempDir()}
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
	opened, err := store.Open(ctx, store.Config{Dir: l.dir, Listen: "127.0.0.1:0", MinFree: -1, Logger: l.log}, db)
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

// lead does what a new leader does before it opens the gate.
func (l *restoreLab) lead(s Store) error {
	l.replaceSession(s)
	return l.restorer().prepare(l.t.Context())
}

func (l *restoreLab) changeLeader() {
	l.must(l.lead(engine.Store))
	l.converge()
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

func (s *expiringStore) AllocateWith(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error) {
	if s.left.Add(-1) < 0 {
		return 0, store.ErrNotLeader
	}
	return s.Store.AllocateWith(context.WithoutCancel(ctx), t, w, a) // so that none arrives in the next term
}

// converge retries what was refused until nothing changes, and then writes the statuses.
func (l *restoreLab) converge() {
	for before := int64(-1); before != l.db.Snapshot().Revision(); {
		before = l.db.Snapshot().Revision()
		for _, x := range slices.SortedFunc(maps.Keys(l.errs), func(a, b subject) int { return cmp.Compare(a.String(), b.String()) }) {
			if l.errs[x] != nil {
				l.session.add(x)
			}
		}
		l.drain()
		l.decideRoutes()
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
	claims.Reserved = l.teams.reservations.BlocksRoute
	for r := range db.Routers() {
		next := &model.RouterStatus{Name: r.Name, Life: r.Created, Routed: claims.Claim(r)}
		if old := db.RouterStatus(r.Name); old == nil || !slices.Equal(old.Routed, next.Routed) {
			revision, err := engine.Decide(l.t.Context(), l.writer.term, []store.Decision{{Old: db.Get(next.Kind(), r.Name), New: next}})
			l.must(errors.Join(err, l.db.WaitRevision(l.t.Context(), revision)))
		}
	}
}

// endReturnPeriod lets the time pass for which ProviderNetworks keep addresses for their former holders.
func (l *restoreLab) endReturnPeriod() {
	for _, o := range l.latest().All(source.TeamKinds[team.KindProviderNetwork]) {
		_, err := l.teams.reservations.Returned(l.t.Context(), o.Spec.ID(), time.Now().Add(reservation.Period))
		l.must(err)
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
