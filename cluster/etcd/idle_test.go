package etcd

import (
	"testing"
	"time"

	"kvnet/integration/freeport"
	"kvnet/internal/pause"
)

func TestRaftIdlesOnlyWithoutOtherMembers(t *testing.T) {
	e, ctx := startCluster(t, "a")[0], testContext(t)
	waitIdle := func(want bool) {
		t.Helper()
		for e.idle.Load() != want {
			if !pause.For(ctx, 10*time.Millisecond) {
				t.Fatalf("idle is not %t", want)
			}
		}
	}
	waitIdle(true)
	if _, err := e.client.Put(ctx, "key", "value"); err != nil {
		t.Fatal(err)
	}
	if got, err := e.client.Get(ctx, "key"); err != nil || got.Count != 1 {
		t.Fatalf("a linearizable read while idle: %v, %v", got, err)
	}
	address, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	added, err := e.client.MemberAddAsLearner(ctx, []string{"http://" + address})
	if err != nil {
		t.Fatal(err)
	}
	waitIdle(false)
	if _, err := e.client.MemberRemove(ctx, added.Member.ID); err != nil {
		t.Fatal(err)
	}
	waitIdle(true)
}
