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

	"kvnet/cmd/internal/agent/duty"
	"kvnet/cmd/internal/agent/feed"
	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/connlog"
	"kvnet/internal/externalids"
	"kvnet/internal/localdns"
	"kvnet/internal/pause"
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
)

// Duty runs a Log, and sends its recent connections to the servers.
type Duty struct {
	duty.NoCleanup
	env     duty.Env
	client  *feed.Client
	log     *Log
	names   atomic.Pointer[localdns.Directory]
	sources *connlog.Sources // as log has them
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
			Name: "kvnet_agent_connection_log_lost_total", Help: "Lines missing from the connection log, by reason: rate, switch, unknown or output.",
		}, []string{"reason"}),
		ReportBridges: func(err error) { env.Status.Record(taskBridges, err) },
		ReportOutput:  func(err error) { env.Status.Record(taskOutput, err) },
	})
	return d
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{taskBridges, taskOutput}, Keys: []string{externalids.AgentLogs}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	d.names.Store(in.Stream.Names)
	d.log.handovers.follow(in.Stream.Moves)
	if in.Stream.Log != d.sources {
		d.sources = in.Stream.Log
		d.log.Update(*cmp.Or(d.sources, &connlog.Sources{}))
	}
	if !in.IsNode() {
		return duty.Result{}
	}
	return duty.Result{Report: map[string]string{externalids.AgentLogs: "true"}}
}

// Run implements duty.Runner.
func (d *Duty) Run(ctx context.Context, _ func()) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { d.log.Run(ctx) })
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
	for part := range slices.Chunk(ports, agentapi.MaxReportedPorts) {
		var report []agentapi.PortConnections
		for _, id := range part {
			report = append(report, agentapi.PortConnections{PortID: id, Connections: d.log.Recent.Of(id)})
		}
		body, err := json.Marshal(report)
		if err != nil {
			return err
		}
		requests = append(requests, feed.Request{Method: http.MethodPost, Path: agentapi.ConnectionsPath, Body: body})
	}
	return d.client.SendToAll(ctx, requests...)
}
