package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/kubernetes"
	"kvnet/southbound/vswitch"
)

// A store that was restored from a backup, or copied with its disk, has the epochs of its original, and so could take that
// cluster's switches. It writes to no switch, host or Kubernetes object until the nodes show that the original has stopped.

const (
	originalInterval = time.Second
	// A round of reads ends roundTimeout after its start, or roundRest after the first response from a node of the original.
	// A running original is connected to nearly all nodes, so not all have to respond.
	roundTimeout = 10 * time.Second
	roundRest    = 2 * time.Second
	roundReaders = 64
	// recheckTimeout is enough for a verdict if the nodes update their status at the default interval.
	recheckTimeout = 30 * time.Second
)

const (
	uncheckedReason = "the store was restored or has moved, and the cluster that it came from may still run"
	copyReason      = "the store is a copy: the cluster that it came from was still running"
	copyRemedy      = "to replace that cluster, stop all its servers, and run kvnet adopt --yes"
)

// original says whether the cluster that the store came from keeps the switches. Without --manage-bridges
// no OVSDB is read or written, and only the switches connect that an administrator has pointed here.
func (s *server) original() store.Original {
	if !s.c.ManageBridges {
		return store.OriginalGone
	}
	return s.node.Store().Ownership().Original
}

// originalCheck finds out for one term whether the original of the store still runs.
type originalCheck struct {
	s    *server
	term store.Term
	// unread is closed when no node can be read.
	unread chan struct{}
	// obstacle says what the last round has found.
	obstacle atomic.Pointer[api.Finding]
}

func newOriginalCheck(s *server, t store.Term) *originalCheck {
	return &originalCheck{s: s, term: t, unread: make(chan struct{})}
}

