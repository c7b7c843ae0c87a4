package kubernetes

import (
	"fmt"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// running is a cluster with the examples, whose VM web-1 runs on w1 and is pinged from outside.
func running(t *testing.T, servers int) (*Cluster, *VM, *probe.Stream) {
	t.Helper()
	ctx := harness.Context(t, 10*time.Minute)
	k := startCluster(t, ctx, servers)
	k.must(t, ctx, "kubectl apply -k ../../deploy/examples")
	v, err := k.VM(ctx, "web-1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := v.Start(ctx, "w1"); err != nil {
		t.Fatal(err)
	}
	k.asks(t, ctx, v)
	pings, err := probe.StartPing(k.Host(lab.External).NS, FloatingIP, 20*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	return k, v, pings
}

// The server that leads dies while a VM is plugged in on two workers. The VM switches before
// there is another leader, which hears of it from Kubernetes.
func TestAMigrationOutlivesTheLeader(t *testing.T) {
	k, v, pings := running(t, 3)
	ctx := harness.Context(t, 5*time.Minute)
	m, err := v.Migrate(ctx, "w2")
	if err != nil {
		t.Fatal(err)
	}
	k.waitClosed(ctx, t)
	leader, err := k.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	at := span{from: pings.Position()}
	if err := m.Switch(ctx); err != nil {
		t.Fatal(err)
	}
	before := pings.Answered()
	harness.Eventually(t, ovs.Patience(2*soon), "pings of the VM where it runs now", func() error {
		if n := pings.Answered() - before; n < 20 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
	at.to = pings.Position()
	if err := m.Complete(ctx); err != nil {
		t.Fatal(err)
	}
	k.asks(t, ctx, v)
	r := pings.Stop()
	t.Logf("%s; no leader and a switch: %v", r, at)
	judge(t, r, at)
}

// While the API server hangs, and while it is gone, all goes on. What has changed meanwhile is
// brought about as soon as it is back.
func TestTrafficGoesOnWithoutTheAPIServer(t *testing.T) {
	k, v, pings := running(t, 1)
	ctx := harness.Context(t, 5*time.Minute)
	report := func(want bool) {
		t.Helper()
		harness.Eventually(t, limit, fmt.Sprintf("the API server can be read: %v", want), func() error {
			var r struct {
				Connected bool
				Reason    string
			}
			if err := k.Servers[0].Read(ctx, watch, &r); err != nil || r.Connected == want {
				return err
			}
			return fmt.Errorf("%+v", r)
		})
	}
	const process = `"$(cat "$RUN/kube-apiserver.pid")"`
	k.must(t, ctx, "kill -STOP "+process+"; sleep 15; kill -CONT "+process)
	k.must(t, ctx, "kubectl annotate node w1 seen=yes") // it answers
	report(true)

	gone := time.Now()
	k.must(t, ctx, "./apiserver stop")
	report(false)
	time.Sleep(time.Until(gone.Add(time.Minute))) // the fault itself
	k.must(t, ctx, "./apiserver start; kubectl delete floatingip web")
	report(true)
	harness.Eventually(t, limit, "the deletion", func() error {
		var list struct {
			FloatingIPs []any `json:"floating-ips"`
		}
		if err := k.Servers[0].Read(ctx, networking+"/floating-ip", &list); err != nil || len(list.FloatingIPs) == 1 {
			return err
		}
		return fmt.Errorf("there are %d floating IPs", len(list.FloatingIPs))
	})
	k.asks(t, ctx, v)
	r := pings.Stop()
	t.Log(r)
	judge(t, r, span{-1, -1})
}
