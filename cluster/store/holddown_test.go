package store

import (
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
