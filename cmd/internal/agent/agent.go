// Package agent prepares a host for kvnet: it checks the host, gets the node's certificate, opens OVSDB over
// TLS, installs the CNI plugin and the tunnel filter, limits conntrack zones, and reports facts
// about the host. It also answers local DNS names, which the leader takes over when it stops. It
// undoes nothing then; Cleanup does that.
//
// One goroutine gets the certificate and the settings from the servers (enrol.go). Another
// compares the host with them, and changes it. The kernel's conntrack table, the uplinks, the
// probe of the node egress, DNS, the connection log, captures and the presence lock cannot wait for that one, and have their own.
package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cmd/internal/agent/duties/connections"
	"kvnet/cmd/internal/agent/duties/dns"
	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
	"kvnet/cmd/internal/host/firewall"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/internal/agent/filter"
	"kvnet/internal/agent/ruleset"
	"kvnet/internal/pause"
	"kvnet/model"
)

// checkInterval is how often the host is checked when nothing is known to have changed.
const checkInterval = 3 * time.Second

// Paths are the directories of the host.
type Paths struct {
	// StateDir must have the same path for Open vSwitch, which reads the key there.
	StateDir  string
	OVSRunDir string
	// CNIBinDir is empty if no plugin is to be installed.
	CNIBinDir string
}

// Config holds the validated flags of `kvnet agent`.
type Config struct {
	Paths
	// Servers are of the form HOST:PORT.
	Servers []string
	// Exactly one of the token files is set.
	JoinTokenFile, ServiceAccountTokenFile string
	Kubeconfig, CAConfigMap                string
	ZoneLimit                              conntrack.Limit
	TunnelFilter, NodeEgress               bool
	MetricsListen                          string
	Version                                string
	// OpenFirewall lets the agent add accept rules for the node egress to the host's own chains.
	OpenFirewall bool
	// EgressProbes are outside addresses that respond to pings.
	EgressProbes []netip.Addr
	// Capture opens CapturePort, where servers get the packets of VMs.
	Capture     bool
	CapturePort uint16
	// ConnectionLog gets a line of JSON for each logged connection.
	ConnectionLog io.Writer
}

type agent struct {
	c       Config
	log     *slog.Logger
	state   stateDir
	status  *status
	metrics *metrics
	guard   *conntrack.Guard

	resolver    *dns.Resolver
	connections *connections.Log
	// namesChanged is signalled when the resolver has names that are not stored.
	namesChanged chan struct{}

	// The goroutine that talks to the servers writes these, and then signals changed.
	credentials atomic.Pointer[credentials]
	settings    atomic.Pointer[agentapi.Settings]
	changed     chan struct{}
	// uplinksChanged is also signalled for changes of the host's interfaces.
	uplinksChanged chan struct{}
	captureChanged chan struct{}
	// The goroutine of the uplinks writes egress, and that of the probe egressFault. Each is nil until it is known.
	egress      atomic.Pointer[egressTable]
	egressFault atomic.Pointer[model.EgressFault]
	// firewall belongs to the goroutine of the uplinks.
	firewall firewallState

	// The remaining fields belong to the goroutine that changes the host.
	database    database
	filter      *filter.Rules // as installed; nil: not yet
	filterTable *ruleset.Fingerprint
	dropped     uint64      // the filter's counter when it was last read
	plugin      os.FileInfo // as installed; nil: not yet
	conntrack   conntrackReport
	megaflows   megaflows
	links       map[string]string // the last result of reportLinks

	// tunnelPorts are the UDP ports of the switch's tunnels, when it was last seen.
	tunnelPorts []uint16
	// inputFirewalls are read with the kernel's modules.
	inputFirewalls firewall.Firewalls

	kernel         preflight.Kernel
	kernelRead     time.Time
	kernelDatapath bool
	kernelProbed   time.Time
}

