package decide_test

import (
	"net/netip"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

func stateOf(t *testing.T, objects ...model.Object) state.Snapshot {
	t.Helper()
	db := state.New()
	var events []state.Event
	for _, o := range objects {
		*o.Revisions() = model.Meta{Created: 1, Modified: 1}
		events = append(events, state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
	}
	if err := db.Apply(1, events); err != nil {
		t.Fatal(err)
	}
	return db.Snapshot()
}

func TestANetworkKeepsItsZoneForItsLife(t *testing.T) {
	n := &model.Network{ID: "n"}
	zones := decide.NewAllocator(uint32(model.ZoneNetworks), 65535)
	st := decide.Network(stateOf(t, n), n, zones)
	if st.Zone != model.ZoneNetworks || st.Life != n.Created {
		t.Fatalf("%+v", st)
	}
	if again := decide.Network(stateOf(t, n, st), n, zones); again.Zone != st.Zone {
		t.Errorf("then it has zone %d", again.Zone)
	}
	st.Life = 0 // that of a network with the same id before
	if again := decide.Network(stateOf(t, n, st), n, zones); again.Zone == st.Zone {
		t.Error("it has the zone of a network that is gone")
	}
}

func TestAWithdrawalEndsAfterADayAndIsBounded(t *testing.T) {
	now, st := time.Unix(1<<30, 0).UTC(), &model.NetworkStatus{ID: "n", Life: 1}
	decideWith := func(cidr6 netip.Prefix, after time.Duration) {
		n := &model.Network{ID: "n", CIDR6: cidr6}
		st = &model.NetworkStatus{ID: "n", Life: 1, Advertisement: decide.Advertisement(stateOf(t, n, st).View, n, now.Add(after))}
	}
	prefix := func(i byte) netip.Prefix { return netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, i}), 64) }
	for i := range byte(100) {
		decideWith(prefix(i), 0)
	}
	if all := st.Advertisement.Entries; len(all) != 36 || all[0].Withdrawn() || all[1].Prefix != prefix(98) || !all[1].Withdrawn() {
		t.Fatalf("want the prefix and the latest 35 withdrawn ones: %v", all)
	}
	decideWith(netip.Prefix{}, 23*time.Hour)
	decideWith(netip.Prefix{}, 24*time.Hour)
	if all := st.Advertisement.Entries; len(all) != 1 || all[0].Prefix != prefix(99) || !all[0].WithdrawnUntil.Equal(now.Add(47*time.Hour)) {
		t.Fatalf("want only the last prefix, until a day after its removal: %v", all)
	}
	if decideWith(netip.Prefix{}, 47*time.Hour); st.Advertisement != nil {
		t.Errorf("it goes on: %v", st.Advertisement)
	}
}
