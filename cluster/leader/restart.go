package leader

import (
	"context"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// A router on the node egress loses its connections when it moves, so it waits for a switch that restarts.
const (
	// restartGrace is how long the switch has to reconnect.
	restartGrace = 10 * time.Second
	// restartSettle follows the reconnect, because its tunnels and uplinks count as failed until they are probed again.
	restartSettle = 5 * time.Second

	// The wait ends when the host misses hostProbes probes in a row, as after a shutdown.
	hostProbes        = 3
	hostProbeInterval = 250 * time.Millisecond
)

// restarts are the gateways whose switches have disconnected from a running host. Each has a goroutine.
type restarts struct {
	gateways map[string]bool
	ended    chan string
	watchers sync.WaitGroup
}

// noteRestart starts the grace of a gateway whose switch has just disconnected.
func (d *Decider) noteRestart(ctx context.Context, snap state.Snapshot, c model.Change) {
	if c.Kind != model.KindSwitch || d.c.HostResponds == nil {
		return
	}
	old, now := model.OldNew[*model.Switch](c)
	if old == nil || now == nil || !old.Connected || now.Connected {
		return
	}
	n := snap.NodeByBridge(now.DPID)
	if n == nil || !n.HasNodeEgress() || n.GatewayDPID() != now.DPID || d.restarts.gateways[n.Hostname] {
		return
	}
	d.restarts.gateways[n.Hostname] = true
	d.restarts.watchers.Go(func() {
		d.awaitRestart(ctx, n)
		select {
		case d.restarts.ended <- n.Hostname:
		case <-ctx.Done():
		}
	})
}

// awaitRestart returns when the grace of a gateway is over.
func (d *Decider) awaitRestart(ctx context.Context, n *model.Node) {
	deadline := time.Now().Add(restartGrace + d.c.Slack())
	reconnected := false
	for missed := 0; missed < hostProbes && time.Now().Before(deadline); {
		next := time.Now().Add(hostProbeInterval)
		connected := decide.Heard(d.c.DB.Snapshot(), n)
		if connected && !reconnected {
			reconnected = true
			deadline = time.Now().Add(restartSettle + d.c.Slack())
		}
		if connected || d.probeHost(ctx, n) {
			missed = 0
		} else {
			missed++
		}
		if !pause.For(ctx, time.Until(next)) {
			return
		}
	}
}

func (d *Decider) probeHost(ctx context.Context, n *model.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, hostProbeInterval+d.c.Slack()/hostProbes)
	defer cancel()
	return d.c.HostResponds(ctx, n.ManagementIP)
}