// Run runs the agent until ctx ends.
func Run(ctx context.Context, c Config, log *slog.Logger) error {
	a := &agent{
		c: c, log: log, state: stateDir(c.StateDir), metrics: newMetrics(),
		changed: make(chan struct{}, 1), uplinksChanged: make(chan struct{}, 1), database: database{runDir: c.OVSRunDir},
		guard: &conntrack.Guard{Switch: conntrack.Switch{RunDir: c.OVSRunDir}}, captureChanged: make(chan struct{}, 1),
		namesChanged: make(chan struct{}, 1),
	}
	a.status = newStatus(log, a.metrics.failing)
	a.resolver = dns.New(dns.Config{
		RunDir: c.OVSRunDir, Local: a.metrics.queries.WithLabelValues("local"), Forwarded: a.metrics.queries.WithLabelValues("forwarded"),
		Report: func(err error) { a.status.record(taskDNS, err) },
	})
	a.connections = a.newConnectionLog()
	source, err := newTokenSource(c)
	if err != nil {
		return err
	}
	unlock, err := a.state.lock()
	if err != nil {
		return err
	}
	defer unlock()
	a.loadState()
	a.loadNames()
	if !c.Capture && !c.NodeEgress {
		if err := dropNetRaw(); err != nil {
			log.Warn("cannot drop the capability NET_RAW, which these settings do not need", "error", err)
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	if c.MetricsListen != "-" {
		g.Go(func() error { return a.serveHTTP(ctx) })
	}
	if c.Capture {
		g.Go(func() error {
			a.serveCaptures(ctx)
			return nil
		})
	}
	g.Go(func() error {
		a.followServers(ctx, source)
		return nil
	})
	g.Go(func() error {
		a.followNames(ctx)
		return nil
	})
	g.Go(func() error {
		a.storeNames(ctx)
		return nil
	})
	g.Go(func() error {
		a.resolver.Run(ctx)
		return nil
	})
	g.Go(func() error {
		a.connections.Run(ctx)
		return nil
	})
	g.Go(func() error {
		a.reportConnections(ctx)
		return nil
	})
	g.Go(func() error {
		a.showPresence(ctx)
		return nil
	})
	g.Go(func() error {
		a.sendFailures(ctx)
		return nil
	})
	g.Go(func() error {
		a.maintainHost(ctx)
		return nil
	})
	g.Go(func() error {
		a.maintainUplinks(ctx)
		return nil
	})
	g.Go(func() error {
		a.probeEgress(ctx)
		return nil
	})
	g.Go(func() error {
		if err := a.watchLinks(ctx); err != nil {
			log.Warn("cannot watch links, so a lost carrier is detected late", "within", checkInterval, "error", err)
		}
		return nil
	})
	g.Go(func() error {
		if err := a.guard.Run(ctx); err != nil {
			log.Warn("full conntrack zones may stay blocked until the agent runs again", "error", err)
		}
		return nil
	})
	log.Info("agent started", "version", c.Version, "servers", c.Servers)
	return g.Wait()
}

// loadState restores what the last run knew, so that a rebooted host is protected before a
// server answers. A damaged file is replaced in due course.
func (a *agent) loadState() {
	creds, err := a.state.readCredentials()
	if err != nil {
		a.log.Warn("the stored certificate is unusable; enrolling again", "error", err)
	}
	a.credentials.Store(creds)
	var settings *agentapi.Settings
	if err := a.state.readJSON(settingsFile, &settings); err != nil {
		a.log.Warn("the stored settings are unusable", "error", err)
		return
	}
	a.settings.Store(settings)
}

func (a *agent) signalChange() {
	pause.Wake(a.changed)
	pause.Wake(a.uplinksChanged)
	pause.Wake(a.captureChanged)
}

// maintainHost keeps the host as the settings say until ctx ends.
func (a *agent) maintainHost(ctx context.Context) {
	defer a.database.close()
	for {
		a.checkHost(ctx)
		select {
		case <-ctx.Done():
			return
		case <-a.changed:
		case <-time.After(checkInterval):
		}
	}
}

// checkHost runs the preflight checks, and then each task once. A failed task does not stop the others.
func (a *agent) checkHost(ctx context.Context) {
	record := func(t task, err error) {
		if ctx.Err() == nil {
			a.status.record(t, err)
		}
	}
	creds, settings := a.credentials.Load(), a.settings.Load()
	databaseErr := a.preflight(ctx, settings)
	record(taskPlugin, a.installPlugin())
	if creds == nil {
		return
	}
	a.metrics.expiry.Set(float64(creds.Leaf.NotAfter.Unix()))
	stateErr := a.saveState(creds, settings)
	record(taskState, stateErr)
	if settings == nil {
		return
	}
	record(taskFilter, a.installFilter(settings))
	var conntrackErr, purgeErr error
	if settings.ManagementIP.IsValid() {
		if databaseErr == nil {
			purgeErr = a.megaflows.purge(ctx, a.guard.Switch)
			conntrackErr = a.limitZones(ctx, settings.Zones, settings.Namespaces)
			databaseErr = stateErr // Open vSwitch needs the files
		}
		if databaseErr == nil {
			databaseErr = a.database.configure(ctx, a.state, settings, a.report(creds, settings), a.log)
		}
	}
	record(taskConntrack, conntrackErr)
	record(taskMegaflows, purgeErr)
	record(taskOVSDB, databaseErr)
}

func (a *agent) saveState(creds *credentials, settings *agentapi.Settings) error {
	if err := a.state.writeCredentials(creds, a.database.owner()); err != nil {
		return fmt.Errorf("store the certificate: %w", err)
	}
	if settings == nil {
		return nil
	}
	return a.state.writeJSON(settingsFile, settings)
}
