// Package agent prepares a host for kvnet, and serves the packets that its switch cannot. Its work is a table of duties
// (table.go). It undoes nothing when it stops; Cleanup does that.
package agent

import (
	"context"
	"io"
	"log/slog"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"kvnet/agent/feed"
	"kvnet/agent/host/conntrack"
)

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
	feed.Config
	ZoneLimit                conntrack.Limit
	TunnelFilter, NodeEgress bool
	MetricsListen            string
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

func (c Config) inKubernetes() bool { return c.ServiceAccountTokenFile != "" }

// Run runs the agent until ctx ends.
func Run(ctx context.Context, c Config, log *slog.Logger) error { return newNode(c, log).run(ctx, c) }

func (n *node) run(ctx context.Context, c Config) error {
	unlock, err := n.env.State.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := n.enrolment.Load(); err != nil {
		return err
	}
	n.stream.Load()
	if !c.Capture && !c.NodeEgress {
		if err := dropNetRaw(); err != nil {
			n.env.Log.Warn("cannot drop the capability NET_RAW, which these settings do not need", "error", err)
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	if c.MetricsListen != "-" {
		g.Go(func() error { return n.serveHTTP(ctx, c.MetricsListen) })
	}
	n.env.Log.Info("agent started", "version", c.Version, "servers", c.Servers)
	n.table.Run(ctx, n.env, n.input)
	return g.Wait()
}
