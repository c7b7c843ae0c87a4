package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/southbound/vswitch"
)

// A restored store has the epochs of its original, which is the cluster that made the backup, and so could take that
// cluster's switches. It writes to no switch or host until the nodes show that the original has stopped.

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
	uncheckedReason = "the store was restored, and the cluster that made the backup may still run"
	copyReason      = "the store is a copy: the cluster that made the backup was running when it was restored"
	copyRemedy      = "to replace that cluster, stop all its servers, and run kvnet adopt --yes"
)

// original says whether the cluster of a restored backup keeps the switches. Without --manage-bridges
// no OVSDB is read or written, and only the switches connect that an administrator has pointed here.
func (s *server) original() store.Original {
	if !s.c.ManageBridges {
		return store.OriginalGone
	}
	return s.node.Store().Ownership().Original
}

// originalCheck finds out for one term whether the original of a restored store still runs.
type originalCheck struct {
	s *server
	// unseen is closed when no node shows the original, though perhaps none was read. gone is closed when the
	// switches are this cluster's. Both are nil if they were so from the start.
	unseen, gone chan struct{}
	// obstacle says what the last round has found.
	obstacle atomic.Pointer[api.Finding]
}

func newOriginalCheck(s *server) *originalCheck {
	if s.original() == store.OriginalGone {
		return &originalCheck{s: s}
	}
	return &originalCheck{s: s, unseen: make(chan struct{}), gone: make(chan struct{})}
}

// run returns when the switches are this cluster's, by its own verdict or by an adoption, or when ctx ends.
func (c *originalCheck) run(ctx context.Context) error {
	if c.gone == nil {
		return nil
	}
	// Kubernetes may have to name the nodes first, if the backup has none that still exists.
	closeUnseen := sync.OnceFunc(func() { close(c.unseen) })
	history := new(connectionHistory)
	for c.s.original() != store.OriginalGone {
		if c.s.original() == store.OriginalUnchecked {
			decided, err := c.check(ctx, history, closeUnseen)
			if err != nil && ctx.Err() == nil {
				c.s.log.Warn("cannot check whether the cluster that made the backup still runs; retrying", "error", err)
			}
			if decided {
				continue
			}
		}
		if !pause.For(ctx, originalInterval) {
			return nil
		}
	}
	c.s.of.Examine()
	closeUnseen()
	close(c.gone)
	return nil
}

// check reads the nodes once, and stores the verdict if there is one.
func (c *originalCheck) check(ctx context.Context, history *connectionHistory, unseen func()) (decided bool, err error) {
	cluster, err := c.s.node.Store().FirstClusterID(ctx)
	if err != nil {
		return false, err
	}
	began := time.Now()
	found := c.s.readControllers(ctx, cluster)
	verdict, evidence := history.evaluate(found.controllers, began)
	switch {
	case verdict == store.OriginalUnchecked:
		c.obstacle.Store(c.finding(uncheckedReason+": "+evidence.String(), "if that server runs, stop it, unless this is a rehearsal"))
		return false, nil
	case verdict == store.OriginalRunning:
		c.s.log.Error(copyReason+"; "+copyRemedy, "node", evidence.node, "controller", evidence.target)
	// A switch that connects was configured to, and kvnet may never reach its OVSDB.
	case !found.conclusive() && len(c.s.of.Sessions()) == 0:
		var obstacle *api.Finding // a store without nodes has none
		if found.failure != nil {
			obstacle = c.finding(fmt.Sprintf("%s; none of its nodes can be read, such as %v", uncheckedReason, found.failure),
				"let the servers reach the nodes, or delete those that are gone for good, unless this is a rehearsal")
		}
		c.obstacle.Store(obstacle)
		unseen()
		return false, nil
	}
	if err := c.s.node.Store().DecideOriginal(ctx, verdict); err != nil {
		return false, err
	}
	if err := c.s.catchUp(ctx); err != nil {
		return false, err
	}
	if verdict == store.OriginalRunning && isClosed(c.unseen) {
		c.s.node.Renew() // ends the writes to Kubernetes
	}
	return true, nil
}

// originalConnection reads the nodes again, and returns a connection to a server of the original, or nil.
// A node's status may be outdated. With confirm, it waits for that to show, for at most recheckTimeout.
func (s *server) originalConnection(ctx context.Context, confirm bool) (*formerController, error) {
	cluster, err := s.node.Store().FirstClusterID(ctx)
	if err != nil {
		return nil, err
	}
	var history connectionHistory
	deadline := time.Now().Add(recheckTimeout)
	for {
		began := time.Now()
		connected := slices.DeleteFunc(s.readControllers(ctx, cluster).controllers, func(c formerController) bool { return !c.connected })
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		verdict, evidence := history.evaluate(connected, began)
		if verdict == store.OriginalGone {
			return nil, nil
		}
		if verdict == store.OriginalRunning || !confirm || time.Now().After(deadline) || !pause.For(ctx, originalInterval) {
			return &evidence, nil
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

// controllerRound is the result of reading the nodes once.
type controllerRound struct {
	// responses counts the nodes that were read, and witnesses those of them that the original has configured.
	responses, witnesses int
	failure              error // of any node
	controllers          []formerController
}

// conclusive reports whether a running original would have shown.
func (r controllerRound) conclusive() bool {
	return r.witnesses > 0 || r.responses > 0 && r.failure == nil
}

// readControllers finds the controllers that the cluster with an id has given to nodes, and that are no members.
func (s *server) readControllers(ctx context.Context, cluster string) (out controllerRound) {
	nodes := slices.Collect(s.db.Snapshot().Nodes())
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] }) // so that dead ones hide no others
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
			out.responses++
			controllers, witness := s.formerControllers(n, inventory, cluster)
			if !witness {
				return nil
			}
			out.controllers = append(out.controllers, controllers...)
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
		isMember := otherMember || own && s.of.Session(bridge.DPID) != nil
		if !isMember {
			out = append(out, formerController{nodeController{n.Hostname, c.Target}, c.Connected, c.Age, inventory.StatusInterval})
		}
	}
	return out, configured
}
