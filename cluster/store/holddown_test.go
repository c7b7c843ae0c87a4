package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"testing"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
)

func TestTheSegmentOfADeletedNetworkIsHeldDown(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.HoldDowns = true
	f := open(t, c)
	f.at(f.Create(ctx(t), &model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: "7"}))
	f.at(f.Create(ctx(t), &model.Port{MAC: model.MAC{2}, NetworkID: "red"}))
	db := f.at(f.Delete(ctx(t), model.KindNetwork, "red"))
	if !db.SegmentHeldDown(&model.Network{ID: "blue", Type: model.NetworkGRE, SegmentID: "7"}, func(*model.Network) bool { return true }) {
		t.Error("another network can use the segment id at once")
	}
}

func TestAHoldDownIsStoredWithItsWrite(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.HoldDowns = true
	f := open(t, c)
	mac := model.MAC{0x6e, 5: 1}
	f.at(f.Create(ctx(t), &model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(1<<24 - 1)}))
	f.at(f.Create(ctx(t), &model.Router{Name: "red", MAC: mac}))
	f.at(f.Delete(ctx(t), model.KindNetwork, "red"))
	f.at(f.Delete(ctx(t), model.KindRouter, "red"))
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	db := open(t, c).Store.db.Snapshot().View
	if keys := db.Keys(model.KindHoldDown); len(keys) != 2 {
		t.Errorf("after a restart the hold-downs are %q, want two", keys)
	}
	for _, tenant := range []string{"red", "blue"} {
		segment, err := freeSegment(db, model.Network{ID: tenant, Type: model.NetworkVXLAN}, netid.AllocatedSegments-1, Allocation{})
		if err != nil || segment != fmt.Sprint(netid.FirstAllocatedSegment) {
			t.Errorf("a new %s gets segment %s, %v; want the search to wrap around", tenant, segment, err)
		}
		if freeMAC(db, model.Router{Name: tenant}, 1, Allocation{}) == mac {
			t.Errorf("a new %s gets the MAC", tenant)
		}
	}
}

// holding opens a store with hold-downs and a term. The only address of the network "net" is held down for the namespace red.
func holding(t *testing.T) (*fixture, Term, netip.Addr) {
	c := config(t)
	c.HoldDowns = true
	f := open(t, c)
	term, err := f.TakeTerm(ctx(t), "test", "1")
	if err != nil {
		t.Fatal(err)
	}
	f.at(f.Create(ctx(t), pool("net", 1)))
	ip := f.at(f.Allocate(ctx(t), term, floatingIPOf("red", "old", netip.Addr{}), Allocation{})).FloatingIP("red/old").FloatingIP
	f.at(f.Delete(ctx(t), model.KindFloatingIP, "red/old"))
	return f, term, ip
}

func floatingIPOf(namespace, name string, ip netip.Addr) Write {
	f := &model.FloatingIP{ID: namespace + "/" + name, NetworkName: "net", FloatingIP: ip}
	f.Origin.Namespace = namespace
	return Write{New: f}
}

func absentGateway() []Decision {
	return []Decision{{New: &model.HoldDown{Identifier: model.HoldDownAbsence, Holder: "gw", Life: math.MaxInt64}}}
}

func TestAnAddressOfAnAbsentGatewayStaysInItsNamespace(t *testing.T) {
	t.Parallel()
	f, term, ip := holding(t)
	f.at(f.Decide(ctx(t), term, absentGateway()))
	for i := range 3 {
		for _, requested := range []netip.Addr{{}, ip} {
			if _, err := f.Allocate(ctx(t), term, Write{New: addressUser(i, requested)}, Allocation{}); !errors.As(err, new(*AllocationError)) {
				t.Errorf("a %s that requests %s: %v", addressUser(i, ip).Kind(), requested, err)
			}
		}
	}
	if _, err := f.Create(ctx(t), waiting("net", 1)); !errors.As(err, new(*NoAddressError)) {
		t.Errorf("a port: %v", err)
	}
	f.at(f.Allocate(ctx(t), term, floatingIPOf("red", "new", netip.Addr{}), Allocation{}))
}

// endingTables ends a hold-down when somebody waits.
type endingTables struct {
	tables
	end func()
}

