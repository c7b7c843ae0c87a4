package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

const (
	clusterSize = 3
	// A follower is idle if it sleeps in minAsleep of idleSamples, which are pollInterval apart.
	idleSamples = 20
	minAsleep   = 5
)

func (s *site) followers() []*server.Server {
	return slices.DeleteFunc(slices.Clone(s.servers), func(m *server.Server) bool { return m == s.leader })
}

// addFollowers completes the cluster, and waits until the new servers vote, have all switches and have planned.
func (s *site) addFollowers(ctx context.Context) error {
	began := time.Now()
	for len(s.servers) < clusterSize {
		m, err := s.newMember()
		if err != nil {
			return err
		}
		s.enableBridges(m)
		m.Args = append(m.Args, "--join", s.leader.Gossip)
		if err := m.Launch(); err != nil {
			return err
		}
	}
	if err := s.poll(ctx, time.Second, func(all []sim.Status) (string, error) { return s.missingForCluster(ctx, all) }); err != nil {
		return err
	}
	joined := time.Now()
	s.restartAgents(ctx)
	if _, err := s.settle(ctx, 0, time.Second); err != nil {
		return err
	}
	for _, m := range s.followers() {
		if err := s.waitPlanned(ctx, m); err != nil {
			return err
		}
	}
	if err := s.findLeader(); err != nil {
		return err
	}
	s.report("followers joined in %s, and had their plans %s later; %s leads", short(joined.Sub(began)), short(time.Since(joined)), s.leader.Name)
	return nil
}

// findLeader takes the master of a switch for the leader.
func (s *site) findLeader() error {
	all, err := s.statuses()
	if err == nil {
		s.leader = s.masterOf(all[0])
	}
	return err
}

func (s *site) missingForCluster(ctx context.Context, all []sim.Status) (string, error) {
	for _, m := range s.servers {
		if !m.Running() {
			return "", fmt.Errorf("%s has ended:\n%s", m.Name, m.LogTail())
		}
	}
	if slices.ContainsFunc(all, func(st sim.Status) bool { return st.Controllers < clusterSize }) {
		return "all switches to connect to all servers", nil
	}
	var cluster struct{ Members []api.Member }
	err := whileBusy(ctx, func() error { return s.leader.Read(ctx, "/kvnet/v1/members", &cluster) })
	if len(cluster.Members) < clusterSize || slices.ContainsFunc(cluster.Members, func(m api.Member) bool { return !m.Voter }) {
		return "all servers to vote", err
	}
	return "", err
}

// waitPlanned waits until a follower has computed rules, computes no more, and is idle.
// Its CPU time would not tell, because a starved process uses little too.
func (s *site) waitPlanned(ctx context.Context, m *server.Server) error {
	var computed float64
	return s.waitFor(ctx, pollInterval, func() (string, error) {
		asleep, err := countAsleep(ctx, m)
		if err != nil {
			return "", err
		}
		before := computed
		computed, err = metricOf(ctx, m, "kvnet_owners_computed_total")
		if computed == 0 || computed != before || asleep < minAsleep {
			return fmt.Sprintf("the plan of %s: %.0f more owners, asleep in %d of %d samples", m.Name, computed-before, asleep, idleSamples), err
		}
		return "", err
	})
}

// countAsleep counts the samples in which no thread of a server runs or waits for a core.
func countAsleep(ctx context.Context, m *server.Server) (asleep int, err error) {
	runnable := func(thread procfs.Proc) bool {
		stat, err := thread.Stat() // it fails if the thread has ended
		return err == nil && stat.State == "R"
	}
	for range idleSamples {
		threads, err := procfs.AllThreads(m.PID())
		if err != nil {
			return 0, fmt.Errorf("list the threads of %s: %w", m.Name, err)
		}
		if !slices.ContainsFunc(threads, runnable) {
			asleep++
		}
		if err := pause(ctx, pollInterval); err != nil {
			return 0, err
		}
	}
	return asleep, nil
}
