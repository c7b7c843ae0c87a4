package connections

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/duty"
	"kvnet/agent/feed"
	"kvnet/agent/host/conntrack"
	"kvnet/agent/host/ovs"
	"kvnet/agentapi"
	"kvnet/handlers/dns/localdns"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/model/connlog"
	"kvnet/southbound/externalids"
)

const (
	// reportInterval is the shortest time between two reports of recent connections.
	reportInterval = 3 * time.Second
	// repeatInterval is how often they are all sent again, for a server that has restarted or missed some.
	repeatInterval = 30 * time.Second
)

var (
	taskBridges = duty.Task{Name: "log", Goal: "read the connections to log"}
	taskOutput  = duty.Task{Name: "log-output", Goal: "write the connection log"}
	taskSNAT    = duty.Task{Name: "log-snat", Goal: "read the public addresses to log"}
)

// Duty runs a Log, and sends its recent connections to the servers.
type Duty struct {
	duty.NoCleanup
	env     duty.Env
	client  *feed.Client
	log     *Log
	names   atomic.Pointer[localdns.Directory]
	sources *connlog.Sources // as log has them
	snat    *snatReader
	// caughtUp says that a server was streaming at the last Apply. Otherwise new sources may have been logged for long.
	caughtUp bool
}

// New returns a duty that writes a line of JSON to output for each logged connection.
func New(env duty.Env, client *feed.Client, output io.Writer) *Duty {
	d := &Duty{env: env, client: client}
	d.log = newLog(Config{
		RunDir: env.RunDir,
		Output: output,
		NameOf: func(network string, ip netip.Addr) string { return d.names.Load().NameOf(localdns.ZoneOf(network), ip) },
		Written: env.Metrics.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_connection_log_lines_total", Help: "Connections written to the connection log.",
		}),
		Lost: env.Metrics.NewCounterVec(prometheus.CounterOpts{
			Name: "kvnet_agent_connection_log_lost_total", Help: "Lines missing from the connection log, by reason.",
		}, []string{"reason"}),
		ReportBridges: func(err error) { env.Status.Record(taskBridges, err) },
		ReportOutput:  func(err error) { env.Status.Record(taskOutput, err) },
	})
	d.snat = &snatReader{
		log: newSNATLog(d.log), vswitch: conntrack.Switch{Control: ovs.Control{RunDir: env.RunDir}},
		report: func(err error) { env.Status.Record(taskSNAT, err) }, changed: make(chan struct{}, 1),
	}
	return d
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskBridges, taskOutput, taskSNAT}, Keys: []string{externalids.AgentLogs}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	d.names.Store(in.Stream.Names)
	d.log.handovers.follow(in.Stream.Moves)
	if in.Stream.Log != d.sources {
		d.sources = in.Stream.Log
		d.update(*cmp.Or(d.sources, &connlog.Sources{}))
	}
	d.caughtUp = !in.Stream.Stale
	if !in.IsNode() {
		return duty.Result{}
	}
	return duty.Result{Report: map[string]string{externalids.AgentLogs: "true"}}
}

func (d *Duty) update(s connlog.Sources) {
	if !d.caughtUp {
		d.log.inherit(s.Bridges)
		if len(s.Routers) > 0 && len(d.log.Sources().Routers) == 0 {
			d.log.output.mark(loss{Reason: restarted})
		}
	}
	d.log.Update(s)
	pause.Wake(d.snat.changed)
}

// Run implements duty.Runner.
func (d *Duty) Run(ctx context.Context, _ func()) {
	var wg sync.WaitGroup
	defer unwind.Wait(wg.Wait)
	wg.Go(func() { d.log.Run(ctx) })
	wg.Go(func() { d.snat.run(ctx) })
	wg.Go(func() { d.snat.log.retry(ctx) })
	repeat := time.NewTicker(repeatInterval)
	defer repeat.Stop()
	for {
		var ports []connlog.PortID
		select {
		case <-ctx.Done():
			return
		case <-d.log.Recent.Changed():
			ports = d.log.Recent.TakeChanged()
		case <-repeat.C:
			ports = slices.Collect(maps.Keys(d.log.Recent.All()))
		}
		if len(ports) == 0 {
			continue
		}
		if err := d.sendRecent(ctx, ports); err != nil {
			d.env.Log.Debug("can't report recent connections", "error", err)
		}
		pause.For(ctx, reportInterval)
	}
}

func (d *Duty) sendRecent(ctx context.Context, ports []connlog.PortID) error {
	var requests []feed.Request
	for len(ports) > 0 {
		var report []agentapi.PortConnections
		room := agentapi.MaxReportedConnections
		for len(ports) > 0 && len(report) < agentapi.MaxReportedPorts && room >= connlog.MaxRecent {
			connections := d.log.Recent.Of(ports[0])
			report = append(report, agentapi.PortConnections{PortID: ports[0], Connections: connections})
			room -= len(connections)
			ports = ports[1:]
		}
		body, err := json.Marshal(report)
		if err != nil {
			return err
		}
		requests = append(requests, feed.Request{Method: http.MethodPost, Path: agentapi.ConnectionsPath, Body: body})
	}
	return d.client.SendToAll(ctx, requests...)
}
