package kubernetes

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/labdump"
	"kvnet/integration/server"
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
)

// startSingleServer returns one server that carries a workload, and has a Node.
func startSingleServer(t *testing.T) (*machines, *cluster.World) {
	m := &machines{t: t, ctx: harness.Context(t, 10*time.Minute)}
	binary, err := server.Binary()
	m.must(err)
	world, err := cluster.NewWorld(m.ctx, cluster.Config{Binary: binary})
	m.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			labdump.Save(t, world.Dir)
		}
		m.must(world.Close())
	})
	m.Cluster = world.Cluster
	m.plane, err = StartControlPlane(m.ctx, ".", m.Cluster)
	m.must(err)
	m.must(world.Configure(m.ctx, m.addMachine("s1")))
	return m, world
}

// addMachine starts a server as the chart does for a control plane of one machine, and waits until it has a vote and a recorded Node.
func (m *machines) addMachine(name string) *cluster.Member {
	m.t.Helper()
	join := []string{m.NextHost(0) + ":7946"}
	for _, other := range m.Members {
		join = append(join, other.Gossip)
	}
	added, err := m.Add(m.ctx, cluster.Addition{Name: name, Expect: 1, Join: join})
	m.must(err, m.plane.AddNodes(m.ctx, name))
	m.must(added.Start(m.ctx), m.Connect(m.ctx), cluster.WaitVoters(m.ctx, limit, m.Members...))
	pause.For(m.ctx, 3*time.Second) // the leader compares servers and Nodes each second
	return added
}

func TestTheOnlyServerFollowsItsMachineTwice(t *testing.T) {
	needAPIServer(t)
	harness.NeedRoot(t)
	testenv.Alone(t)
	m, world := startSingleServer(t)
	traffic, err := world.StartTraffic(m.ctx)
	m.must(err)
	world.BurstPause = 50 * time.Millisecond
	var acknowledged []string
	for i, stop := range []func(*server.Server) error{(*server.Server).Kill, (*server.Server).Stop} {
		old, next := m.Members[0], m.addMachine(fmt.Sprint("s", 2+i))
		writes := world.StartBurst(m.ctx, next.Name)
		testenv.Until(t, "writes are acknowledged", func() bool { return writes.Accepted() > 10 })
		m.must(stop(old.Server), m.plane.DeleteNode(m.ctx, old.Name))
		deleted := time.Now()
		accepted, _ := writes.Stop()
		acknowledged = append(acknowledged, accepted...)
		m.must(cluster.WaitVoters(m.ctx, time.Minute, next), world.WaitWrite(m.ctx, next, limit))
		t.Logf("%s takes writes %s after the deletion of %s", next.Name, time.Since(deleted).Round(time.Second), old.Name)
		m.must(world.Missing(m.ctx, next, acknowledged), m.Remove(m.ctx, old))
	}
	m.must(traffic.Stop().None(), world.ProveWork(m.ctx))
}

func TestTwoServersNeverBothGoOnAlone(t *testing.T) {
	needAPIServer(t)
	harness.NeedRoot(t)
	t.Parallel()
	m, world := startSingleServer(t)
	s1, s2 := m.Members[0], m.addMachine("s2")
	write := func(to *cluster.Member) error {
		return to.Write(m.ctx, http.MethodPost, networking+"/network", cluster.NetworkBody("by-"+to.Name, "10.97.0"))
	}
	expectNoWrites := func(to ...*cluster.Member) {
		t.Helper()
		pause.For(m.ctx, removalTime) // nothing marks a removal that does not happen
		for _, s := range to {
			if write(s) == nil {
				t.Fatalf("%s has gone on alone", s.Name)
			}
		}
	}
	m.must(m.Cut(m.ctx, s1, s2, cluster.Everything))
	expectNoWrites(s1, s2)

	t.Log("s1's Node is deleted, and s2's after s1's has registered again")
	m.must(m.plane.DeleteNode(m.ctx, s1.Name), world.WaitWrite(m.ctx, s2, limit))
	m.must(m.plane.AddNodes(m.ctx, s1.Name), m.plane.DeleteNode(m.ctx, s2.Name))
	expectNoWrites(s1)

	t.Log("s1 returns with its disk, and joins again")
	m.must(write(s2), s1.Kill(), m.Heal(m.ctx), s1.Start(m.ctx), cluster.WaitVoters(m.ctx, limit, s1, s2))
	m.must(world.Missing(m.ctx, s1, []string{"by-s2"}))
}
