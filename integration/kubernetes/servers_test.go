package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/labdump"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/pause"
)

// removalTime is longer than an idle leader takes to remove the dead server of a deleted Node.
const removalTime = 20 * time.Second

// machines is a cluster of three servers that watch an API server.
type machines struct {
	*cluster.Cluster
	t     *testing.T
	ctx   context.Context
	plane *ControlPlane
}

func startMachines(t *testing.T, nodes ...string) *machines {
	needAPIServer(t)
	harness.NeedRoot(t)
	t.Parallel()
	m := &machines{t: t, ctx: harness.Context(t, 10*time.Minute)}
	binary, err := server.Binary()
	m.must(err)
	l, err := lab.NewFlat(m.ctx, lab.FlatConfig{Workers: 1, Gateways: 1})
	m.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			labdump.Save(t, l.Dir)
		}
		m.must(l.Close())
	})
	m.Cluster, err = cluster.New(m.ctx, l, cluster.Config{Binary: binary})
	m.must(err)
	t.Cleanup(func() { m.must(m.Cluster.Close()) })
	m.plane, err = StartControlPlane(m.ctx, ".", m.Cluster)
	m.must(err)
	m.must(m.plane.AddNodes(m.ctx, nodes...))
	m.must(m.Found(m.ctx, 3))
	harness.Eventually(t, limit, "a leader that has seen the Nodes", func() error {
		var logs string
		for _, s := range m.Members {
			logs += s.LogTail()
		}
		return testsite.Contains(logs, "recorded which servers have Nodes")
	})
	return m
}

func (m *machines) must(errs ...error) {
	m.t.Helper()
	if err := errors.Join(errs...); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machines) wantAllToStay() {
	m.t.Helper()
	pause.For(m.ctx, removalTime) // nothing marks a removal that does not happen
	m.must(cluster.WaitVoters(m.ctx, limit, m.Members...))
}

func TestServersComeAndGoWithTheirNodes(t *testing.T) {
	m := startMachines(t, cluster.Names(3)...)
	leader, err := m.WaitLeader(m.ctx, limit)
	m.must(err)
	others := m.Followers(leader)

	// This leader does not see the deletion, and the next one may never see the Node.
	m.must(leader.Signal(syscall.SIGSTOP), m.plane.DeleteNode(m.ctx, leader.Name), leader.Kill())
	m.must(cluster.WaitVoters(m.ctx, time.Minute, others...))

	// The machine returns with its disk.
	m.must(m.plane.AddNodes(m.ctx, leader.Name), leader.Start(m.ctx))
	m.must(cluster.WaitVoters(m.ctx, limit, m.Members...))
	m.must(leader.Write(m.ctx, http.MethodPost, networking+"/network", cluster.NetworkBody("later", "10.97.0")))

	// A server that an administrator has removed stays out.
	m.must(leader.Stop(), others[0].Write(m.ctx, http.MethodDelete, "/kvnet/v1/cluster/members/"+leader.Name, nil))
	if err := leader.Start(m.ctx); err == nil || leader.Running() {
		t.Fatalf("the removed server runs: %v", err)
	}
	m.must(testsite.Contains(leader.LogTail(), "empty its data directory"))
}

func TestAServerStaysIfItRunsOrHasNoDeletedNode(t *testing.T) {
	m := startMachines(t, "s1", "s2")
	s1, s2, s3 := m.Members[0], m.Members[1], m.Members[2]

	t.Log("s3 is dead and never had a Node, and s2 runs without its Node")
	m.must(s3.Kill(), m.plane.DeleteNode(m.ctx, s2.Name))
	joining, err := m.Add(m.ctx, cluster.Addition{Name: "s4", Apart: true})
	m.must(err)
	m.must(joining.Launch())
	m.wantAllToStay()
	harness.Eventually(t, limit, "a refused join that names the dead member", func() error {
		_, body, err := joining.Do(m.ctx, http.MethodGet, "/readyz", nil)
		return errors.Join(err, testsite.Contains(string(body), "members are down: s3;"))
	})
	m.must(m.Remove(m.ctx, joining), s3.Start(m.ctx))

	t.Log("s2 is paused")
	m.must(s2.Pause())
	m.wantAllToStay()
	m.must(s2.Resume())

	t.Log("s2 is cut off from the leader only")
	leader := m.leaderOtherThan(s2)
	m.must(m.Cut(m.ctx, leader, s2, cluster.Everything))
	m.wantAllToStay()
	m.must(m.Heal(m.ctx))

	t.Log("s1 is cut off from all, and has its Node")
	m.must(m.Isolate(m.ctx, s1, cluster.Everything))
	m.wantAllToStay()
}

func (m *machines) leaderOtherThan(follower *cluster.Member) (leader *cluster.Member) {
	m.t.Helper()
	harness.Eventually(m.t, limit, "another leader than "+follower.Name, func() (err error) {
		if leader, err = m.Leader(m.ctx); leader == follower {
			return errors.New("it leads")
		}
		return err
	})
	return leader
}
