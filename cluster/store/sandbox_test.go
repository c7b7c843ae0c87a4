package store

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
)

// growTo stores ports until there are n.
func (f *fixture) growTo(n int) {
	for have := f.db.Snapshot().Len(model.KindPort); have < n; have += 100 {
		var writes []Write
		for i := have; i < have+100; i++ {
			ip := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})
			writes = append(writes, Write{New: &model.Port{MAC: model.MAC{2, 1, 0, 0, byte(i >> 8), byte(i)}, NetworkID: "net", IP: ip}})
		}
		f.at(f.Put(ctx(f.t), writes))
	}
}

// tryTwoChanges is the dry run of a small apply.
func (f *fixture) tryTwoChanges() {
	sandbox, _, err := f.Sandbox(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	for _, o := range []model.Object{network("other"), waiting("net", 1)} {
		if _, err := sandbox.Create(f.t.Context(), o); err != nil {
			f.t.Fatal(err)
		}
	}
}

// It is not parallel, because it counts the allocations of the whole process.
func TestTheCostOfASandboxDoesNotGrowWithTheStore(t *testing.T) {
	f := open(t, config(t))
	f.at(f.Create(ctx(t), pool("net", 10)))
	f.growTo(100)
	small := testing.AllocsPerRun(5, f.tryTwoChanges)
	f.growTo(2000)
	if large := testing.AllocsPerRun(5, f.tryTwoChanges); large > 2*small {
		t.Errorf("%.0f allocations with 100 ports, and %.0f with 2,000", small, large)
	}
}

func BenchmarkSandbox(b *testing.B) {
	f := open(b, quiet(b))
	f.at(f.Create(ctx(b), pool("net", 10)))
	for _, ports := range []int{500, 50000} {
		f.growTo(ports)
		b.Run(fmt.Sprint(ports), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				f.tryTwoChanges()
			}
		})
	}
}

func TestASandboxAndItsStoreDoNotSeeEachOthersWrites(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.at(f.Create(ctx(t), pool("net", 1)))
	f.at(f.Create(ctx(t), &model.Router{Name: "r"}))
	f.at(f.Create(ctx(t), &model.FloatingIP{ID: "f", RouterName: "r"}))
	holder := f.created(waiting("net", 1))
	sandbox, db, err := f.Sandbox(ctx(t))
	if err != nil {
		t.Fatal(err)
	}
	f.at(f.Create(ctx(t), network("later")))
	f.at(f.Delete(ctx(t), model.KindFloatingIP, "f"))
	want := func(what string, wanted error) func(int64, error) {
		return func(_ int64, err error) {
			t.Helper()
			if !errors.Is(err, wanted) {
				t.Errorf("%s: %v, want %v", what, err, wanted)
			}
		}
	}
	want("create a stored network", ErrExists)(sandbox.Create(ctx(t), network("net")))
	want("create a network that was stored later", nil)(sandbox.Create(ctx(t), network("later")))
	want("delete a router in use", ErrInUse)(sandbox.Delete(ctx(t), model.KindRouter, "r"))
	want("delete its floating IP", nil)(sandbox.Delete(ctx(t), model.KindFloatingIP, "f"))
	want("delete the router", nil)(sandbox.Delete(ctx(t), model.KindRouter, "r"))
	want("delete it again", ErrNotFound)(sandbox.Delete(ctx(t), model.KindRouter, "r"))
	want("release the only address", nil)(sandbox.Delete(ctx(t), model.KindPort, holder.Key()))
	next := waiting("net", 2)
	want("take it", nil)(sandbox.Create(ctx(t), next))
	if p := db.Snapshot().Port(next.MAC); p == nil || p.IP != holder.IP {
		t.Errorf("the sandbox has the port %+v, want one with %s", p, holder.IP)
	}
	if stored := f.at(f.revision(ctx(t))); stored.Router("r") == nil || stored.Port(holder.MAC) == nil || stored.Port(next.MAC) != nil {
		t.Error("the sandbox has changed the store")
	}
}
