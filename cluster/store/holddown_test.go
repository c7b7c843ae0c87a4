package store

import (
	"fmt"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// slowExpiry makes hold-downs outlast a test.
type slowExpiry struct{ tables }

func (s slowExpiry) HoldDown(e state.Event, _ time.Duration) { s.tables.HoldDown(e, time.Hour) }

func TestTheSegmentOfADeletedNetworkIsHeldDown(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.tuning.tables = func(db tables) tables { return slowExpiry{db} }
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
	var older []string
	c := config(t)
	c.HoldDowns = true
	c.ServersBefore = func(int) []string { return older }
	f := open(t, c)
	mac := model.MAC{0x6e, 5: 1}
	f.at(f.Create(ctx(t), &model.Network{ID: "red", Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(firstSegment)}))
	f.at(f.Create(ctx(t), &model.Router{Name: "red", MAC: mac}))
	f.at(f.Delete(ctx(t), model.KindNetwork, "red"))
	f.at(f.Delete(ctx(t), model.KindRouter, "red"))
	older = []string{"s2"}
	f.at(f.Create(ctx(t), &model.Router{Name: "during an upgrade", MAC: model.MAC{2}}))
	f.at(f.Delete(ctx(t), model.KindRouter, "during an upgrade"))
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	db := open(t, c).Store.db.Snapshot().View
	if keys := db.Keys(model.KindHoldDown); len(keys) != 2 {
		t.Errorf("after a restart the hold-downs are %q, want two", keys)
	}
	for _, tenant := range []string{"red", "blue"} {
		segment, err := freeSegment(db, tenant, 0)
		if err != nil || (segment == fmt.Sprint(firstSegment)) != (tenant == "red") {
			t.Errorf("%s gets segment %s, %v", tenant, segment, err)
		}
		if got := freeMAC(db, tenant, 1); (got == mac) != (tenant == "red") {
			t.Errorf("%s gets MAC %s", tenant, got)
		}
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
