package holddown

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

const egressAddress = "address 169.254.192.11"

// egressLab has a hold-down for an address that the node w has had on its node egress.
type egressLab struct {
	t        *testing.T
	db       *state.DB
	switches *fleet
	keeper   *Keeper
	objects  []model.Object
}

func newEgressLab(t *testing.T, others ...model.Object) *egressLab {
	l := &egressLab{t: t, db: state.New()}
	l.switches = &fleet{db: l.db}
	l.objects = append([]model.Object{&model.Node{Hostname: "w"}, &model.NodeStatus{Hostname: "w", InterfacesKnown: true}}, others...)
	_, err := l.store(t.Context(), []*model.HoldDown{{Identifier: egressAddress, Holder: "red/edge", Name: "egress", EgressHosts: []string{"w", "deleted"}}})
	if err != nil {
		t.Fatal(err)
	}
	l.keeper = New(l.db, l.switches, l.store, slog.New(slog.DiscardHandler))
	go l.keeper.Run(t.Context(), func(ctx context.Context, _ []*model.HoldDown) (int64, error) { return l.store(ctx, nil) })
	return l
}

// store replaces all hold-downs, and plans that.
func (l *egressLab) store(_ context.Context, holds []*model.HoldDown) (int64, error) {
	revision := l.db.Snapshot().Revision() + 1
	objects := slices.Clone(l.objects)
	for _, h := range holds {
		h.Modified = revision
		objects = append(objects, h)
	}
	err := l.db.Replace(revision, objects)
	l.switches.plan.Store(&Plan{l.db.Snapshot(), uint64(revision)})
	return revision, err
}

func (l *egressLab) observe(host model.Host) {
	host.Hostname = "w"
	l.db.HostsObserved([]state.Observation{{Hostname: "w", Host: &host}})
}

// settled returns the hold-down after a while, or nil.
func (l *egressLab) settled() *model.HoldDown {
	time.Sleep(time.Minute)
	for h := range l.db.Snapshot().Objects(model.KindHoldDown) {
		return h.(*model.HoldDown)
	}
	return nil
}

func cleanedUpTo(revision int64) model.Host {
	return model.Host{Managed: true, Agent: model.AgentReport{Version: "v1", EgressCleaned: revision}}
}

func TestAnEgressAddressWaitsForTheSwitchesAndThenForTheAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newEgressLab(t)
		l.observe(cleanedUpTo(1))
		if h := l.settled(); h == nil || h.RulesGone {
			t.Fatalf("while a switch is behind, the hold-down is %+v", h)
		}
		l.switches.confirmed.Store(1)
		h := l.settled()
		if awaited := l.keeper.Slow()[egressAddress]; h == nil || !h.RulesGone || !slices.Equal(awaited, []string{"w"}) {
			t.Fatalf("while the agent is behind, the hold-down is %+v, and waits for %v", h, awaited)
		}
		l.observe(model.Host{})
		if l.settled() == nil {
			t.Fatal("it has ended because the host is unreachable")
		}
		l.observe(cleanedUpTo(h.Modified))
		if h := l.settled(); h != nil {
			t.Fatalf("all have confirmed %+v", h)
		}
	})
}

func TestAnEgressAddressWaitsForNoHostWithoutAnAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newEgressLab(t)
		l.switches.confirmed.Store(1)
		l.observe(model.Host{Managed: true})
		if h := l.settled(); h != nil {
			t.Fatalf("it keeps %+v", h)
		}
	})
}

// A cleanup would end the connections of the namespace's new router.
func TestAHostKeepsTheEntriesOfAnAddressThatItsHolderUsesThereAgain(t *testing.T) {
	for name, c := range map[string]struct {
		namespace, gateway string
		cleans             bool
	}{
		"the holder on the host":     {"red", "w", false},
		"the holder on another host": {"red", "other", true},
		"another tenant on the host": {"blue", "w", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &model.Router{Name: c.namespace + "/next", External: &model.External{NetworkID: "egress", IPText: "169.254.192.11"}}
			r.Origin.Namespace = c.namespace
			l := newEgressLab(t, r, &model.RouterStatus{Name: r.Name, Gateway: c.gateway})
			named := len(l.db.Snapshot().HoldDownsOnEgressHost("w")) > 0
			l.switches.confirmed.Store(1)
			l.observe(cleanedUpTo(0))
			if waits := l.settled() != nil; waits != c.cleans || named != c.cleans {
				t.Errorf("%s: the agent is told: %t; the hold-down waits for it: %t", name, named, waits)
			}
		})
	}
}
