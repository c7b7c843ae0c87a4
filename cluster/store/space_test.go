package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
)

func bigNetwork(id string) *model.Network {
	n := network(id)
	n.Origin.Name = strings.Repeat("x", 32<<10) // the model does not limit origins
	return n
}

// fill creates objects until the store refuses.
func (f *fixture) fill() (n int) {
	f.t.Helper()
	for ; n < 10000; n++ {
		_, err := f.Create(ctx(f.t), bigNetwork(fmt.Sprint(n)))
		if err != nil {
			wantErr(f.t, err, ErrNoSpace)
			return n
		}
	}
	f.t.Fatal("the quota is not a limit")
	return 0
}

// eventually repeats a write until it isn't refused for want of space.
func (f *fixture) eventually(write func() error) {
	f.t.Helper()
	c := ctx(f.t)
	for {
		err := write()
		if err == nil {
			return
		}
		if !errors.Is(err, ErrNoSpace) || !pause.For(c, 10*time.Millisecond) {
			f.t.Fatalf("still refused: %v", err)
		}
	}
}

func smallQuota(t *testing.T) Config {
	c := config(t)
	c.Quota = 1 << 20
	c.tuning.upkeep = 20 * time.Millisecond
	return c
}

func TestAFullStoreRefusesClientsOnly(t *testing.T) {
	t.Parallel()
	f := open(t, smallQuota(t))
	term := takeTerm(f, "a", "1")
	n := f.fill()
	if n < 10 {
		t.Fatalf("full after %d objects of 32 KiB", n)
	}
	// Everything that is stored is still served, and the leader still leads.
	f.at(f.Decide(ctx(t), term, []Decision{{New: routerStatus("r", "g")}}))
	if got := f.db.Snapshot().Len(model.KindNetwork); got != n {
		t.Fatalf("%d of %d objects", got, n)
	}
	takeTerm(f, "a", "2")

	// Old revisions don't keep it full: deleting makes room. The engine updates its size every
	// 100 ms, so a fast disk has taken several times the quota, and only a fixed rest is sure to fit.
	for i := range n - 5 {
		if _, err := f.Delete(ctx(t), model.KindNetwork, fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	f.eventually(func() error { _, err := f.Create(ctx(t), bigNetwork("after")); return err })
}

func TestHistoryAloneDoesNotFillTheStore(t *testing.T) {
	t.Parallel()
	f := open(t, smallQuota(t))
	f.at(f.Create(ctx(t), bigNetwork("n")))
	for i := range 100 { // three times the quota
		f.eventually(func() error {
			_, err := f.Update(ctx(t), model.KindNetwork, "n", func(o model.Object) (model.Object, error) {
				o.(*model.Network).MTU = int32(i)
				return o, nil
			})
			return err
		})
	}
}

// overfill writes past the store's own limit until the engine refuses.
func (f *fixture) overfill() {
	f.t.Helper()
	value := strings.Repeat("x", 256<<10)
	for range 1000 {
		_, err := f.client.Put(ctx(f.t), prefix+"filler", value)
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return
		}
		if err != nil {
			f.t.Fatal(err)
		}
	}
	f.t.Fatal("the engine has no limit")
}

func TestAnEngineThatRefusesWritesIsPutRight(t *testing.T) {
	t.Parallel()
	c := smallQuota(t)
	c.tuning.headroom = 1 << 20
	c.tuning.upkeep = time.Hour // only when a write was refused
	f := open(t, c)
	f.at(f.Create(ctx(t), network("n")))
	f.overfill()
	_, err := f.TakeTerm(ctx(t), "a", "1")
	wantErr(t, err, ErrNoSpace)
	f.eventually(func() error { _, err := f.TakeTerm(ctx(t), "a", "1"); return err })
	f.at(f.Create(ctx(t), network("m")))
	if f.db.Snapshot().Network("n") == nil {
		t.Fatal("an object was lost on the way")
	}
}

func TestAStoreAtItsQuotaDeletesNetworksAfterAnAlarm(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.Quota = 16 << 20
	c.HoldDowns = true
	c.tuning.headroom = 2 << 20
	c.tuning.upkeep = time.Hour
	f := open(t, c)
	n := network("n")
	n.Type = model.NetworkVXLAN
	n.SegmentID = "7"
	f.at(f.Create(ctx(t), n))
	for i := range 60 {
		// The file may be full before the last one.
		_, err := f.client.Put(ctx(t), fmt.Sprint(prefix, "filler", i), strings.Repeat("x", 256<<10))
		if err != nil && !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Fatal(err)
		}
	}
	f.overfill()
	var revision int64
	f.eventually(func() (err error) {
		revision, err = f.Delete(ctx(t), model.KindNetwork, "n")
		return err
	})
	if f.at(revision, nil).Len(model.KindHoldDown) == 0 {
		t.Error("the deletion has stored no hold-down")
	}
}

