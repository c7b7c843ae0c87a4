package agent

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"kvnet/agent/duties/capture"
	"kvnet/agent/duties/connections"
	"kvnet/agent/duties/dns"
	"kvnet/agent/duties/egress"
	"kvnet/agent/duties/egresscleanup"
	"kvnet/agent/duties/encryption"
	"kvnet/agent/duties/inspect"
	"kvnet/agent/duties/listener"
	"kvnet/agent/duties/megaflows"
	"kvnet/agent/duties/migration"
	"kvnet/agent/duties/plugin"
	"kvnet/agent/duties/respond"
	"kvnet/agent/duties/tunnelfilter"
	"kvnet/agent/duties/uplinks"
	"kvnet/agent/duties/zonelimits"
	"kvnet/agent/duty"
	"kvnet/agent/feed"
	"kvnet/agent/host/conntrack"
	"kvnet/agent/host/ovs"
	"kvnet/agent/statedir"
)

// node is the table of duties, with the two that supply its input.
type node struct {
	env       duty.Env
	registry  *prometheus.Registry
	enrolment *feed.Enrolment
	stream    *feed.Stream
	table     duty.Table
}

func newNode(c Config, log *slog.Logger) *node {
	n := &node{registry: prometheus.NewRegistry()}
	metrics := promauto.With(n.registry)
	n.env = duty.Env{
		Log: log, Status: duty.NewStatus(log, metrics), Metrics: metrics,
		State: statedir.Dir(c.StateDir), RunDir: c.OVSRunDir, Database: ovs.NewDatabase(c.OVSRunDir),
	}
	n.enrolment = feed.NewEnrolment(n.env, c.Config, func() { n.table.Wake() })
	n.stream = feed.NewStream(n.env, n.enrolment.Client())
	n.table = newTable(c, n.env, n.enrolment, n.stream)
	return n
}

func (n *node) input() duty.Input {
	asOf := n.enrolment.SettingsAsOf() // first, so that the settings are at least as new
	return duty.Input{Credentials: n.enrolment.Credentials(), Settings: n.enrolment.Settings(), SettingsAsOf: asOf, Stream: n.stream.Current()}
}

// newTable lists the duties. What they share is an argument.
func newTable(c Config, env duty.Env, enrolment *feed.Enrolment, stream *feed.Stream) duty.Table {
	guard := &conntrack.Guard{Switch: conntrack.Switch{Control: ovs.Control{RunDir: c.OVSRunDir}}}
	wireGuard := encryption.New(env, enrolment.StoreErr)
	ovsdbListener := listener.New(env, enrolment.Client(), wireGuard.TLSDir)
	inspector := inspect.New(env, c.preflightHost(), ovsdbListener.ManagerChanged)

	// Calls to ovs-vswitchd can hang. The listener is last, because the leader uses a host as soon as it is open.
	host := duty.NewLoop(duty.LoopConfig{Main: true, Transaction: listener.Task},
		inspector,
		enrolment,
		plugin.New(env, c.CNIBinDir),
		tunnelfilter.New(env, tunnelfilter.Config{Enabled: c.TunnelFilter, DropDNAT: c.inKubernetes()}),
		wireGuard,
		megaflows.New(env, inspector.SwitchVersion),
		zonelimits.New(env, c.ZoneLimit, guard),
		ovsdbListener,
	)
	// A failover waits for this report. Each pod that starts is a change, and a round reads all interfaces.
	links := duty.NewLoop(duty.LoopConfig{Throttled: true, Transaction: uplinks.Task},
		egress.New(env, egress.Config{Enabled: c.NodeEgress, OpenFirewall: c.OpenFirewall, Probes: c.EgressProbes, Limit: c.ZoneLimit}, guard),
		egresscleanup.New(env),
		uplinks.New(env),
	)
	// Each line of the stream starts a round, so these leave their work to Run.
	packets := duty.NewLoop(duty.LoopConfig{},
		stream,
		respond.New(env),
		dns.New(env),
		connections.New(env, enrolment.Client(), c.ConnectionLog),
		migration.New(env, enrolment.Client(), guard),
		capture.New(env, c.Capture, c.CapturePort),
	)
	return duty.Table{host, links, packets}
}
