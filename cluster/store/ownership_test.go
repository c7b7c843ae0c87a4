package store

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/internal/pause"
)

// sees waits until the watch has brought an ownership in.
func (f *fixture) sees(what string, ok func(Ownership) bool) {
	f.t.Helper()
	for c := ctx(f.t); !ok(f.Ownership()); {
		if !pause.For(c, 5*time.Millisecond) {
			f.t.Fatalf("not seen in time: %s; there is %+v", what, f.Ownership())
		}
	}
}

func TestAStoreKnowsItsFormerEpochs(t *testing.T) {
	t.Parallel()
	c := config(t)
	f := open(t, c)
	first := takeTerm(f, "a", "1").Epoch
	if o := f.Ownership(); !slices.Equal(o.Epochs, []uint32{first}) {
		t.Errorf("a new store of epoch %d has had the epochs %d", first, o.Epochs)
	}
	for _, e := range []uint32{first + 10, first + 20} {
		if now, err := f.RaiseEpoch(ctx(t), e); err != nil || now != e {
			t.Fatalf("epoch %d, %v", now, err)
		}
	}
	all := []uint32{first, first + 10, first + 20}
	f.sees("all epochs", func(o Ownership) bool { return slices.Equal(o.Epochs, all) })

	// A version that knows nothing of former epochs raises its own by the meta key
	// alone. The next one that knows them keeps that one, too.
	m, _, err := f.readMeta(ctx(t))
	if err != nil {
		t.Fatal(err)
	}
	m.Epoch += 10
	value, err := encodeValue(m)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.client.Put(ctx(t), metaKey, string(value)); err != nil {
		t.Fatal(err)
	}
	all = append(all, first+30)
	f.sees("the epoch of an old version", func(o Ownership) bool { return slices.Equal(o.Epochs, all) })
	if _, err := f.RaiseEpoch(ctx(t), first+40); err != nil {
		t.Fatal(err)
	}
	f.close()
	all = append(all, first+40)
	if o := open(t, c).Ownership(); !slices.Equal(o.Epochs, all) {
		t.Errorf("after a restart the epochs are %d, want %d", o.Epochs, all)
	}
}

func TestWhoseRestartedSwitchesAreIsDecidedOnce(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	own := f.Ownership().Epochs
	for _, owner := range []Owner{AnotherOne, ThisCluster} {
		if err := f.DecideRestarted(ctx(t), owner); err != nil {
			t.Fatal(err)
		}
		f.sees("the first decision", func(o Ownership) bool { return o.Restarted == AnotherOne && slices.Equal(o.Epochs, own) })
	}
	// Unless they are adopted.
	if err := f.AdoptEpochs(ctx(t), 7, 5, 7); err != nil {
		t.Fatal(err)
	}
	all := append([]uint32{5, 7}, own...)
	f.sees("the adoption", func(o Ownership) bool { return o.Restarted == ThisCluster && slices.Equal(o.Epochs, all) })
}

func TestADamagedOwnershipChangesNothing(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	if err := f.DecideRestarted(ctx(t), ThisCluster); err != nil {
		t.Fatal(err)
	}
	f.sees("the decision", func(o Ownership) bool { return o.Restarted == ThisCluster })
	f.read([]*clientv3.Event{{Type: mvccpb.PUT, Kv: &mvccpb.KeyValue{Key: []byte(ownershipKey), Value: []byte("{")}}})
	if o := f.Ownership(); o.Restarted != ThisCluster {
		t.Errorf("it is %+v", o)
	}
	if bad := f.Unreadable(); len(bad) != 1 || bad[0].Key != ownershipKey {
		t.Errorf("it is not among the unreadable values: %v", bad)
	}
}
