// Package server wires the parts of a kvnet server together: the cluster node, REST,
// OpenFlow and the work of the leader.
package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"kvnet/cluster/gossip"
	"kvnet/cluster/node"
	"kvnet/cluster/store"
	"kvnet/handlers/all"
	"kvnet/internal/pause"
	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes"
	"kvnet/northbound/rest"
	"kvnet/northbound/rest/gate"
	"kvnet/server/bgp"
	"kvnet/server/overload"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/stats"
	"kvnet/southbound/tap"
)

// server is the running process: parts that hold for its whole life, and what it
// does while it leads.
type server struct {
	c        *Config
	log      *slog.Logger
	db       *state.DB
	node     *node.Node
	of       *openflow.Server
	taps     *tap.Runner
	rest     *rest.Server
	registry *prometheus.Registry
	metrics  *reconcile.Metrics
	services *all.Services
	gauges   *stats.Gauges
	bgp      *bgp.Service
	// progress wakes the hosts on which a CNI plugin waits.
	progress pause.Broadcast
	// nextEngine is that of the present term, or else of the next.
	nextEngine atomic.Pointer[reconcile.Engine]
	hadPlan    atomic.Bool // an earlier one
	// controllers are where switches connect, ovsdbTLS are settings for their databases.
	controllers *controllers
	ovsdbTLS    func() *tls.Config
	agents      *agentService           // nil without --agent-listen
	connections *connlog.Recent         // what agents have reported
	leading     atomic.Pointer[leading] // nil: not leading
	attentions  atomic.Pointer[attentions]
	inventories *recentInventories
	problems    problemGauges
	stale       chan uint64   // generations of switches that refused ours
	newest      atomic.Uint64 // generation that a switch has refused ours for
	passedCalls atomic.Int32  // of other servers that are being answered
	adopted     adopted
	load        overload.History
	// metRestarted: a restarted switch with rules of kvnet has come before the store
	// held an object.
	metRestarted atomic.Bool
	// corrected says that checkCorrected has succeeded.
	corrected atomic.Bool
	// isInPlace says that an earlier term has found the data directory where it belongs. It cannot move while the server runs.
	isInPlace bool

	roles  sync.Mutex
	master bool // what the switches were asked for last
}

// Run starts everything and returns when ctx ends or a part fails.
func Run(ctx context.Context, c *Config, log *slog.Logger) error {
	for settings := *c; ; {
		err := runWith(ctx, &settings, log, prometheus.NewRegistry())
		survivor, ok := errors.AsType[node.SurvivorError](err)
		if !ok {
			return err
		}
		log.Warn("this server goes on alone", "reason", survivor)
		if err := store.DropMember(c.DataDir, survivor.Gone); err != nil {
			return fmt.Errorf("remove member %s from the store: %w", survivor.Gone.Name, err)
		}
		settings.Dropped = survivor.Gone
	}
}

