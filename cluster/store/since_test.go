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
		if upgraded.Load() || version < 24 {
			return nil
		}
		return []string{"old"}
	}
	f := open(t, c)
	wantRefusal := func(_ int64, err error) {
		t.Helper()
		if e, ok := errors.AsType[*model.UpgradeError](err); !ok || e.Field != "distributedFloatingIps" || !slices.Equal(e.Servers, []string{"old"}) {
			t.Fatalf("got %v, want a refusal of distributedFloatingIps", err)
		}
	}
	update := func(change func(*model.Network)) (int64, error) {
		return f.Update(ctx(t), model.KindNetwork, "net", func(o model.Object) (model.Object, error) {
			change(o.(*model.Network))
			return o, nil
		})
	}
	enable := func(n *model.Network) { n.DistributedFloatingIPs = true }
	distributing := pool("net", 1)
	enable(distributing)
	wantRefusal(f.Create(ctx(t), distributing))
	wantRefusal(f.PutUnder(ctx(t), takeTerm(f, "a", "1"), []Write{{New: distributing}}, Allocation{}))
	f.at(f.Create(ctx(t), pool("net", 1)))
	wantRefusal(update(enable))

	upgraded.Store(true)
	f.at(update(enable))

	// An older server that joins later blocks neither other changes nor the field's removal.
	upgraded.Store(false)
	f.at(update(func(n *model.Network) { n.MTU = 1400 }))
	f.at(update(func(n *model.Network) { n.DistributedFloatingIPs = false }))
}