func TestAFullStoreIsPutRightWhenItIsOpened(t *testing.T) {
	t.Parallel()
	c := smallQuota(t)
	c.tuning.headroom = 1 << 20
	c.tuning.upkeep = time.Hour
	f := open(t, c)
	f.at(f.Create(ctx(t), network("n")))
	f.overfill()
	f.close()
	f = open(t, c)
	// The engine raises its alarm in the background, so the first write may still meet it.
	f.eventually(func() error { _, err := f.TakeTerm(ctx(t), "a", "1"); return err })
	f.at(f.Create(ctx(t), network("m")))
	if f.db.Snapshot().Network("n") == nil {
		t.Fatal("an object was lost on the way")
	}
}

func TestTheLastSpaceOfTheDiskIsLeftAlone(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.MinFree = 100 << 20
	var free atomic.Int64
	free.Store(1 << 40)
	c.tuning.free = func(string) (int64, bool) { return free.Load(), true }
	f := open(t, c)
	f.at(f.Create(ctx(t), network("n")))

	free.Store(80 << 20)
	_, err := f.Create(ctx(t), network("m"))
	wantErr(t, err, ErrNoSpace)
	if !strings.Contains(err.Error(), c.Dir) || !strings.Contains(err.Error(), "80 MiB") {
		t.Errorf("the error does not say where and how much: %v", err)
	}
	_, err = f.Update(ctx(t), model.KindNetwork, "n", func(o model.Object) (model.Object, error) {
		o.(*model.Network).MTU = 1
		return o, nil
	})
	wantErr(t, err, ErrNoSpace)
	term := takeTerm(f, "a", "1") // the leader's reserve
	f.at(f.Decide(ctx(t), term, []Decision{{New: routerStatus("r", "g")}}))
	f.at(f.Delete(ctx(t), model.KindNetwork, "n"))

	free.Store(40 << 20)
	_, err = f.TakeTerm(ctx(t), "a", "1")
	wantErr(t, err, ErrNoSpace)
	if err := f.Ping(ctx(t)); err != nil {
		t.Fatalf("reading needs space: %v", err)
	}
	f.close()
	f = open(t, c) // a store that exists is opened all the same
	free.Store(1 << 40)
	f.at(f.Create(ctx(t), network("m")))

	free.Store(40 << 20)
	c.Dir = t.TempDir()
	s, err := Open(ctx(t), c, state.New())
	if err == nil {
		t.Error(s.Close())
	}
	wantErr(t, err, ErrNoSpace)
	if _, err := os.Stat(filepath.Join(c.Dir, "etcd", "member")); err == nil {
		t.Error("a store that could not be made was begun")
	}
}

func TestRoomFollowsTheDiskAndAProbeChangesNothing(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.MinFree = 128 << 20
	var free atomic.Int64
	free.Store(1 << 40)
	c.tuning.free = func(string) (int64, bool) { return free.Load(), true }
	f := open(t, c)
	before := f.at(f.Create(ctx(t), network("n")))
	health, _ := f.Health()
	if err := f.ProbeWrite(ctx(t)); err != nil {
		t.Fatal(err)
	}
	if after, _ := f.Health(); after.Committed <= health.Committed {
		t.Error("the probe did not pass the log")
	}
	if after, err := f.Revision(ctx(t)); err != nil || after != before.Revision() {
		t.Errorf("revision %d after the probe, %d before; %v", after, before.Revision(), err)
	}
	for mib, want := range map[int64][2]bool{200: {true, true}, 128: {false, true}, 100: {false, true}, 64: {false, false}} {
		free.Store(mib << 20)
		if clients, leader := f.Room(); [2]bool{clients, leader} != want {
			t.Errorf("%d MiB free: room for clients %t, for the leader %t", mib, clients, leader)
		}
	}
}
