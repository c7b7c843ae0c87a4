package leader_test

import (
	"net/netip"
	"testing"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/state"
)

func TestFloatingIPsRankByAgeOnceThatMovesNoTraffic(t *testing.T) {
	l := &ledger{db: state.New()}
	if err := l.db.Replace(1, nil); err != nil {
		t.Fatal(err)
	}
	for i, id := range []string{"old", "new"} {
		l.client(&model.FloatingIP{ID: id, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, byte(i)}), FixedIP: netip.MustParseAddr("10.0.0.5")})
	}
	run(t, leader.DeciderConfig{DB: l.db, Store: l})
	eventually(t, l.db, "a policy", func(s state.Snapshot) bool { return s.Policy() != nil })
	if l.db.Snapshot().Policy().RanksFloatingIPsByAge() {
		t.Fatal("the floating IP that an earlier release has served lost its VM")
	}
	l.remove(model.KindFloatingIP, "old")
	eventually(t, l.db, "age decides", func(s state.Snapshot) bool { return s.Policy().RanksFloatingIPsByAge() })
}