func (e endingTables) WaitRevision(ctx context.Context, revision int64) error {
	if revision > e.Snapshot().Revision() {
		e.end()
	}
	return e.tables.WaitRevision(ctx, revision)
}

func TestAnAllocationWaitsForConnectedNodes(t *testing.T) {
	t.Parallel()
	f, term, ip := holding(t)
	blue := floatingIPOf("blue", "new", netip.Addr{})
	sandbox, _, err := f.Sandbox(ctx(t))
	if err == nil {
		_, _, err = sandbox.PutAllocating(ctx(t), blue)
	}
	if err != nil {
		t.Errorf("a dry run: %v", err)
	}
	hold := f.Store.db.Snapshot().AddressHoldDown(blue.New, "net", ip)
	end := sync.OnceFunc(func() { f.at(f.EndHoldDowns(ctx(t), term, []*model.HoldDown{hold})) })
	follower := &Store{c: f.Store.c, log: f.Store.log, db: endingTables{f.Store.db, end}, client: f.client, engine: f.engine, life: f.life}
	f.at(follower.Allocate(ctx(t), term, blue, Allocation{}))
}

func TestARestoredGrantOverrulesAHoldDown(t *testing.T) {
	t.Parallel()
	f, term, ip := holding(t)
	db := f.at(f.Allocate(ctx(t), term, floatingIPOf("blue", "running", ip), Allocation{Restoring: true}))
	if left := db.Keys(model.KindHoldDown); len(left) > 0 {
		t.Errorf("%q would take its rules away", left)
	}
}

func TestRecordsThatAnOlderLeaderHasIgnoredAreDropped(t *testing.T) {
	t.Parallel()
	f, term, _ := holding(t)
	f.at(f.Decide(ctx(t), term, append(absentGateway(), Decision{New: &model.HoldDown{Identifier: "VLAN 7", Holder: "red"}})))
	expect := func(want int) {
		t.Helper()
		if _, err := f.TakeTerm(ctx(t), "test", "2"); err != nil {
			t.Fatal(err)
		}
		if got := f.at(f.Revision(ctx(t))).Keys(model.KindHoldDown); len(got) != want {
			t.Errorf("the records are %q, want %d", got, want)
		}
	}
	expect(3)
	if _, err := f.client.Put(ctx(t), leaderKey, `{"v":1,"o":{"name":"older","term":9}}`); err != nil {
		t.Fatal(err)
	}
	expect(1)
}

func TestOnlyARebuildFromFilesRepeatsASegment(t *testing.T) {
	t.Parallel()
	f, term, _ := holding(t)
	start := func(origin model.Origin) uint64 {
		return segmentStart(f.at(f.Revision(ctx(t))).View, &model.Network{ID: "red/app", Origin: origin})
	}
	if start(model.Origin{Kind: "Network.kvnet.io", UID: "1"}) == start(model.Origin{Kind: "Network.kvnet.io", UID: "2"}) {
		t.Error("a team's Network that is created again gets its segment")
	}
	first := start(model.Origin{})
	if start(model.Origin{}) != first {
		t.Error("a file does not give the same segment twice")
	}
	if _, err := f.RaiseEpoch(ctx(t), term.Epoch+1); err != nil {
		t.Fatal(err)
	}
	if start(model.Origin{}) == first {
		t.Error("a store that was rolled back gives a segment that an unread node may have")
	}
}

func TestAStoredHoldDownStaysReadable(t *testing.T) {
	t.Parallel()
	_, kind, key, _ := parseKey("/kvnet/v1/status/hold-down/VLAN%207%20of%20%22red%22%20on%20lan")
	o, err := decodeObject(kind, key, []byte(`{"v":1,"o":{"identifier":"VLAN 7","holder":"red","life":3,"physicalNetwork":"lan"}}`))
	db := state.New()
	if err != nil || db.Replace(1, []model.Object{o}) != nil {
		t.Fatal(err)
	}
	blue := &model.Network{ID: "blue", Type: model.NetworkVLAN, SegmentID: "7"}
	if !db.Snapshot().SegmentHeldDown(blue, func(n *model.Network) bool { return n.PhysicalNetwork == "lan" }) {
		t.Error("it reserves nothing")
	}
}
