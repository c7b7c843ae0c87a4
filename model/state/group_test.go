package state

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
)

func TestAWorkersNetworksAreReadAgainExactlyWhenOneComesOrGoes(t *testing.T) {
	const worker = model.DPID(1)
	networks := []string{"a", "a/b", "ab"}
	rapid.Check(t, func(t *rapid.T) {
		db, revision := New(), int64(0)
		sub, _ := db.Subscribe()
		defer sub.Close()
		apply := func(o model.Object, deleted bool) {
			revision++
			*o.Revisions() = model.Meta{Created: revision, Modified: revision}
			e := Event{Kind: o.Kind(), Key: o.Key(), Object: o}
			if deleted {
				e.Object = nil
			}
			if err := db.Apply(revision, []Event{e}); err != nil {
				t.Fatal(err)
			}
		}
		apply(&model.Node{Hostname: "reader"}, false)
		f := NewFollower[[]string](Objects(model.KindNode))
		var got []string
		var before [2][]string // the networks of ports, and of statuses
		for round := range rapid.IntRange(1, 30).Draw(t, "rounds") {
			for range rapid.IntRange(1, 3).Draw(t, "changes at once") {
				mac, network := model.MAC{2, rapid.ByteRange(0, 5).Draw(t, "port")}, rapid.SampledFrom(networks).Draw(t, "network")
				device := model.DeviceID(model.DPID(rapid.IntRange(1, 2).Draw(t, "worker")).String())
				versions := []model.Object{&model.Port{MAC: mac, NetworkID: network, DeviceID: device}, &model.PortStatus{MAC: mac, NetworkID: network, DeviceID: device}}
				apply(rapid.SampledFrom(versions).Draw(t, "object"), rapid.IntRange(0, 3).Draw(t, "fate") == 0)
			}
			snap, changes := sub.Take()
			units := f.Update(snap.View, changes)
			for _, u := range units {
				f.Run(u, func(db View) { got = db.NetworksByDevice(worker) })
			}
			var now [2][]string
			for _, id := range networks {
				if len(slices.Collect(snap.PortsByPlace(id, worker))) > 0 {
					now[0] = append(now[0], id)
				}
				if len(slices.Collect(snap.PortStatusesByPlace(id, worker))) > 0 {
					now[1] = append(now[1], id)
				}
			}
			if want := slices.Compact(slices.Sorted(slices.Values(slices.Concat(now[:]...)))); !slices.Equal(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
			if round > 0 && len(units) > 0 && slices.Equal(before[0], now[0]) && slices.Equal(before[1], now[1]) {
				t.Fatalf("read again although the networks are still %q", now)
			}
			before = now
		}
	})
}
