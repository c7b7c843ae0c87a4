package leader_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/state"
)

// deaf is a store that writes decisions one by one, like a long list that takes
// several transactions, and whose watch and answers come late or never.
type deaf struct {
	*ledger
	mu      sync.Mutex
	written []store.Decision
	known   map[string]bool
	calls   int
	listen  bool
}

func (d *deaf) Decide(ctx context.Context, t store.Term, ds []store.Decision) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
	if d.listen {
		return d.ledger.Decide(ctx, t, ds)
	}
	for _, x := range ds {
		if d.known[x.New.Key()] {
			return 0, store.ErrConflict
		}
		d.known[x.New.Key()] = true
		d.written = append(d.written, x)
		if d.calls == 1 && len(d.written) == 4 {
			break
		}
	}
	return 0, errors.New("no answer")
}

func TestNumberOfAWriteOfUnknownOutcomeIsGivenToNobodyElse(t *testing.T) {
	d := &deaf{known: map[string]bool{}}
	l, _, _ := decider(t, func(c *leader.DeciderConfig) { d.ledger = c.Store.(*ledger); c.Store = d })
	const n = 12
	var all []state.Event
	for i := range n {
		m := model.Meta{Created: 2, Modified: 2}
		all = append(all, state.Event{Kind: model.KindRouter, Key: fmt.Sprint("r", i), Object: &model.Router{Name: fmt.Sprint("r", i), Meta: m}})
	}
	if err := l.db.Apply(2, all); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "a second attempt", func() bool { d.mu.Lock(); defer d.mu.Unlock(); return d.calls >= 3 })
	d.mu.Lock()
	d.listen = true
	for _, x := range d.written {
		d.ledger.client(x.New)
	}
	d.mu.Unlock()
	eventually(t, l.db, "all zones decided", func(s state.Snapshot) bool { return s.Len(model.KindRouterStatus) == n })
	owner := map[uint16]string{}
	for st := range l.db.Snapshot().RouterStatuses() {
		if st.Zone == 0 || owner[st.Zone] != "" {
			t.Errorf("zone %d of router %s is also that of %q", st.Zone, st.Name, owner[st.Zone])
		}
		owner[st.Zone] = st.Name
	}
}

func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testenv.Until(t, what, ok)
}

// Earlier releases accepted bases up to 65534, and stored the zones above them.
func TestZonesDoNotCollideWithABaseAboveTheRange(t *testing.T) {
	for _, base := range []uint16{16383, 20000, 24575, 32767, 49151, 49152, 65534} {
		l := &ledger{db: state.New()}
		if err := l.db.Replace(1, nil); err != nil {
			t.Fatal(err)
		}
		old := &model.Router{Name: "old"}
		l.client(old)
		l.client(&model.RouterStatus{Name: "old", Life: old.Created, Zone: base + 1})
		added := []string{"a", "b", "c"}
		for _, name := range added {
			l.client(&model.Router{Name: name})
			l.client(&model.Network{ID: name})
		}
		run(t, leader.DeciderConfig{DB: l.db, Store: l, ZoneBase: base})
		eventually(t, l.db, "all zones", func(s state.Snapshot) bool {
			return s.Len(model.KindRouterStatus) == len(added)+1 && s.Len(model.KindNetworkStatus) == len(added)
		})
		snap := l.db.Snapshot()
		zones := model.RouterZones(snap.RouterStatus("old").Zone)
		if zones[0] != base+1 {
			t.Errorf("base %d: the stored zone became %d", base, zones[0])
		}
		for _, name := range added {
			z := snap.RouterStatus(name).Zone
			if z < 8192 || z > model.ZoneSNATMax {
				t.Errorf("base %d: router %s has zone %d", base, name, z)
			}
			zones = append(append(zones, snap.NetworkStatus(name).Zone), model.RouterZones(z)...)
		}
		if len(slices.Compact(slices.Sorted(slices.Values(zones)))) != len(zones) {
			t.Errorf("base %d: zones collide: %v", base, zones)
		}
	}
}

func TestNoRouterGetsTheZonesOfAnotherOnCombinedNodes(t *testing.T) {
	for combined, want := range map[bool]uint16{false: 2, true: 3} {
		l, _, _ := decider(t, func(*leader.DeciderConfig) {})
		create := func(name string) model.RouterStatus {
			l.client(&model.Router{Name: name})
			eventually(t, l.db, "the zone of "+name, func(s state.Snapshot) bool { return s.RouterStatus(name) != nil })
			return *l.db.Snapshot().RouterStatus(name)
		}
		l.client(&model.Node{Hostname: "w1", Type: model.NodeWorker, EnableGateway: combined})
		old := create("old")
		old.Zone = 8193 // as with another base. A combined node uses it for the router with zone 2; 1 was just freed
		l.client(&old)
		if got := create("new").Zone; got != want {
			t.Errorf("with a combined node: %t; the new router has zone %d, want %d", combined, got, want)
		}
	}
}

// deletingLedger deletes a router as soon as its status is stored, so the decider gets neither change of the status.
type deletingLedger struct {
	*ledger
	router string
}

func (l deletingLedger) Decide(ctx context.Context, term store.Term, ds []store.Decision) (int64, error) {
	rev, err := l.ledger.Decide(ctx, term, ds)
	if l.db.Snapshot().RouterStatus(l.router) != nil {
		l.remove(model.KindRouter, l.router)
		l.remove(model.KindRouterStatus, l.router)
	}
	return rev, err
}

func TestTheZoneOfAShortLivedRouterIsNotReusedAtOnce(t *testing.T) {
	l, _, _ := decider(t, func(c *leader.DeciderConfig) { c.Store = deletingLedger{c.Store.(*ledger), "brief"} })
	l.client(&model.Router{Name: "brief"})
	eventually(t, l.db, "the deletion", func(s state.Snapshot) bool { return s.Router("brief") == nil })
	l.client(&model.Router{Name: "next"})
	eventually(t, l.db, "a zone", func(s state.Snapshot) bool { return s.RouterStatus("next") != nil })
	if zone := l.db.Snapshot().RouterStatus("next").Zone; zone != 2 {
		t.Errorf("the next router has zone %d, want 2", zone)
	}
}
