package kubernetes

import (
	"context"
	"encoding/json"
	"net/netip"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// racingStore lets another client write once between a decision and its write.
type racingStore struct {
	*cluster
	before func()
}

func (s *racingStore) race() {
	if before := s.before; before != nil {
		s.before = nil
		before()
	}
}

func (s *racingStore) PutUnder(ctx context.Context, t store.Term, changes []store.Write, a store.Allocation) (int64, error) {
	s.race()
	return s.cluster.PutUnder(ctx, t, changes, a)
}

func (s *racingStore) Allocate(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error) {
	s.race()
	return s.cluster.Allocate(ctx, t, w, a)
}

func TestAnObjectWhoseAddressIsTakenSaysSoAndGetsItLater(t *testing.T) {
	const address = "203.0.113.101"
	for _, c := range []struct {
		kind                      *source.Kind
		namespace, path, manifest string
		stored                    model.Kind
	}{
		{source.TeamKinds[team.KindRouter], "red", "red/r", teamYAML(team.KindRouter, "r", "{external: outside, externalAddress: "+address+"}"), model.KindRouter},
		{source.FloatingIPs, "", "f", floatingIPYAML("f", "flat", address), model.KindFloatingIP},
		{source.Instances, "blue", "blue/vm", vmYAML("vm", "flat", 99, asksFor(address)), model.KindPort},
	} {
		t.Run(c.kind.Name, func(t *testing.T) {
			l := newTeamLab(t)
			l.whole = true
			l.journal.patience = 0
			l.apply("blue", flatYAML("flat", 100, 103))
			holder := &model.Port{MAC: model.MAC{2, 0, 0, 0, 9, 9}, VMName: "secret", NetworkID: outsideID, IP: netip.MustParseAddr(address)}
			l.writer.store = &racingStore{l.cluster, func() { l.byREST(holder) }}

			l.set(manifestIn(t, c.namespace, c.manifest)[0])
			o := l.latest().At(c.kind, c.path)
			x := storeSubjects(o)[0]
			l.conclude(x, l.session.reconcile(t.Context(), x))
			wantRefusal := func() {
				t.Helper()
				l.refused(l.journal.refusalOf(l.db.Snapshot().View, o), address, "the address of a VM")
			}
			wantRefusal()
			l.drain()
			wantRefusal()
			if c.kind.Reports {
				status, _ := json.Marshal(evaluate(o, l.statusInput(o)).patch)
				l.refused(string(status), `"type":"Ready","status":"False"`, address)
			}

			revision, err := engine.Put(t.Context(), []store.Write{{Old: l.db.Snapshot().Port(holder.MAC)}})
			l.must(err)
			l.must(l.db.WaitRevision(t.Context(), revision))
			l.drain()
			var holders []model.Kind
			for h := range l.db.Snapshot().AddressHolders(outsideID, holder.IP) {
				holders = append(holders, l.db.Snapshot().HolderObject(h).Kind())
			}
			wantEqual(t, "the holders afterwards", holders, "["+string(c.stored)+"]")
		})
	}
}
