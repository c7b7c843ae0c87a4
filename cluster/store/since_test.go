package store

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"kvnet/model"
)

func TestANewFieldWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	var upgraded atomic.Bool
	c := config(t)
	c.ServersBefore = func(version int) []string {
		if upgraded.Load() || version <= 15 {
			return nil
		}
		return []string{"old"}
	}
	f := open(t, c)
	wantRefusal := func(_ int64, err error) {
		t.Helper()
		if e, ok := errors.AsType[*model.UpgradeError](err); !ok || e.Field != "enableGateway" || !slices.Equal(e.Servers, []string{"old"}) {
			t.Fatalf("got %v, want a refusal of enableGateway", err)
		}
	}
	update := func(change func(*model.Node)) (int64, error) {
		return f.Update(ctx(t), model.KindNode, "w1", func(o model.Object) (model.Object, error) {
			change(o.(*model.Node))
			return o, nil
		})
	}
	enable := func(n *model.Node) { n.EnableGateway = true }
	combined := node("w1", "of:1", "of:2")
	enable(combined)
	wantRefusal(f.Create(ctx(t), combined))
	wantRefusal(f.PutUnder(ctx(t), takeTerm(f, "a", "1"), []Write{{New: combined}}, Allocation{}))
	f.at(f.Create(ctx(t), node("w1", "of:1", "of:2")))
	wantRefusal(update(enable))

	upgraded.Store(true)
	f.at(update(enable))

	// An older server that joins later blocks neither other changes nor the field's removal.
	upgraded.Store(false)
	f.at(update(func(n *model.Node) { n.Drained = true }))
	f.at(update(func(n *model.Node) { n.EnableGateway = false }))
}
