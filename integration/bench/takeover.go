package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

const (
	clusterSize = 3
	// deleteHold is a little longer than a new leader may postpone deletions.
	deleteHold = 11 * time.Second
	// A follower is idle if it uses less than idleShare of a core for idleWindow. The wait for that ends after idleLimit.
	idleShare  = 0.1
	idleWindow = 3 * time.Second
	idleLimit  = 3 * time.Minute
)

// takeover is how a new leader took over programmed switches. A site without hosts has no times for gateways and hosts.
type takeover struct {
	gateways, switches, hosts time.Duration
	flowMods                  int
	usage                     usage
}

func (t takeover) String() string {
	text := "all switches served after " + short(t.switches)
	if t.hosts > 0 {
		text += fmt.Sprintf(", the gateways' after %s, OVSDB after %s", short(t.gateways), short(t.hosts))
	}
	return fmt.Sprintf("%s; %d flow-mods; %s", text, t.flowMods, t.usage)
}

// measureTakeover calls trigger, after which one of the candidates becomes the leader.
func (s *site) measureTakeover(ctx context.Context, name string, candidates []*server.Server, trigger func() error) (t takeover, err error) {
	before, err := s.statuses()
	if err != nil {
		return t, err
	}
	var served time.Time
	t.usage, err = s.measurePhase(ctx, name, candidates, func() (err error) {
		began := time.Now()
		if err := trigger(); err != nil {
			return err
		}
		if len(s.hosts) > 0 {
			if t.gateways, err = s.waitServed(ctx, began, isGatewaySwitch); err != nil {
				return err
			}
		}
		if t.switches, err = s.waitServed(ctx, began, anySwitch); err != nil {
			return err
		}
		t.hosts, err = s.waitClaimed(ctx, began)
		served = time.Now()
		return err
	})
	if err != nil {
		return t, err
	}
	if err := pause(ctx, deleteHold-time.Since(served)); err != nil {
		return t, err
	}
	after, err := s.settle(ctx, 0, settleTime)
	t.flowMods = after.flowMods - totalsOf(before).flowMods
	return t, err
}

// measureLeaderFailure adds followers and kills the leader. It also returns the larger peak memory of a follower.
func (s *site) measureLeaderFailure(ctx context.Context, name string) (t takeover, followerPeak int64, err error) {
	if err := s.addFollowers(ctx); err != nil {
		return t, 0, err
	}
	before := map[*server.Server]usage{}
	for _, m := range s.followers() {
		if _, err := s.liveHeap(ctx, name+"-follower", m); err != nil {
			return t, 0, err
		}
		if before[m], err = usageOf(ctx, m); err != nil {
			return t, 0, err
		}
		followerPeak = max(followerPeak, before[m].peak)
		s.report("follower %s: %s", m.Name, before[m])
	}
	if t, err = s.measureTakeover(ctx, name+"-takeover", s.followers(), s.leader.Kill); err != nil {
		return t, 0, err
	}
	t.usage = t.usage.since(before[s.leader])
	s.report("takeover by %s from a killed leader: %s", s.leader.Name, t)
	return t, followerPeak, nil
}

func (s *site) followers() []*server.Server {
	return slices.DeleteFunc(slices.Clone(s.servers), func(m *server.Server) bool { return m == s.leader })
}

// addFollowers completes the cluster, and waits until the new servers vote, have all switches and are idle.
func (s *site) addFollowers(ctx context.Context) error {
	began := time.Now()
	for len(s.servers) < clusterSize {
		m, err := s.newMember()
		if err != nil {
			return err
		}
		m.ManageBridges, m.Args = true, append(m.Args, "--join", s.leader.Gossip)
		if err := m.Launch(); err != nil {
			return err
		}
	}
	if err := s.poll(ctx, time.Second, func(all []sim.Status) (string, error) { return s.missingForCluster(ctx, all) }); err != nil {
		return err
	}
	joined := time.Now()
	used := map[*server.Server]time.Duration{}
	var share float64
	err := s.poll(ctx, idleWindow, func(all []sim.Status) (string, error) {
		s.followMaster(all[0])
		share = 0
		for _, m := range s.followers() {
			cpu, err := cpuTimeOf(m)
			if err != nil {
				return "", err
			}
			share, used[m] = max(share, over(cpu-used[m], idleWindow)), cpu
		}
		waited := time.Since(joined)
		if waited < idleWindow || share > idleShare && waited < idleLimit || totalsOf(all).unread > 0 {
			return fmt.Sprintf("idle followers: one uses %.0f %% of a core", 100*share), nil
		}
		return "", nil
	})
	if err == nil {
		s.report("followers joined in %s; %s later each uses at most %.0f %% of a core, and %s leads",
			short(joined.Sub(began)), short(time.Since(joined)), 100*share, s.leader.Name)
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
