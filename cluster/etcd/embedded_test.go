package etcd

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"kvnet/internal/test/freeport"
)

func config(t *testing.T, name, listen string) Config {
	return Config{
		Dir: t.TempDir(), Name: name, Listen: listen, Advertise: listen,
		Heartbeat: 50 * time.Millisecond, Election: 500 * time.Millisecond,
		OpTimeout: time.Minute, LeaderTimeout: time.Minute, UpkeepInterval: time.Minute,
		Quota: 1 << 30, MaxOps: 128, FenceKey: "fence/" + name, UnusedKey: "unused",
		Logger: slog.New(slog.DiscardHandler),
	}
}

// testContext ends with the test, or when the test hangs.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// startCluster bootstraps a cluster that runs until the test ends.
func startCluster(t *testing.T, names ...string) []*Server {
	t.Helper()
	plan := Cluster{ID: "test", Members: map[string]string{}}
	for _, name := range names {
		addr, err := freeport.Address()
		if err != nil {
			t.Fatal(err)
		}
		plan.Members[name] = addr
	}
	servers := make([]*Server, len(names))
	var starts sync.WaitGroup
	for i, name := range names {
		c := config(t, name, plan.Members[name])
		c.Cluster = plan
		starts.Go(func() {
			e, err := Start(testContext(t), c, func(err error) { t.Error(err) })
			if err != nil {
				t.Error(err)
				return
			}
			var tasks sync.WaitGroup
			e.Maintain(t.Context(), &tasks)
			t.Cleanup(func() {
				tasks.Wait()
				_ = e.Client().Close() // an in-process client always reports context.Canceled
				if err := e.Stop(); err != nil {
					t.Error(err)
				}
			})
			servers[i] = e
		})
	}
	starts.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return servers
}