// runWith is Run with the metrics in a registry of the caller's.
func runWith(ctx context.Context, c *Config, log *slog.Logger, registry *prometheus.Registry) error {
	garbage := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/gc/heap/live:|^/cpu/classes/gc/total:`)}
	registry.MustRegister(collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(garbage)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s := &server{
		c: c, log: log, db: state.New(), metrics: reconcile.NewMetrics(registry), services: all.NewServices(registry),
		stale: make(chan uint64, 1), connections: connlog.NewRecent(), inventories: newRecentInventories(),
	}

	// The sockets come first: a port that is taken is said before the store is
	// opened.
	switches, err := listenForSwitches(ctx, c, log)
	if err != nil {
		return err
	}
	defer switches.close()
	s.controllers = newControllers(switches.addr(), c)
	if s.ovsdbTLS, err = c.tls(log); err != nil {
		return err
	}
	if c.Agents.Listen != "" {
		if s.agents, err = s.newAgents(ctx, switches.agents, registry); err != nil {
			return err
		}
		defer s.agents.listener.Close()
	}
	s.node = node.New(c.Config, node.Host{
		DB: s.db, Logger: log, Registry: registry, Controllers: s.controllers,
		Switches: func() int { return len(s.of.Sessions()) },
		Leading:  func() bool { return s.leading.Load() != nil },
		Planned:  s.hasPlan,
		Handlers: map[string]gossip.Handler{
			hearsKind: s.serveHears, passedKind: s.servePassed, selfCheckKind: s.serveSelfCheck, addressProbeKind: s.serveAddressProbe,
			suppliesKind: s.serveSupplies,
		},
		AddressHolder: s.addressHolder,
		LookUpNode: func(ctx context.Context, name string) (string, error) {
			return kubernetes.LookUpNode(ctx, c.Kubeconfig, s.db.Snapshot().APIConfig(), name)
		},
	})
	s.gauges = stats.NewGauges(s.db)
	speaker := bgp.Host{Name: c.Name, DB: s.db, Logger: log, Confirm: (&routeAuthority{s: s}).confirm, SuppliedElsewhere: s.suppliedElsewhere, IsRedundant: s.isRedundant}
	if s.bgp, err = bgp.New(c.BGP, speaker); err != nil {
		return fmt.Errorf("--bgp: %w", err)
	}
	registry.MustRegister(collector{s}, s.bgp)
	if c.MetricsTraffic {
		registry.MustRegister(s.gauges)
	}
	api, err := rest.New(rest.Config{
		Listen: c.RESTListen, MetricsListen: c.MetricsListen, Store: lateStore{s}, DB: s.db, Waiting: s.node.NotReady, Trouble: s.node.Trouble, Refused: s.whyNotReady,
		Inspector: inspector{s}, Epochs: epochs{s}, Adopter: adopter{s}, Members: members{s}, Cluster: clusterKeeper{s},
		Diagnoser: diagnoser{s}, Traffic: diagnoser{s}.traffic, Session: diagnoser{s}.session, Leader: toLeader{s}, ManagesBridges: c.ManageBridges,
		RequiresAgents: c.Agents.TLSOnly && s.ovsdbTLS == nil,
		MetricsTraffic: c.MetricsTraffic,
		TunnelFamily:   c.TunnelFamily,
		EncryptTunnels: c.Encryption.Enabled,
		CheckSources:   diagnoser{s}.objectSources,
		Accounts:       gate.AccountsConfig{UsersFile: c.UsersFile, AdminPasswordFile: c.AdminPasswordFile, AllowDefaults: c.AllowDefaultAccounts},
		TLS:            rest.TLSConfig{CertFile: c.RESTTLSCert, KeyFile: c.RESTTLSKey},
		Logger:         log, Registry: registry, Version: c.Version, Grace: s.node.Grace, BGPPeerings: s.bgp.Peerings, IsEVPNRouteOffered: s.bgp.EVPNRoutes().IsOffered,
		Capturer: s.capture, Connections: s.connections,
	})
	if err != nil {
		return err
	}
	s.load.Read = s.loadCounters
	s.registerLoadMetrics(registry)
	s.of = openflow.NewServer(openflow.Config{
		Observer: s.db, Events: events{s}, Foreign: s.foreign, Attend: s.ofGateway, UrgentInterval: s.echoInterval, AtNode: s.atNode, Logger: log,
	})
	s.taps, s.rest, s.registry = tap.NewRunner(s.of.Session), api, registry
	log.With(switches.logged()...).Info("listening", "rest", api.Addr().String(), "metrics", c.MetricsListen, "data", c.DataDir)

	// REST answers before there is a cluster, and what it has begun ends before
	// the store is closed.
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return api.Serve(ctx) })
	g.Go(func() error {
		s.controllers.Advertise(resolved(ctx, cmp.Or(s.c.OpenFlowAdvertise, s.c.Advertise)))
		if err := s.node.Enter(ctx, api.Addr()); err != nil {
			return err
		}
		s.logWelcome(api.Addr())
		return s.serve(ctx, switches)
	})
	if err = g.Wait(); errors.Is(err, context.Canceled) {
		err = nil
	}
	if err = errors.Join(err, s.node.Leave()); err == nil {
		log.Info("stopped")
	}
	return err
}

// serve works in the cluster until ctx ends or a part fails. Before it returns it
// hands the lead over.
func (s *server) serve(ctx context.Context, switches switchListeners) error {
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	g, life := errgroup.WithContext(life)
	for _, ln := range switches.all() {
		if ln != switches.agents {
			g.Go(func() error { return s.of.Serve(life, ln) })
		}
	}
	if s.agents != nil {
		g.Go(func() error { return s.serveAgents(life) })
	}
	g.Go(func() error { s.load.Run(life); return nil })
	// BGP asks the other servers when it stops, so it does that before this one leaves the cluster.
	leave := make(chan struct{})
	g.Go(func() error {
		announcing, cancel := context.WithCancel(life)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		s.bgp.Run(announcing)
		select {
		case <-ctx.Done():
			close(leave)
		case <-life.Done():
		}
		return nil
	})
	g.Go(func() error { return s.followTerm(life) })
	g.Go(func() error { return s.watchOwnership(life) })
	g.Go(func() error { s.recordLocation(life); return nil })
	g.Go(func() error {
		const remembered = 10 * time.Minute // long enough to find out why a switch has gone
		for pause.For(life, time.Minute) {
			s.db.ForgetSwitches(time.Now().Add(-remembered))
		}
		return nil
	})
	g.Go(func() error {
		err := s.takePart(life, leave)
		if err == nil { // an error stops the others too, and must come before theirs
			stop()
		}
		return err
	})
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}