// await returns when the switches are this cluster's, by its own verdict or by an adoption, or when ctx ends.
// If no node can be read, it has Kubernetes name them meanwhile, because the store may have none that still exists.
func (c *originalCheck) await(ctx context.Context, watcher *kubernetes.Watcher) error {
	if c.s.original() == store.OriginalGone {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	return runAll(ctx, []part{
		{"look for the cluster that the store came from", func(ctx context.Context) error {
			defer stop()
			c.run(ctx)
			return nil
		}},
		part{"read the Nodes of Kubernetes", watcher.StoreNodes}.after(c.unread, 0),
	})
}

func (c *originalCheck) run(ctx context.Context) {
	history := new(connectionHistory)
	for c.s.original() != store.OriginalGone {
		if c.s.original() == store.OriginalUnchecked {
			decided, err := c.check(ctx, history)
			if err != nil && ctx.Err() == nil {
				c.s.log.Warn("cannot check whether the cluster that the store came from still runs; retrying", "error", err)
			}
			if decided {
				continue
			}
		}
		if !pause.For(ctx, originalInterval) {
			return
		}
	}
	c.s.of.Examine()
}

// check reads the nodes once, and stores the verdict if there is one.
func (c *originalCheck) check(ctx context.Context, history *connectionHistory) (decided bool, err error) {
	cluster, err := c.s.node.Store().FirstClusterID(ctx)
	if err != nil {
		return false, err
	}
	began := time.Now()
	round := c.s.readControllers(ctx, cluster, history)
	verdict, evidence := history.evaluate(round, began)
	if verdict == store.OriginalUnchecked {
		c.noteObstacle(round, evidence)
		return false, nil
	}
	if verdict == store.OriginalRunning {
		c.s.log.Error(copyReason+"; "+copyRemedy, "node", evidence.node, "controller", evidence.target)
	}
	// The original may have had later terms than a copy of its disk knows.
	outdated := verdict == store.OriginalGone && round.generation >= c.term.Generation() && c.s.node.Store().Ownership().Has(uint32(round.generation>>32))
	if outdated {
		if _, err := c.s.raiseEpoch(ctx, c.term); err != nil {
			return false, err
		}
	}
	if err := c.s.node.Store().DecideOriginal(ctx, verdict); err != nil {
		return false, err
	}
	if outdated {
		c.s.node.Renew()
	}
	return true, c.s.catchUp(ctx)
}

// noteObstacle records why a round has brought no verdict.
func (c *originalCheck) noteObstacle(round controllerRound, evidence formerController) {
	if round.conclusive() || evidence.connected {
		c.obstacle.Store(c.finding(uncheckedReason+": "+evidence.String(),
			fmt.Sprintf("if its servers have stopped, wait until that has shown for %.0f s; else stop them, unless this is a rehearsal", absenceTime.Seconds())))
		return
	}
	why := "it has no node to ask"
	if round.failure != nil {
		why = fmt.Sprintf("none of its nodes can be read, such as %v", round.failure)
	}
	c.obstacle.Store(c.finding(uncheckedReason+"; "+why,
		"unless this is a rehearsal, let the servers reach the nodes' OVSDB, or stop that cluster and run kvnet adopt --yes"))
	if !isClosed(c.unread) {
		close(c.unread)
	}
}

// originalConnection reads the nodes again, and returns a connection to a server of the original, or nil.
// A node's status may be outdated. With confirm, it waits for that to show, for at most recheckTimeout.
func (s *server) originalConnection(ctx context.Context, confirm bool) (*formerController, error) {
	cluster, err := s.node.Store().FirstClusterID(ctx)
	if err != nil {
		return nil, err
	}
	history := new(connectionHistory)
	start := time.Now()
	for {
		began := time.Now()
		round := s.readControllers(ctx, cluster, history)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		verdict, evidence := history.evaluate(round, began)
		last := !confirm || time.Since(start) > recheckTimeout
		switch {
		case evidence.connected && (last || verdict == store.OriginalRunning):
			return &evidence, nil
		// An original that has just restarted shows only in the next status.
		case !evidence.connected && (last || evidence.target == "" || time.Since(start) > reconnectTime+evidence.interval):
			return nil, nil
		}
		if !pause.For(ctx, originalInterval) {
			return nil, ctx.Err()
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (c *originalCheck) finding(found, remedy string) *api.Finding {
	return &api.Finding{
		Severity: api.SeverityProblem, Check: "cluster", Subject: "server " + c.s.c.Name, Found: found,
		Affects: "all changes", Action: "it leaves the switches as they are", Cure: remedy,
	}
}

// problem returns why the leader does not take the switches, or nil.
func (c *originalCheck) problem() *api.Finding {
	switch c.s.original() {
	case store.OriginalRunning:
		return c.finding(copyReason, copyRemedy)
	case store.OriginalUnchecked:
		return c.obstacle.Load()
	}
	return nil
}

// readControllers finds the controllers that the cluster with an id has given to nodes, and that are no members.
func (s *server) readControllers(ctx context.Context, cluster string, history *connectionHistory) (out controllerRound) {
	nodes := history.connectedFirst(slices.Collect(s.db.Snapshot().Nodes()))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deadline := time.AfterFunc(roundTimeout+s.node.Grace(), cancel)
	defer deadline.Stop()
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(roundReaders)
	for _, n := range nodes {
		g.Go(func() error {
			inventory, err := diagnoser{s}.inventory(ctx, n)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.failure = fmt.Errorf("%s: %w", n.Hostname, err)
				return nil
			}
			out.read = append(out.read, n.Hostname)
			controllers, witness := s.formerControllers(n, inventory, cluster)
			if !witness {
				return nil
			}
			out.controllers = append(out.controllers, controllers...)
			out.generation = max(out.generation, inventory.Generation)
			if out.witnesses++; out.witnesses == 1 {
				deadline.Reset(roundRest + s.node.Grace())
			}
			return nil
		})
	}
	_ = g.Wait() // what fails is in out
	return out
}

// formerControllers also reports whether the cluster has configured any controller of the node.
func (s *server) formerControllers(n *model.Node, inventory vswitch.Inventory, cluster string) (out []formerController, configured bool) {
	i := slices.IndexFunc(inventory.Bridges, func(b vswitch.BridgeSettings) bool { return b.Name == model.BridgeIntegration })
	if i < 0 {
		return nil, false
	}
	bridge := inventory.Bridges[i]
	for _, c := range bridge.Controllers {
		if c.Cluster != cluster {
			continue
		}
		configured = true
		own, otherMember := s.controllers.identify(c.Target, n.ManagementIP)
		// A server with the original's settings may advertise the original's address.
		isMember := otherMember || own && (isLocalController(c.Target) || s.of.Session(bridge.DPID) != nil)
		if !isMember {
			out = append(out, formerController{nodeController{n.Hostname, c.Target}, c.Connected, c.Age, inventory.StatusInterval})
		}
	}
	return out, configured
}
